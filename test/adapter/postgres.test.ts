import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { type PostgresDriver, postgres } from '../../src/adapter/postgres/postgres.ts'
import { defineQueue, open, type TroupeError } from '../../src/entry/index.ts'
import type { Lack } from '../../src/testing/conformance/lack.ts'
import { OUTPUT } from '../examples/output.ts'
import { exampleFile } from '../examples/program.ts'
import { endAll, freePorts } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { newAuthority } from '../unit/platform/network/certificate-files.ts'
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
    expect(await outputOfPage('postgres', { addresses: { ...addresses, "'orders'": "'first-orders'" } })).toBe(
      'shipping order 7\n',
    )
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

  test('the program of the guide page about hosting runs', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'troupe-hosting-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    writeFileSync(join(folder, 'global-bundle.pem'), newAuthority('RDS').certificate)
    const output = await outputOfPage('postgres-hosting', {
      addresses: {
        'postgres://app:secret@db.example.com/shop?sslmode=require': address(),
        'db1.internal,db2.internal': `${new URL(address()).host},${new URL(address()).host}`,
        'shop.c1.eu-west-1.rds.amazonaws.com': new URL(address()).host,
      },
      begin: `process.chdir(${JSON.stringify(folder)})`,
      end: 'console.log((await troupe.health()).isWritable)',
    })
    expect(output).toBe('true\n')
    expect(readFileSync(join(folder, 'troupe.sql'), 'utf8')).toContain('GRANT')
  })

  test('the program of the guide page about tools serves HTTP', async () => {
    const [port] = await freePorts(1)
    const output = await outputOfPage('tools', {
      addresses: { 'postgres://app@127.0.0.1:5432/shop': address(), '127.0.0.1:7480': `127.0.0.1:${port}` },
      end: `console.log((await fetch('http://127.0.0.1:${port}/ready')).status)`,
    })
    expect(output).toBe('200\n')
  })

  test('the program of the guide page about migration runs', async () => {
    const output = await outputOfPage('migrate', {
      addresses: { 'postgres://app@db/shop': address() },
      end: 'console.log((await troupe.health()).isWritable)',
    })
    expect(output).toBe('true\n')
  })

  test('the example for orders runs on PostgreSQL with one changed line', async () => {
    const program = exampleFile('08-orders.ts', (source) => {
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
