/**
 * A test is long if it is in one of `LONG_FOLDERS`, or has the tag `long`. `npm run test:long` runs the long tests, and
 * `npm test` runs the others.
 */

import { defineConfig } from 'vitest/config'
import type { ProjectConfig } from 'vitest/node'
import { CAMPAIGNS, type Campaign } from './scripts/campaign/table.mjs'
import { IS_CAMPAIGN } from './test/campaign.ts'

/** The folders of long tests, by the name of their project. `maxWorkers` files of a project run at a time. */
const LONG_FOLDERS = {
  simulation: { folders: ['simulation'], maxWorkers: '100%' },
  process: { folders: ['process', 'browser', 'guide', 'examples'], maxWorkers: 3 },
  adapter: { folders: ['adapter'], maxWorkers: 3 },
  package: { folders: ['package'], maxWorkers: 2 },
}

/** The suites leave these files out: only `npm run campaign` runs them. */
const ONLY_CAMPAIGNS = Object.values(CAMPAIGNS).flatMap((row: Campaign) =>
  'files' in row && row.isOnlyCampaign ? row.files : [],
)

const COMMON = {
  tags: [
    { name: 'long', description: 'runs in `npm run test:long` instead of `npm test`' },
    { name: 'other-system', description: 'needs Windows or macOS; on Linux, test/process/system runs it' },
    { name: 'campaign', description: 'runs only in `npm run campaign`' },
  ],
  // Files share the modules that they load, because loading them anew for each file takes minutes.
  isolate: false,
  setupFiles: ['test/property-seed.ts'],
  // These limits only end tests that hang. They are long, so that no test fails because the machine is busy.
  testTimeout: 900_000,
  hookTimeout: 300_000,
  expect: { poll: { timeout: 180_000 } },
  // Nobody acts on the warnings of clients that run in a test, such as that the test has blocked the event loop.
  env: { TROUPE_LOG_LEVEL: 'error' },
  // Node loads compiled modules itself.
  server: { deps: { external: [/\/dist\/.*\.js$/] } },
}

/**
 * With `--mode built`, tests import the compiled modules in `dist/` instead of `src/` and `test/workload/`. Node loads
 * and runs them faster than vitest runs the sources. `npm test` uses this mode, because it has compiled them.
 */
const BUILT = {
  alias: [
    { find: /^((?:\.\.\/)+)src\/(.*)\.ts$/, replacement: '$1dist/$2.js' },
    { find: /^((?:\.\.\/)+)workload\/(.*)\.ts$/, replacement: '../$1dist/workload/$2.js' },
  ],
}

export default defineConfig(({ mode }) => {
  const project = (name: string, test: ProjectConfig) => ({
    resolve: mode === 'built' ? BUILT : {},
    test: { name, exclude: IS_CAMPAIGN ? [] : ONLY_CAMPAIGNS, ...COMMON, ...test },
  })
  // The long folders run one group after the other. Each file has ports, directories and servers of its own.
  const long = Object.entries(LONG_FOLDERS).map(([name, { folders, maxWorkers }], at) =>
    project(name, { include: testsIn(folders), maxWorkers, sequence: { groupOrder: at + 1 } }),
  )
  const exclude = Object.values(LONG_FOLDERS).flatMap(({ folders }) => testsIn(folders))
  return { test: { projects: [project('core', { include: testsIn(['*']), exclude, maxWorkers: '100%' }), ...long] } }
})

function testsIn(folders: readonly string[]): string[] {
  return folders.map((folder) => `test/${folder}/**/*.test.ts`)
}
