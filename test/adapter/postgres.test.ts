import { execFile } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { compileExample } from '../../scripts/examples/compile.mjs'
import { type PostgresDriver, postgres } from '../../src/adapter/postgres/postgres.ts'
import { defineQueue, open, type TroupeError } from '../../src/entry/index.ts'
import type { Lack } from '../../src/testing/conformance/lack.ts'
import { OUTPUT } from '../examples/output.ts'
import { endAll } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { conform } from './conform.ts'
import { outputOfPage } from './page.ts'
import { Pgbouncer } from './pgbouncer.ts'

/** Facets that the driver does not have. */
const LACKED: readonly Lack[] = [
  'eventualMaps',
  'registers',
  'nodes',
  'maps.changedKeys',
  'expiry.use',
  'delivery.begin',
]
const isHere = Postgres.programs() !== undefined

afterAll(endAll)

/** Tests the driver on a server of its own. Returns the address that the driver uses. */
function conformBehind(reach: (server: Postgres) => Promise<string>): () => string {
  let server: Postgres
  let address: string
  let driver: PostgresDriver
  beforeAll(async () => {
    server = await Postgres.start()
    address = await reach(server)
    driver = postgres(address)
    await driver.connect?.({ timeout: 120_000 })
  })
  afterAll(async () => {
    await driver?.close()
    await server?.end()
  })

  conform({ driver: () => driver, connect: () => postgres(address), lacked: LACKED })
  return () => address
}

describe.skipIf(!isHere)('the driver for PostgreSQL (these tests are skipped without it)', () => {
  const address = conformBehind(async (server) => server.address)

  test('the program of the guide page about PostgreSQL runs', async () => {
    const addresses = { 'postgres://app@127.0.0.1:5432/shop': address() }
    expect(await outputOfPage('postgres', { addresses, end: 'console.log(await orders.purge())' })).toBe('1\n')
    const output = await outputOfPage('postgres-transactions', {
      addresses,
      begin: `
        import { Client } from 'pg'
        const setup = new Client({ connectionString: '${address()}' })
        await setup.connect()
        await setup.query('CREATE TABLE payments (id int); CREATE TABLE shipments (id int)')`,
      end: `
        while ((await setup.query('SELECT id FROM shipments')).rowCount < 2) await new Promise((again) => setTimeout(again, 20))
        console.log('both orders are shipped')`,
    })
    expect(output).toBe('both orders are shipped\n')
  })

  test('the example for orders runs on PostgreSQL with one changed line', async () => {
    const program = compileExample('08-orders.ts', (source) => {
      const changed = source.replace('await open()', `await open({ driver: postgres('${address()}') })`)
      return `import { postgres } from 'troupe/postgres'\n${changed}`
    })
    const { stdout } = await promisify(execFile)(process.execPath, [program], { timeout: 120_000 })
    expect(stdout.trimEnd().split('\n')).toEqual(OUTPUT['08-orders.ts'])
  })
})

describe.skipIf(!isHere || !Pgbouncer.isHere)(
  'the driver for PostgreSQL behind pgbouncer in transaction mode (skipped without both)',
  () => {
    const address = conformBehind(async (server) => (await Pgbouncer.before(server)).address)

    test('a sender that waits for room ends, also if the event loop is blocked beyond its timeout', async () => {
      await using troupe = await open({ driver: postgres(address()) })
      const queue = troupe.queue(defineQueue<number>('narrow', { limit: 1, overflow: 'block' }))
      await queue.send(1, { timeout: 120_000 })
      const ended = queue.send(2, { timeout: 900 }).catch((error: TroupeError) => error.code)
      await sleep(750)
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000)
      expect(['TIMEOUT', 'OUTCOME_UNKNOWN']).toContain(await ended)
    })
  },
)
