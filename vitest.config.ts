/**
 * A test is long if it is in one of `LONG_FOLDERS`, or has the tag `long`. `npm run test:long` runs the long tests, and
 * `npm test` runs the others.
 */

import { defineConfig } from 'vitest/config'
import type { ProjectConfig } from 'vitest/node'

/** The folders of long tests, by the name of their project. `maxWorkers` files of a project run at a time. */
const LONG_FOLDERS = {
  simulation: { folders: ['simulation'], maxWorkers: '100%' },
  process: { folders: ['process', 'browser', 'guide', 'examples'], maxWorkers: 3 },
  adapter: { folders: ['adapter'], maxWorkers: 3 },
  package: { folders: ['package'], maxWorkers: 2 },
}

/** These run only on request: by `npm run kills`, `examine`, `upgrade`, `engines` and `bench`. */
const CAMPAIGNS = [
  'test/process/fault/!(o04|o15)-*.test.ts',
  ...['mishaps', 'queue-kills', 'entity-faults', 'entity-timers', 'upgrade', 'catch-up', 'long-scan'].map(
    (name) => `test/process/${name}.test.ts`,
  ),
  ...['engine-kills', 'engine-speed', 'comparison'].map((name) => `test/adapter/${name}.test.ts`),
]

const COMMON = {
  tags: [
    { name: 'long', description: 'runs in `npm run test:long` instead of `npm test`' },
    { name: 'campaign', description: 'runs only on request, like `CAMPAIGNS`' },
  ],
  // Files share the modules that they load, because loading them anew for each file takes minutes.
  isolate: false,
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
 * With `--mode built`, tests import the compiled modules in `dist/` instead of `src/`. Node loads and runs them faster
 * than vitest runs the sources. `npm test` uses this mode, because it has compiled them.
 */
const BUILT = { alias: [{ find: /^((?:\.\.\/)+)src\/(.*)\.ts$/, replacement: '$1dist/$2.js' }] }

export default defineConfig(({ mode }) => {
  const project = (name: string, test: ProjectConfig) => ({
    resolve: mode === 'built' ? BUILT : {},
    test: { name, exclude: process.env.CAMPAIGN === undefined ? CAMPAIGNS : [], ...COMMON, ...test },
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
