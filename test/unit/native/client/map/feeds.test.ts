import { expect, test } from 'vitest'
import type { ByteWriter } from '../../../../../src/base/binary/bytes.ts'
import { TroupeError } from '../../../../../src/base/error.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import type { MapFeed } from '../../../../../src/contract/contract.ts'
import { listFeeds, setFeed } from '../../../../../src/native/client/map/feeds.ts'
import type { Router } from '../../../../../src/native/client/route/router.ts'
import { Shard } from '../../../../../src/native/engine/machine/shard/shard.ts'
import { FEED_COMMAND, FEEDS_QUERY } from '../../../../../src/native/format/command/feed.ts'
import { LEVEL } from '../../../../../src/native/format/command/level.ts'
import { applyEntry, batchOf, bytes, command } from '../../engine/machine/operations.ts'

const FEED = { to: { kind: 'queue', name: 'jobs', rules: undefined }, existing: false, isOfEntities: false } as const

/** Three shards. The second one loses its majority after `left` commands. */
function cluster(random = new SeededRandom(1), clock = { now: () => 0 }) {
  const shards = [new Shard(), new Shard(), new Shard()]
  const second = { left: Number.POSITIVE_INFINITY }
  const isDown = (number: number): boolean => number === 1 && second.left <= 0
  const ask = async (_verb: unknown, number: number, _options: unknown, encode: (writer: ByteWriter) => void) => {
    const [shard, body] = [shards[number] as Shard, bytes(encode)]
    while (random.next() < 0.9) await Promise.resolve()
    if (isDown(number)) throw new TroupeError('TIMEOUT', 'no majority')
    if (body[0] === FEEDS_QUERY) return shard.query(body).slice()
    if (number === 1) second.left--
    return applyEntry(shard, batchOf(1, [command(FEED_COMMAND, encode)], LEVEL))[0]
  }
  // A millisecond is a turn of the promises.
  const at = async (time: number, due: () => void): Promise<void> => {
    for (let now = 0; now < time; now++) await Promise.resolve()
    due()
  }
  const time = { clock, scheduler: { at } }
  const router = { whenReady: async () => [0, 1, 2], isDown, ask, random, ...time } as unknown as Router
  const ports = { router, targets: () => ({ prepareTarget: async () => {} }), removing: new Set<string>() }
  const set = (feed?: MapFeed): Promise<boolean> =>
    setFeed(ports, 'stock', feed, {}).then(
      () => true,
      () => false,
    )
  const targets = () => Promise.all([0, 1, 2].map(async (at) => (await listFeeds(router, {}, [at]))[0]?.target))
  return { second, set, targets, ports }
}

test.each([0, 1, 2])('no attempt sets a new feed while a shard is down after %i commands', async (left) => {
  const { second, set } = cluster()
  second.left = left
  // After two commands, the shard has the feed, and the others have learnt that.
  expect([await set(FEED), await set(FEED)]).toEqual([false, left === 2])
  second.left = 9
  expect(await set(FEED)).toBe(true)
})

test('a shard that is down holds up neither a feed that all have, nor the removal of one that none has', async () => {
  const { second, set } = cluster()
  second.left = 0
  expect(await set()).toBe(true)
  second.left = 4
  expect([await set(FEED), await set(FEED)]).toEqual([true, true])
})

test.each([0, 1])('no attempt removes a feed while a shard is down after %i commands', async (left) => {
  const { second, set } = cluster()
  await set(FEED)
  second.left = left
  expect([await set(), await set(), await set(FEED)]).toEqual([false, false, false])
})

test.each([
  ['another feed', { ...FEED, to: { ...FEED.to, name: 'other' } }],
  ['none', undefined],
])('all shards end with one feed if a program sets one while another sets %s', async (_, other) => {
  for (let seed = 1; seed <= 60; seed++) {
    const { set, targets } = cluster(new SeededRandom(seed))
    await set({ ...FEED, to: { ...FEED.to, name: 'former' } })
    expect(await Promise.all([set(FEED), set(other)])).toEqual([true, true])
    expect(new Set(await targets()).size, `seed ${seed}`).toBe(1)
  }
})

test('a program that loses against another feed gives up after its timeout, and says why', async () => {
  let now = 0
  const { ports } = cluster(undefined, { now: () => (now += 1000) })
  const ask = ports.router.ask.bind(ports.router)
  const rival = { ...ports, router: Object.assign(Object.create(ports.router) as Router, { ask }) }
  const other = { ...FEED, to: { ...FEED.to, name: 'other' } }
  let turn = Promise.resolve()
  // The other program sets its feed again after each command.
  ports.router.ask = (async (...given: Parameters<typeof ask>) => {
    const answer = turn.then(() => ask(...given))
    turn = answer.then(() => setFeed(rival, 'stock', other, { timeout: 1e9 }))
    return turn.then(() => answer)
  }) as typeof ask
  await expect(setFeed(ports, 'stock', FEED, { timeout: 2500 })).rejects.toMatchObject({
    code: 'TIMEOUT',
    message: expect.stringContaining("another program sets the feed of the map 'stock'"),
  })
})
