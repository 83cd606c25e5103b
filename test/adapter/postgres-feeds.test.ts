/** The feeds of maps in PostgreSQL (decision 163). The conformance suite has the promises of all engines. */

import { Client } from 'pg'
import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { encodeRecord, NO_TIMERS } from '../../src/api/entity/state/record.ts'
import { hashText } from '../../src/base/binary/hash.ts'
import { defineEntity, defineMap, defineQueue, defineTopic, type Troupe } from '../../src/entry/index.ts'
import { endAll, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { Schemas } from './postgres-schemas.ts'

const changes = defineTopic('changes', { partitions: 1 })
const plain = defineMap<number>('stock')
const stock = defineMap<number>('stock', { feed: changes })
/** The statement with which programs of 0.5.0 write the number 1, too. */
const write = (key: string): string =>
  `SELECT @.write('stock', '{${key}}', ARRAY['\\x0101'::bytea], '{NULL}', NULL, NULL, NULL)`

async function read(troupe: Troupe, count: number): Promise<unknown[][]> {
  const found: unknown[][] = []
  for await (const { records } of troupe.topic(changes).subscribe({ from: 'earliest' })) {
    found.push(...records.map(({ headers, key, value }) => [headers['troupe-change'], key, value]))
    if (found.length >= count) break
  }
  return found
}

afterAll(endAll)

describe.skipIf(Postgres.programs() === undefined)('feeds in PostgreSQL (skipped without it)', () => {
  const schemas = new Schemas()

  test('a slow commit holds up neither the writes nor the records of other keys', async () => {
    const [troupe, sql] = [await schemas.open(), await schemas.session()]
    await troupe.map(stock).set('a', 0)
    await sql(`BEGIN; ${write('a')}`)
    await troupe.map(stock).set('b', 2)
    expect((await read(troupe, 2)).map(([, key]) => key)).toEqual(['a', 'b'])
    await sql('COMMIT')
    expect((await read(troupe, 3)).map(([, key]) => key)).toEqual(['a', 'b', 'a'])
  })

  test('a program without the definition sends what was written, and has expired, while none ran', async () => {
    const [first, sql] = [await schemas.open(), await schemas.session()]
    await first.map(stock).set('a', 7, { ttl: '1d' })
    await first.close()
    await sql(`${write('b')}; UPDATE @.entries SET expires_at = 1 WHERE key = 'a'`)
    expect((await read(await schemas.open(), 3)).map((record) => record.slice(0, 2).join(' '))).toEqual([
      'set a',
      'set b',
      'expired a',
    ])
  })

  test('a new feed waits for the writes under way, and sends each of many keys once', async () => {
    const [troupe, sql] = [await schemas.open(), await schemas.session()]
    const keys = Array.from({ length: 700 }, (_, at) => `k${at}${at % 100 === 0 ? crypto.randomUUID().repeat(90) : ''}`)
    await troupe.map(plain).setMany(keys.map((key) => [key, 1]))
    await sql(`BEGIN; ${write('slow')}`)
    const late = troupe
      .map(defineMap('stock', { feed: { to: changes, existing: true } }))
      .set('z', 1, { timeout: '2m' })
    await schemas.untilBlocked()
    await Promise.all([sql('COMMIT'), late])
    await until(async () => (await sql('SELECT count(next_key)::int FROM @.feeds')) === 0)
    await troupe.map(plain).set('last', 1)
    expect((await read(troupe, 703)).map(([, key]) => String(key)).sort()).toEqual(
      [...keys, 'slow', 'z', 'last'].sort(),
    )
  })

  test('a new feed of an empty map has no keys left to send', async () => {
    const [troupe, sql] = [await schemas.open(), await schemas.session()]
    await troupe.map(defineMap('stock', { feed: { to: changes, existing: true } })).get('a')
    await sql("SELECT @.feed_existing('stock')")
    expect(await sql('SELECT count(next_key)::int FROM @.feeds')).toBe(0)
  })

  test('the state of a malformed entity is its whole record', async () => {
    const [, sql] = [await schemas.open(), await schemas.session()]
    expect(await sql("SELECT encode(@.state_of(decode('1001', 'hex')), 'hex')")).toBe('1001')
  })

  test('the end of a lease is a deletion, and a map with `sharding` has a feed too', async () => {
    const troupe = await schemas.open()
    const ranged = defineMap<number>('ranged', { sharding: 'range', feed: changes })
    await troupe.map(ranged).get('a')
    const lease = await troupe.lease({ ttl: '1m' })
    await lease.set(ranged, 'a', 1)
    await lease.end()
    expect(await read(troupe, 2)).toEqual([
      ['set', 'a', 1],
      ['delete', 'a', 1],
    ])
  })

  test('a deletion passes a full queue, also in one statement with sets', async () => {
    const troupe = await schemas.open()
    const jobs = defineQueue('jobs', { limit: 1 })
    const map = troupe.map(defineMap('stock', { feed: jobs }))
    await map.set('a', 1)
    const ends = await Promise.allSettled([map.set('b', 1), map.delete('a'), map.increment('c', 1)])
    const refused = { reason: { code: 'FULL' } }
    expect(ends).toMatchObject([refused, { status: 'fulfilled' }, refused])
    expect(await troupe.queue(jobs).stats()).toMatchObject({ waiting: 2 })
  })

  test("a definition that is first used in the application's transaction sets its feed, also after a rollback", async () => {
    const driver = schemas.driver()
    const troupe = await schemas.open({}, driver)
    const client = await new Client(schemas.server.address).connect()
    onTestFinished(() => client.end())
    await client.query('BEGIN')
    await driver.within(client, () => troupe.map(stock).get('a'))
    await expect(driver.within(client, () => troupe.map(stock).set('a', 0))).rejects.toThrow('cannot take part')
    await client.query('ROLLBACK')
    await troupe.map(plain).set('a', 1)
    expect(await read(troupe, 1)).toEqual([['set', 'a', 1]])
  })

  test('the feed of an entity has each new state in its newest shape, and no record for a timer', async () => {
    const cart = defineEntity('cart', {
      feed: changes,
      version: 2,
      upgrade: () => ({ coupon: '' }),
      downgrade: () => ({}),
      state: () => ({ coupon: '' }),
      handlers: {
        use: (self, coupon: string) => void Object.assign(self.state, { coupon }),
        remind: (self) => self.setTimer('use', { cron: '0 3 1 1 *', input: ['late'] }),
      },
    })
    const troupe = await schemas.open({ entities: [cart] })
    const entity = troupe.entity(cart, 'a')
    await entity.use('one')
    await entity.remind()
    await entity.use('two')
    await troupe.entities(cart).delete('a')
    expect(await read(troupe, 3)).toEqual([
      ['set', 'a', { coupon: 'one' }],
      ['set', 'a', { coupon: 'two' }],
      ['delete', 'a', { coupon: 'two' }],
    ])
  })

  test('the SQL finds the same hashes and states as the programs', async () => {
    const [, sql] = [await schemas.open(), await schemas.session()]
    const bytea = (bytes: Uint8Array | string): string => `'\\x${Buffer.from(bytes).toString('hex')}'::bytea`
    for (const key of ['', 'a', 'ab', 'abc', 'abcd', 'abcde', 'ü€𝄞', 'x'.repeat(1001)])
      expect(await sql(`SELECT @.murmur(${bytea(key)}, 7)::float8`)).toBe(hashText(key, 7))
    const [older, newer] = [Uint8Array.of(1, 1), Uint8Array.of(1, 2)]
    const record = encodeRecord({
      version: 2,
      state: newer,
      other: { version: 1, state: older },
      timers: NO_TIMERS,
      calls: [],
    })
    expect(await sql(`SELECT encode(@.state_of(${bytea(record)}), 'hex')`)).toBe('0102')
    // A program of 0.5.0 changes the older shape, and keeps the newer one.
    expect(await sql(`SELECT encode(@.state_of(set_byte(${bytea(record)}, 14, 3)), 'hex')`)).toBe('0103')
  })
})
