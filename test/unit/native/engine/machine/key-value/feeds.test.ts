import { expect, test } from 'vitest'
import { partitionOf } from '../../../../../../src/contract/convention/topic.ts'
import { defineTopic } from '../../../../../../src/entry/index.ts'
import { encodeRelayed } from '../../../../../../src/native/engine/machine/shard/outbox.ts'
import { SHARD_LIMITS, Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { FEED_COMMAND, FEED_STEP, writeRoute } from '../../../../../../src/native/format/command/feed.ts'
import { LEVEL } from '../../../../../../src/native/format/command/level.ts'
import { markingCommand } from '../../../../../../src/native/format/command/migration.ts'
import { encodeSend } from '../../../../../../src/native/format/command/queue.ts'
import {
  encodePublish,
  encodeTopicConfigure,
  TOPIC_COMMAND,
  TOPIC_QUERY,
} from '../../../../../../src/native/format/command/topic.ts'
import { emitPart } from '../../../../../../src/native/format/command/transaction.ts'
import { attaching, expiring, granting, part, revoking, together } from '../lease/operations.ts'
import { applyEntry, batchOf, bytes, clearing, command, contents, deleting, setting } from '../operations.ts'

const LIMITS = { ...SHARD_LIMITS, pendingBytes: 32_000 }
const KEYS = Array.from({ length: 900 }, (_, at) => `k${1000 + at}`)
const LANE = { shard: 0, name: 'changes' }
const feedStep = (step: number, target?: string, partitions = 1) =>
  command(FEED_COMMAND, (writer) => {
    writer.text('m')
    writer.u8(step)
    if (target) writeRoute(writer, { target, shards: 1, partitions, isOfEntities: false, existing: false })
  })
const feeding = feedStep(FEED_STEP.settle, LANE.name)
const marking = (state: 'open' | 'frozen', step: number) =>
  markingCommand({ subjects: ['engine'], mark: { state, step, other: '', note: '' } })
const run = (shard: Shard, time: number, ...commands: Uint8Array[]) => applyEntry(shard, batchOf(time, commands, LEVEL))

function filled(): Shard {
  const shard = new Shard(LIMITS)
  run(shard, 1, ...KEYS.map((key) => setting(key, 1)))
  run(shard, 1, feeding)
  return shard
}

/** Takes all records out of the outbox, and returns their keys and kinds. */
function take(shard: Shard, time: number): string[] {
  const [first] = shard.view.outbox.pending(LANE, 1)
  if (first === undefined) return []
  const found = [
    ...Buffer.from(first.body)
      .toString('latin1')
      .matchAll(/(k\d{4}).*?(set|delete)/gs),
  ]
  run(
    shard,
    time,
    bytes((writer) => encodeRelayed(writer, LANE, first.sequence)),
  )
  return [...found.map(([, key, kind]) => `${key} ${kind}`), ...take(shard, time)]
}

test('a large `clear` hides all keys at once, and sends them as the outbox has room, also after a snapshot', () => {
  const old = filled()
  expect(run(old, 2, clearing(), clearing()).map(({ revision }) => revision)).toEqual([900, 0])
  const shard = new Shard(LIMITS)
  shard.restore(old.freeze().chunks())
  expect(contents(shard)).toEqual([])
  run(shard, 2, setting('k1899', 2))
  const sent = take(shard, 2)
  expect(sent.length).toBeLessThan(50)
  for (let second = 1; second < 100; second++) {
    run(shard, second * 1e6, deleting('absent'))
    sent.push(...take(shard, second * 1e6))
  }
  expect(sent.toSorted()).toEqual([...KEYS.map((key) => `${key} delete`), 'k1899 set'])
  expect(sent.indexOf('k1899 set')).toBe(sent.indexOf('k1899 delete') + 1)
  expect(contents(shard)).toEqual([['k1899', 2]])
})

test("the deletions of a map leave room in the outbox for the commands of its feed's consumer", () => {
  const shard = filled()
  run(shard, 2, ...KEYS.map((key) => deleting(key)))
  expect(run(shard, 2, together([emitPart(7, part(setting('a', 1)))]))).toMatchObject([{ status: 'ok' }])
})

test('a snapshot keeps its records while later ones join their command', () => {
  const old = filled()
  run(old, 2, ...KEYS.slice(0, 3).map((key) => setting(key, 2)))
  const [digest, frozen] = [old.digest(), old.freeze()]
  run(old, 2, setting('k1003', 2))
  const shard = new Shard(LIMITS)
  shard.restore(frozen.chunks())
  expect(shard.digest()).toBe(digest)
  run(shard, 2, setting('k1003', 2))
  expect(shard.digest()).toBe(old.digest())
})

test('the topic of a feed keeps its rules through quiet days', () => {
  const shard = filled()
  const { rules } = defineTopic('changes', { partitions: 1, retention: '1h' })
  run(
    shard,
    2,
    command(TOPIC_COMMAND.topicConfigure, (writer) => encodeTopicConfigure(writer, 'changes', rules)),
  )
  for (let day = 1; day < 5; day++) run(shard, day * 86_400e6, deleting('absent'))
  const topics = bytes((writer) => {
    writer.u8(TOPIC_QUERY.topics)
    writer.text('')
    writer.u32(10)
  })
  expect(Buffer.from(shard.query(topics)).includes('changes')).toBe(true)
})

test('a shard calls a feed known only from its last step until the announcement of another', () => {
  const old = new Shard(LIMITS)
  const { announce, change, settle } = FEED_STEP
  const steps = [announce, change, announce, settle].map((step) => feedStep(step, LANE.name))
  expect(run(old, 1, ...steps).map(({ status }) => status)).toEqual(['ok', 'ok', 'ok', 'ok'])
  const shard = new Shard(LIMITS)
  shard.restore(old.freeze().chunks())
  const asked = [LANE.name, 'other', LANE.name].map((target) => feedStep(announce, target))
  expect(run(shard, 2, ...asked).map(({ status }) => status)).toEqual(['duplicate', 'ok', 'ok'])
})

test('a feed changes only after it has sent a `clear`', () => {
  const shard = filled()
  const changes = [feedStep(FEED_STEP.change), feedStep(FEED_STEP.change, 'other')]
  expect(run(shard, 2, clearing(), ...changes).map(({ status }) => status)).toEqual(['ok', 'waiting', 'waiting'])
  expect(take(shard, 2).length).toBeLessThan(100)
  for (let second = 1; second < 100; second++) {
    run(shard, second * 1e6, deleting('absent'))
    take(shard, second * 1e6)
  }
  expect(run(shard, 1e8, feedStep(FEED_STEP.change))).toMatchObject([{ status: 'ok' }])
})

test('a lease with a key of a feed does not end while a migration has frozen the engine', () => {
  const shard = filled()
  run(shard, 2, granting(7), granting(8), together([part(setting('k2000', 1)), attaching('k2000', 7)]))
  expect(take(shard, 2)).toEqual(['k2000 set'])
  run(shard, 3, marking('frozen', 1))
  const ends = run(shard, 3, revoking(7), expiring(7), revoking(8))
  expect([ends.map(({ status }) => status), take(shard, 3)]).toEqual([['overloaded', 'overloaded', 'ok'], []])
  run(shard, 4, marking('open', 2), revoking(7))
  expect(take(shard, 4)).toEqual(['k2000 delete'])
})

test.each(['a', 'abcd', 'abcde', 'größe 🙂'])(
  'the records of the key %s are those that a client would encode',
  (key) => {
    const fields = { key, headers: { 'troupe-change': 'set' }, payload: Uint8Array.of(1) }
    const times = { due: 0, isDueRelative: false, expires: 0, isExpiresRelative: false }
    const plain = {
      ...fields,
      ...times,
      queue: LANE.name,
      priority: 0,
      deduplication: '',
      mode: 'drop',
      windowMs: 0,
    } as const
    const wanted = new Map([
      [0, bytes((writer) => encodeSend(writer, plain))],
      [
        251,
        bytes((writer) => encodePublish(writer, { ...fields, topic: LANE.name, partition: partitionOf(key, 251) })),
      ],
    ])
    for (const [partitions, record] of wanted) {
      const shard = new Shard(LIMITS)
      run(shard, 1, feedStep(FEED_STEP.settle, LANE.name, partitions), setting(key, 1))
      expect(shard.view.outbox.pending(LANE, 1)[0]?.body.slice(-record.length)).toEqual(record)
    }
  },
)
