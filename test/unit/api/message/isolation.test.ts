/** The isolation of transactions on the memory driver, and the limits of `t.scan`. */

import { describe, expect, test } from 'vitest'
import type { Transactions } from '../../../../src/contract/contract.ts'
import { defineMap, defineWorkflow, type StandardSchema, type Transaction } from '../../../../src/entry/index.ts'
import { ISOLATION_CASES, scanBusyRange } from '../../../isolation-cases.ts'
import { openWorld } from '../entity/world.ts'

const rooms = defineMap<number>('rooms')

describe.each([{}, { namespace: 'hotel' }])('with the options %o', (options) => {
  test.each(ISOLATION_CASES)('%s', async (_, run) => {
    expect.hasAssertions()
    const { openWith, sleep, until } = openWorld()
    await until(run({ programs: [openWith(options), openWith(options)], map: rooms, longestKey: 4096, sleep }))
  })
})

describe('t.scan', () => {
  test('the scans of a transaction read 10,000 entries together, and one more fails', { tags: 'long' }, async () => {
    const troupe = openWorld().open()
    await troupe.map(rooms).setMany(Array.from({ length: 10_000 }, (_, at) => [`${10_000 + at}`, at] as const))
    expect(await troupe.transaction((t) => t.scan(rooms))).toHaveLength(10_000)
    const twice = async (t: Transaction): Promise<void> => {
      t.set(rooms, 'sum', (await t.scan(rooms, { limit: 1 })).length)
      await t.scan(rooms, { until: 'a' })
    }
    await expect(troupe.transaction(twice)).rejects.toMatchObject({
      code: 'TOO_LARGE',
      message: expect.stringMatching(/at most 10000 entries together, got more in 'rooms': narrow the range/),
    })
    expect(await troupe.map(rooms).get('sum')).toBeUndefined()
  })

  test('a scan of more than 32 MiB fails, and one with a limit can follow it', { tags: 'long' }, async () => {
    const troupe = openWorld().open()
    const files = defineMap<Uint8Array>('files')
    for (let at = 0; at < 34; at++) await troupe.map(files).set(`${at}`, new Uint8Array(1_000_000))
    await troupe.transaction(async (t) => {
      await expect(t.scan(files)).rejects.toThrow('at most 33554432 bytes of values')
      expect((await t.scan(files, { limit: 33 })).length).toBe(33)
    })
  })

  test('transactions that scan a busy range end within three runs, and its writers go on', async () => {
    expect.hasAssertions()
    const { open, sleep, until } = openWorld()
    await until(scanBusyRange({ open, map: rooms, sleep }))
  })

  test('each scan counts as one key of the transaction', async () => {
    const troupe = openWorld().open()
    const scanning = (count: number): Promise<unknown> =>
      troupe.transaction((t) =>
        Promise.all(Array.from({ length: count }, (_, at) => t.scan(rooms, { prefix: `${at}` }))),
      )
    await scanning(1023)
    await expect(scanning(1024)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })

  test.each<[unknown, unknown, string]>([
    [rooms, { prefix: 'a', from: 'b' }, '`prefix` cannot be combined'],
    [rooms, { limit: -1 }, '`limit`'],
    [rooms, { reverse: 1 }, '`reverse`'],
    [rooms, { until: 5 }, '`until`'],
    [rooms, { read: 'local' }, 't.scan has no option'],
    [rooms, null, 'the options of t.scan'],
    ['rooms', {}, '`map`'],
    [defineMap('likes', { consistency: 'eventual', merge: 'last-writer-wins' }), {}, 'likes'],
    [defineMap('flags', { consensus: 'paxos' }), {}, 'flags'],
  ])('bad argument %# fails with a message that names it', async (map, options, words) => {
    const scanning = openWorld()
      .open()
      .transaction((t) => t.scan(map as never, options as never))
    await expect(scanning).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', message: expect.stringContaining(words) })
  })

  test('a scan after the end of the function fails', async () => {
    const scan = await openWorld()
      .open()
      .transaction((t) => t.scan)
    await expect(scan(rooms)).rejects.toMatchObject({ code: 'CLOSED' })
  })

  test('a driver without `transactions.scan` refuses it, and commits nothing', async () => {
    const withoutScan = (all: Transactions): Transactions => ({
      shards: all.shards.bind(all),
      commit: all.commit.bind(all),
    })
    const troupe = openWorld(({ transactions }) => ({ transactions: withoutScan(transactions) })).open()
    const booking = troupe.transaction(async (t) => {
      t.set(rooms, 'a', 1)
      await t.scan(rooms)
    })
    await expect(booking).rejects.toMatchObject({
      code: 'UNSUPPORTED',
      message: expect.stringContaining('cannot scan'),
    })
    expect(await troupe.map(rooms).get('a')).toBeUndefined()
  })

  test('a scan sees writes that wait for their schema, and a value that does not fit throws when it is read', async () => {
    const { open, sleep, until } = openWorld()
    const validate = async (value: unknown) => {
      await sleep(10)
      return typeof value === 'number' ? { value } : { issues: [{ message: 'no number' }] }
    }
    const schema: StandardSchema<number, number> = { '~standard': { version: 1, vendor: 'test', validate } }
    const [troupe, checked] = [open(), defineMap('checked', { schema })]
    await until(open().map(defineMap('checked')).set('c', 'three'))
    const earlier = troupe.map(checked).set('a', 1)
    const scanning = troupe.transaction((t) => {
      t.set(checked, 'b', 2)
      return t.scan(checked)
    })
    const [[a, b, c]] = await until(Promise.all([scanning, earlier]))
    expect([a?.value, b?.value, c?.key]).toEqual([1, 2, 'c'])
    expect(() => c?.value).toThrow('no number')
  })

  test('of the steps of two runs that find a room empty, one books it', async () => {
    const { open, sleep, until } = openWorld()
    const booking = defineWorkflow('booking', (run, guest: string) =>
      run.step('book', async ({ scan, set }) => {
        const isFree = (await scan(rooms, { prefix: 'room-1/' })).length === 0
        await sleep(100)
        if (isFree) set(rooms, `room-1/${guest}`, 1)
        return isFree
      }),
    )
    const troupe = open(booking)
    const book = async (guest: string): Promise<boolean> => (await troupe.workflow(booking).start(guest)).result()
    expect((await until(Promise.all(['ann', 'bob'].map(book)))).sort((a, b) => Number(a) - Number(b))).toEqual([
      false,
      true,
    ])
    expect(await troupe.transaction((t) => t.scan(rooms))).toHaveLength(1)
  })
})
