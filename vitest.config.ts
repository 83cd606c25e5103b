import { defineConfig } from 'vitest/config'

/** These run for long, and only by `npm run kills`, `upgrade`, `engines` and `bench`. The simulation has the same faults in every run of the tests. */
const CAMPAIGNS = [
  'test/process/examine/!(o04|o15)-*.test.ts',
  ...['mishaps', 'queue-kills', 'entity-faults', 'entity-timers', 'upgrade', 'catch-up', 'long-scan'].map(
    (name) => `test/process/${name}.test.ts`,
  ),
  ...['engine-kills', 'engine-speed', 'comparison'].map((name) => `test/engine/${name}.test.ts`),
]

const COMMON = {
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

export default defineConfig(({ mode }) => ({
  test: {
    projects: [
      // These tests run on virtual time, so a busy machine delays them and changes nothing: all cores may work.
      {
        resolve: mode === 'built' ? BUILT : {},
        test: {
          name: 'virtual',
          include: ['test/**/*.test.ts'],
          exclude: ['test/{process,browser,engine}/**'],
          maxWorkers: '100%',
          ...COMMON,
        },
      },
      // These tests start real processes, which share disk and cores. Each file has ports of its own.
      {
        resolve: mode === 'built' ? BUILT : {},
        test: {
          name: 'process',
          include: ['test/{process,browser}/**/*.test.ts'],
          exclude: process.env.CAMPAIGN === undefined ? CAMPAIGNS : [],
          // A file waits for half of its time.
          maxWorkers: 3,
          sequence: { groupOrder: 1 },
          ...COMMON,
        },
      },
      // These tests mostly wait for the servers of other engines. Each file has servers of its own.
      {
        resolve: mode === 'built' ? BUILT : {},
        test: {
          name: 'engine',
          include: ['test/engine/**/*.test.ts'],
          exclude: process.env.CAMPAIGN === undefined ? CAMPAIGNS : [],
          maxWorkers: 4,
          sequence: { groupOrder: 2 },
          ...COMMON,
        },
      },
    ],
  },
}))
