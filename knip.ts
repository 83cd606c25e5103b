import { readFileSync } from 'node:fs'
import type { KnipConfig } from 'knip'

/** The files of the root use the packages of the workspace `tools/`, which has no code of its own. */
const tools = JSON.parse(readFileSync(new URL('tools/package.json', import.meta.url), 'utf8')).devDependencies

export default {
  workspaces: {
    '.': {
      entry: [
        'src/entry/*.ts!',
        'src/{platform,tool,adapter/postgres}/*-thread.ts!',
        'src/tool/cli/main.ts!',
        'test/**/*.test.ts',
        'test/property-seed.ts',
        'bench/**/*.{ts,mjs}',
        'examples/**/*.{ts,mjs}',
        'scripts/*.mjs',
        'scripts/{examples/run,lint/*,picture/*,test/reporter}.mjs',
        'console/{main.tsx,vite.config.ts}',
      ],
      project: [
        'src/**/*.ts!',
        'test/**/*.ts',
        'bench/**/*.{ts,mjs}',
        'examples/**/*.{ts,mjs}',
        'scripts/**/*.mjs',
        'console/**/*.{ts,tsx}',
      ],
    },
  },
  // The site has its own packages.
  ignore: ['site/**'],
  // Only the bundle imports `#isolated`: scripts/bundle.mjs writes that import.
  ignoreIssues: { 'package.json': ['subpaths'] },
  ignoreWorkspaces: ['tools'],
  ignoreDependencies: Object.keys(tools),
  ignoreBinaries: [
    'mkfifo',
    'age',
    'age-keygen',
    'cc',
    'biome',
    'depcruise',
    'knip',
    'oxlint',
    'etcd',
    'etcdctl',
    'java',
    'ld',
    'mount',
    'promtool',
    'redis-cli',
    'redis-server',
    'tc',
    'umount',
    'unshare',
  ],
  ignoreExportsUsedInFile: { interface: true, type: true },
} satisfies KnipConfig
