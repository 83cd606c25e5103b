import { expect, test } from 'vitest'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import { SHARD_LIMITS, Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { withDate } from '../../../../../../src/native/format/command/batch.ts'
import { COMMAND, decodeGetReply, encodeGet, STATUS } from '../../../../../../src/native/format/command/command.ts'
import { encodePut, KEY_COMMAND, lifetimeOf } from '../../../../../../src/native/format/command/key.ts'
import { LEVEL } from '../../../../../../src/native/format/command/level.ts'
import { MemoryCold } from '../../records/cold.ts'
import { anyone, batchOf, bytes, command, deleting, from, setting } from '../operations.ts'

const SECOND = 1_000_000
const ALL = Number.POSITIVE_INFINITY

function put(key: string, ttl: number, { map = 'm', keepTtl = false, kind = 0, length = 200, envelope = anyone } = {}) {
  const body = { map, key, value: new Uint8Array(length).fill(key.length), lifetime: lifetimeOf({ ttl, keepTtl }) }
  return command(kind || KEY_COMMAND.put, (writer) => encodePut(writer, body), envelope)
}

function run(shard: Shard, time: number, commands: readonly Uint8Array[] = []): Uint8Array[] {
  const replies: Uint8Array[] = []
  shard.apply(batchOf(time, commands, LEVEL), (_, reply) => replies.push(reply.slice()))
  return replies
}

function copyOf(shard: Shard): Shard {
  const [frozen, copy] = [shard.freeze(), new Shard()]
  copy.restore(frozen.chunks())
  frozen.release()
  return copy
}

function randomCommand(random: SeededRandom): Uint8Array {
  const [key, choice] = [`k${random.below(3000)}`, random.below(10)]
  if (choice < 2) return choice === 0 ? deleting(key) : setting(key, 1)
  const kind = choice === 2 ? KEY_COMMAND.touch : KEY_COMMAND.put
  return put(key, 1000 * (1 + random.below(3)), { map: ['m', 'n'][random.below(2)], keepTtl: choice === 3, kind })
}

test('replicas from the log, a snapshot and an image remove the same expired keys with each entry', () => {
  const random = new SeededRandom(1)
  const cold = new MemoryCold()
  const shard = new Shard(SHARD_LIMITS, undefined, undefined, cold)
  const commands = (count: number): Uint8Array[] => Array.from({ length: count }, () => randomCommand(random))
  run(shard, SECOND, commands(3000))
  shard.evict(ALL)
  const twin = copyOf(shard)
  const frozen = shard.freeze()
  const later = commands(300)
  run(shard, 2 * SECOND, later)
  const replicas = [new Shard(), new Shard()] as const
  replicas[0].restore(frozen.chunks())
  expect(replicas[0].digest()).toBe(twin.digest())
  frozen.release()
  run(replicas[0], 2 * SECOND, later)
  replicas[1].restore(shard.freeze().chunks())
  const blocks: number[] = []
  const frames = Array.from(
    shard.freeze().image((block) => blocks.push(block)),
    (part) => part.slice(),
  )
  expect(blocks).not.toEqual([])
  const image = shard.beginRestore(cold.adopter(blocks))
  for (const frame of frames) image.push(frame)
  image.finish()
  let entries = 0
  for (; shard.dueAt < ALL; entries++) {
    const [time, some] = [Math.max(shard.dueAt, shard.time), commands(entries < 3 ? 20 : 0)]
    for (const each of [shard, ...replicas]) run(each, time, some)
    expect(replicas.map((each) => each.digest())).toEqual([shard.digest(), shard.digest()])
  }
  expect(entries).toBeGreaterThan(4)
})

test('an entry removes only some of the keys that expire together, and the others are absent for conditions', () => {
  const shard = new Shard()
  run(
    shard,
    SECOND,
    Array.from({ length: 2000 }, (_, at) => put(`k${at}`, 1000, { length: 1 })),
  )
  const before = shard.mapBytes
  const [created, deleted] = run(shard, 2 * SECOND, [setting('k1999', 1, anyone, 0), deleting('k1998')])
  expect([created?.[0], deleted?.[0]]).toEqual([STATUS.ok, STATUS.absent])
  expect(shard.mapBytes).toBeGreaterThan(before / 2)
  expect(shard.dueAt).toBe(2 * SECOND)
})

test('a read that hides a key before the log has reached its expiry says so', () => {
  const shard = new Shard()
  run(shard, SECOND, [put('a', 1000)])
  const query = bytes((writer) => encodeGet(writer, { map: 'm', key: 'a' }))
  const read = (now: number) => decodeGetReply(shard.query(query, undefined, () => now))
  expect([read(2 * SECOND - 1).ttl, shard.isAheadOfLog]).toEqual([1, false])
  expect([read(2 * SECOND).status, shard.isAheadOfLog]).toEqual(['absent', true])
})

test('a swap that is sent again gets the same former value, also from a snapshot, until newer replies need the room', () => {
  const shard = new Shard()
  const swap = (sequence: number): Uint8Array =>
    put('a', ALL, { kind: KEY_COMMAND.swap, length: 1_000_000, envelope: from(7, sequence) })
  const lengths = (replica: Shard, sequences: number[]): number[] =>
    run(replica, SECOND, sequences.map(swap)).map(({ length }) => length)
  expect(lengths(shard, [1, 2])).toEqual([25, 1_000_025])
  expect(lengths(copyOf(shard), [1, 2])).toEqual([25, 1_000_025])
  lengths(shard, [3, 4, 5, 6])
  expect(lengths(shard, [2, 3])).toEqual([9, 1_000_025])
})

test('commands with wrong operands are malformed, and change nothing', () => {
  const shard = new Shard()
  const wrong = [
    put('a', 1, { kind: KEY_COMMAND.increment, length: 3 }),
    put('a', 1, { kind: KEY_COMMAND.throttle, length: 24 }),
    command(KEY_COMMAND.evict, (writer) => writer.u8(COMMAND.set)),
  ]
  expect(run(shard, SECOND, wrong).map(([status]) => status)).toEqual(wrong.map(() => STATUS.malformed))
  expect(shard.revision).toBe(0)
})

test.for([
  { node: 'with much room', isRoomy: true, least: 1_000_000, most: 2_500_000 },
  { node: 'near its limit', isRoomy: false, least: 0, most: 0 },
])('a node $node can return up to $most bytes of 6 MB of expired values to the system', ({ isRoomy, least, most }) => {
  const cold = new MemoryCold()
  cold.spare.isRoomy = isRoomy
  const shard = new Shard(SHARD_LIMITS, undefined, undefined, cold)
  const puts = Array.from({ length: 1500 }, (_, at) => put(`k${at}`, 1000, { length: 4000 }))
  run(shard, SECOND, puts)
  const copy = copyOf(shard)
  shard.evict(100_000)
  expect(shard.digest()).toBe(copy.digest())
  while (shard.dueAt < ALL) run(shard, 2 * SECOND)
  expect(cold.spare.returnableBytes).toBeGreaterThanOrEqual(least)
  expect(cold.spare.returnableBytes).toBeLessThanOrEqual(most)
})

test('new values reuse the pages of those that have just expired, and leave no garbage', () => {
  const cold = new MemoryCold()
  cold.spare.isRoomy = true
  const shard = new Shard(SHARD_LIMITS, undefined, undefined, cold)
  const puts = Array.from({ length: 250 }, (_, at) => put(`k${at}`, 1000, { length: 4000 }))
  for (let round = 0; round < 8; round++) {
    run(shard, (2 * round + 1) * SECOND, puts)
    while (shard.dueAt < ALL) run(shard, (2 * round + 2) * SECOND)
  }
  expect(cold.spare.returnableBytes).toBe(0)
})

test('a correction of the calendar keeps the remaining time of each key, also in snapshots from before and after it', () => {
  const ttlsOf = (shard: Shard) =>
    ['ann', 'bob'].map((key) => {
      const query = bytes((writer) => encodeGet(writer, { map: 'm', key }))
      return decodeGetReply(shard.query(query)).ttl
    })
  const shard = new Shard()
  run(shard, SECOND, [put('ann', 5000), put('bob', 6000)])
  const [digest, frozen] = [shard.digest(), shard.freeze()]
  shard.apply(withDate(batchOf(2 * SECOND, [put('bob', 9000)], LEVEL), 100 * SECOND), () => {})
  expect([shard.time, ttlsOf(shard)]).toEqual([100 * SECOND, [4000, 9000]])
  const earlier = new Shard()
  earlier.restore(frozen.chunks())
  expect(earlier.digest()).toBe(digest)
  shard.apply(withDate(batchOf(101 * SECOND, [], LEVEL), 41 * SECOND), () => {})
  const later = copyOf(shard)
  expect([later.calendar.lead, ttlsOf(later)]).toEqual([60 * SECOND, [3000, 8000]])
})
