/**
 * Data directories, backups, exports and tables of the released versions can be opened with all their data. They are in
 * test/fixture. Each version has also stored the data of the earlier ones.
 */

import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { postgres } from '../../src/adapter/postgres/postgres.ts'
import { defineMap, defineQueue, defineTopic, open, type Troupe } from '../../src/entry/index.ts'
import { troupe as command, freePorts } from './os-process.ts'
import { Postgres } from './postgres.ts'
import { messagesDigestOf, PINNED, unpackInto, usersDigestOf, type Version } from './released-archive.ts'
import {
  CODE,
  expectDataOfFifth,
  expectDataOfFourth,
  expectDataOfSecond,
  expectDataOfThird,
  expectEntitiesAndFlow,
} from './released-data.ts'

interface Release {
  readonly version: Version
  /** A time soon after the data was written. The records of 0.1.0 expire a week later. */
  readonly writtenAt: string
  /** The checks of the data that 0.1.0 did not have. */
  readonly later: readonly ((troupe: Troupe) => Promise<void>)[]
}

const FIRST: Release = { version: '0.1.0', writtenAt: '2026-12-18T16:00Z', later: [] }
const SECOND: Release = {
  version: '0.2.0',
  writtenAt: '2026-12-30T08:00Z',
  later: [expectDataOfSecond],
}
const THIRD: Release = {
  version: '0.3.0',
  writtenAt: '2026-12-31T20:00Z',
  later: [expectDataOfSecond, expectDataOfThird],
}
const FOURTH: Release = {
  version: '0.4.0',
  writtenAt: '2027-01-02T18:10Z',
  later: [...THIRD.later, expectDataOfFourth],
}
const FIFTH: Release = {
  version: '0.5.0',
  writtenAt: '2027-01-05T17:10Z',
  later: [...FOURTH.later, expectDataOfFifth],
}
const named = (...releases: Release[]) => releases.map((release) => [release.version, release] as const)
const RELEASES = named(FIRST, SECOND, THIRD, FOURTH, FIFTH)

let directory: string
const opened: Troupe[] = []
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-released-'))
})
afterEach(async () => {
  await Promise.all(opened.splice(0).map((troupe) => troupe.close()))
  vi.restoreAllMocks()
  rmSync(directory, { recursive: true })
})

/** Unpacks an archive, and sets the clock to its time. */
function unpack({ version, writtenAt }: Release, archive: string): void {
  vi.spyOn(Date, 'now').mockImplementation(() => Date.parse(writtenAt) + Math.floor(performance.now()))
  unpackInto(directory, version, archive)
}

async function started({ later }: Release, options: object): Promise<Troupe> {
  const troupe = await open({ engine: 'inline', ...(later.length > 0 && CODE), ...options })
  opened.push(troupe)
  return troupe
}

/** Checks one item of every kind of data, and returns the number of users. */
async function expectAll(troupe: Troupe, { later }: Release): Promise<number> {
  expect({ users: await usersDigestOf(troupe), messages: await messagesDigestOf(troupe) }).toEqual(PINNED)
  const longTimeout = { timeout: 50_000 }
  const users = troupe.map(defineMap<unknown>('users'))
  expect((await users.get('__proto__', longTimeout))?.value).toBe('__proto__')
  const found: string[] = []
  for await (const { key, value } of users.scan({ prefix: 'user/' })) {
    found.push(key)
    const n = Number(key.slice(5))
    const stored = { n, born: new Date(n * 86_400_000), tags: new Set([n % 7]), big: 2n ** 70n + BigInt(n) }
    expect(value).toEqual(stored)
  }

  const mails = troupe.queue(defineQueue<{ n: unknown; body?: Uint8Array }>('mails', { maxAttempts: 1 }))
  expect(await mails.stats()).toMatchObject({ waiting: 61, delayed: 1 })
  const done: unknown[] = []
  await new Promise<void>((resolve) => {
    mails.work(async ({ value }) => {
      done.push(value.n === 'large' ? value.body?.length : value.n)
      if (done.length === 61) resolve()
    })
  })
  expect(new Set(done)).toEqual(new Set([...Array.from({ length: 60 }, (_, n) => n), 3_000_000]))
  const broken = troupe.queue(defineQueue('broken', { maxAttempts: 1 }))
  for await (const { lastError } of broken.deadLetters()) expect(lastError?.message).toContain('as it is')

  const orders = troupe.topic(defineTopic<{ n: unknown }>('orders', { partitions: 4 }))
  let replayed = 0
  for await (const { records } of orders.subscribe({ from: 'earliest' })) {
    replayed += records.length
    if (replayed === 200) break
  }
  await orders.publish({ n: 'after' }, { key: 'order-1' })
  for await (const { records } of orders.subscribe({ group: 'billing', from: 'earliest' })) {
    expect(records.map(({ value }) => value.n)).toEqual(['after'])
    break
  }
  expect((await troupe.schedules.list()).map(({ id }) => id)).toEqual(['yearly'])
  const fenced = (await users.get('fenced'))?.value as { token: string }
  await using lock = await troupe.lock('nightly')
  expect(lock.token).toBeGreaterThan(BigInt(fenced.token))
  for (const expectData of later) await expectData(troupe)
  return found.length
}

test.each(RELEASES)('the data directory of a single node of version %s opens with all its data', async (_, release) => {
  unpack(release, 'one')
  expect(await expectAll(await started(release, { dataDir: directory }), release)).toBe(450)
})

test('a snapshot of version 0.1.0 opens with all its data', async () => {
  unpack(FIRST, 'snapped')
  // Version 0.2.0 has the same format of snapshots, and keeps copies of their data in such files.
  const copies = ['cold-32', 'image-1-7']
  for (const name of copies) writeFileSync(join(directory, name), 'a copy')
  const troupe = await started(FIRST, { dataDir: directory })
  expect(readdirSync(directory).filter((name) => copies.includes(name))).toEqual([])
  expect((await troupe.map(defineMap('hot')).get('one'))?.value).toBe('after the snapshot')
  expect(await expectAll(troupe, FIRST)).toBe(450)
})

test.each(named(THIRD, FIFTH))(
  'snapshots of version %s open with all their data, also with that in cold blocks',
  async (_, release) => {
    unpack(release, 'snapped')
    const troupe = await started(release, { dataDir: directory })
    expect((await troupe.map(defineMap('hot')).get('one'))?.value).toBe('after the snapshot')
    const cold = await Array.fromAsync(troupe.map(defineMap('filler')).scan())
    expect(cold.filter(({ key, value }) => value === `${key.slice(1)} `.padEnd(2000, '.'))).toHaveLength(2000)
    expect(await expectAll(troupe, release)).toBe(450)
  },
)

test.each(RELEASES)(
  'the data directories of three nodes of version %s open with all their data, also at other addresses',
  async (_, release) => {
    unpack(release, 'three')
    const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
    const nodes = addresses.map((listen, at) =>
      started(release, { dataDir: join(directory, `n${at + 1}`), cluster: 'kept', listen, join: addresses }),
    )
    const [troupe] = await Promise.all(nodes)
    expect(await expectAll(troupe as Troupe, release)).toBe(450)
  },
)

test.each(named(FIRST, FOURTH))(
  'with manual activation, three nodes of version %s rise only to level 6',
  async (_, release) => {
    unpack(release, 'three')
    const join = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
    const options = { cluster: 'kept', join, activation: 'manual' }
    const nodes = join.map((listen, at) => started(release, { ...options, listen, dataDir: `${directory}/n${at + 1}` }))
    const troupe = (await Promise.all(nodes))[0] as Troupe
    expect(await expectAll(troupe, release)).toBe(450)
    expect(await troupe.cluster.status()).toMatchObject({ level: 6 })
  },
)

test.each(RELEASES.slice(2))('a backup of version %s is restored with all its data', async (_, release) => {
  unpack(release, 'backup')
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`
  opened.push(await open({ engine: 'inline', listen }))
  const restored = await command(['restore', join(directory, 'three.backup')], { TROUPE_CONNECT: listen })
  expect(restored.stderr).not.toContain('troupe:')
  await using troupe = await open({ connect: [listen], ...CODE })
  expect(await expectAll(troupe, release)).toBe(450)
})

test('the exports of version 0.5.0 are imported with all their data', async () => {
  unpack(FIFTH, 'export')
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`
  const troupe = await started(FIFTH, { listen })
  const files = { users: 'map', sessions: 'map', mails: 'queue', broken: 'queue', orders: 'topic' }
  const imports = [
    ...Object.entries(files).map(([name, kind]) => [kind, name, join(directory, `${name}.jsonl`)]),
    ['map', 'stock', join(directory, 'stock.csv'), '--typed', 'value'],
  ]
  for (const words of imports)
    expect(await command(['import', ...words], { TROUPE_CONNECT: listen })).toMatchObject({ code: 0 })
  // An imported dead letter is a new message.
  for await (const message of troupe.queue(defineQueue('broken')).receive()) {
    await message.reject(new Error('as it is'))
    break
  }
  expect({ users: await usersDigestOf(troupe), messages: await messagesDigestOf(troupe, 8) }).toEqual(PINNED)
  const sessions = await Array.fromAsync(troupe.map(defineMap('sessions')).scan())
  expect([sessions.length, sessions.filter(({ ttl }) => ttl !== undefined).length]).toEqual([30, 20])
  expect(await troupe.map(defineMap<number>('stock')).increment('tea')).toMatchObject({ value: 211 })
})

const IN_TABLES = [expectEntitiesAndFlow, expectDataOfThird]
const TABLES = named(
  { ...THIRD, writtenAt: '2026-12-31T23:30Z', later: IN_TABLES },
  { ...FIFTH, later: [...IN_TABLES, expectDataOfFourth, expectDataOfFifth] },
)

test.skipIf(Postgres.programs() === undefined).each(TABLES)(
  'the tables of version %s in PostgreSQL open with all their data (skipped without it)',
  async (_, release) => {
    const server = await Postgres.start()
    onTestFinished(() => server.end())
    const now = Date.now()
    unpack(release, 'postgres')
    const shift = Date.now() - now
    await server.runFile(readFileSync(join(directory, 'dump.sql'), 'utf8'))
    // Set the server's clock to the time of the archive too.
    await server.run(`CREATE OR REPLACE FUNCTION troupe.clock() RETURNS bigint LANGUAGE sql AS
    $$ SELECT (extract(epoch FROM clock_timestamp()) * 1000)::bigint + ${shift} $$`)
    await using troupe = await open({ driver: postgres(server.address), ...CODE })
    expect(await expectAll(troupe as Troupe, release)).toBe(450)
  },
)
