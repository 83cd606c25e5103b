import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, expect, test } from 'vitest'
import type { FacetDriver } from '../../src/contract/contract.ts'
import { isFeature } from '../../src/contract/middleware/lacking.ts'
import { conformance, type FacetCase } from '../../src/testing/conformance/suite.ts'
import { endAll, root } from '../process/os-process.ts'
import { DIFFERENCES } from './differences.ts'
import { ENGINES, type Engine } from './engines.ts'

/** Cases that run at once. Most of them wait. */
const CONCURRENCY = 4

/** The cell of each promise: `kept`, `emulated`, or the facet, feature or optional method that the driver lacks. */
type Results = ReadonlyMap<string, string>

/** Returns the driver without what it emulates, so that a case names the emulation that it needs. */
function withoutEmulations(driver: FacetDriver): FacetDriver {
  const names = (driver.emulates ?? []).map(({ name }) => name)
  const features = names.filter(isFeature)
  const facets = names.filter((name) => !isFeature(name)).map((name) => [name, undefined])
  return { ...driver, ...Object.fromEntries(facets), lacks: [...(driver.lacks ?? []), ...features] }
}

async function tryAll(engine: Engine, broken: string[]): Promise<Results> {
  const server = await engine.start()
  const connect = async (): Promise<FacetDriver> => engine.connect(server.address)
  const { receiveTimeoutMs = 300 } = engine
  const longerSleep = (duration: number): Promise<void> => sleep(duration === 300 ? receiveTimeoutMs : duration)
  const driver = await connect()
  await driver.connect?.({})
  const results = new Map<string, string>()
  const left = [...conformance.entries()]
  const work = async (): Promise<void> => {
    for (let next = left.shift(); next !== undefined; next = left.shift()) {
      const [at, { name, run }] = next
      const attempt = async (): Promise<string> => {
        const context = { name: `case-${at}`, connect, sleep: longerSleep, slack: 3000 }
        let missing = await run({ ...context, driver: withoutEmulations(driver) })
        const isEmulated = driver.emulates?.some((emulation) => emulation.name === missing) === true
        if (isEmulated) missing = await run({ ...context, driver, name: `${context.name}-emulated` })
        if (missing !== undefined) return `no \`${missing}\``
        return isEmulated ? 'emulated' : 'kept'
      }
      try {
        results.set(name, await attempt())
      } catch (error) {
        broken.push(`${engine.version}: ${name}: ${String(error)}`)
      }
    }
  }
  try {
    await Promise.all(Array.from({ length: CONCURRENCY }, work))
  } finally {
    await driver.close()
    await server.end()
  }
  return results
}

afterAll(endAll)

test('for each guarantee of the driver contract, each driver either gives it or names the feature that its engine lacks', async () => {
  const broken: string[] = []
  const columns: (readonly [engine: Engine, results: Results])[] = []
  for (const engine of Object.values(ENGINES)) {
    if (engine.version !== undefined) columns.push([engine, await tryAll(engine, broken)])
  }
  expect(broken).toEqual([])
  expect(columns.length).toBeGreaterThan(0)
  writeFileSync(join(root, 'docs/reference/engines.md'), page(columns))
})

function page(columns: readonly (readonly [Engine, Results])[]): string {
  const heads = columns.map(([{ version, page: link }]) => `[${version}](../guide/engines/${link})`)
  const row = ({ name }: FacetCase): string => {
    const cells = columns.map(([, results]) => results.get(name))
    return `| ${[name.replaceAll('|', '\\|'), ...cells].join(' | ')} |`
  }
  const counts = (cell: string): string =>
    columns.map(([, results]) => [...results.values()].filter((each) => each === cell).length).join(' | ')
  return [
    '# Promises of each engine',
    '',
    "Each row is a promise of the driver contract, and each column is an engine. Troupe's own engine keeps all of them. The",
    'memory driver keeps all that need neither nodes nor a second connection.',
    '',
    '- *kept*: the test of this promise passes.',
    '- *emulated*: the test passes because Troupe adds the feature, [at a cost](../guide/engines/overview.md#emulations).',
    '- *no*: the driver lacks the named feature. Calls that need it do not compile, or fail with `UNSUPPORTED`. For a few',
    '  optional methods, such as `queueAdmin.overview`, Troupe makes other calls instead.',
    '',
    '`npm run engines -- --table` runs the tests on these servers, and writes this page.',
    '',
    `| promise | ${heads.join(' | ')} |`,
    `| --- |${' --- |'.repeat(columns.length)}`,
    `| number of promises kept, of ${conformance.length} | ${counts('kept')} |`,
    `| number of promises emulated | ${counts('emulated')} |`,
    ...conformance.map(row),
    '',
    DIFFERENCES,
  ].join('\n')
}
