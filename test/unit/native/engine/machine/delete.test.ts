import { describe, expect, test } from 'vitest'
import { REMOVED_KEEP_MICROS } from '../../../../../src/native/engine/machine/queue/removals.ts'
import { Shard } from '../../../../../src/native/engine/machine/shard/shard.ts'
import { BatchWriter } from '../../../../../src/native/format/command/batch.ts'
import { decodeCommandReply } from '../../../../../src/native/format/command/command.ts'
import { LEVEL } from '../../../../../src/native/format/command/level.ts'
import { encodeDelete, QUEUE_COMMAND } from '../../../../../src/native/format/command/queue.ts'
import { encodePublish, TOPIC_COMMAND } from '../../../../../src/native/format/command/topic.ts'
import { command } from './operations.ts'
import { configuring, QUEUE, sending } from './queue/operations.ts'

const deletingSome = (limit: number) =>
  command(QUEUE_COMMAND.queueDelete, (writer) => encodeDelete(writer, QUEUE, limit))
const deleting = deletingSome(1000)
const deletingTopic = command(TOPIC_COMMAND.topicDelete, (writer) => writer.text('t'))
const publishing = command(TOPIC_COMMAND.publish, (writer) =>
  encodePublish(writer, { topic: 't', partition: 0, key: '', headers: {}, payload: new Uint8Array(1) }),
)

function applied(shard: Shard, level: number, ...commands: readonly Uint8Array[]) {
  const batch = new BatchWriter()
  for (const each of commands) batch.add(each)
  const replies: (readonly [string, number])[] = []
  shard.apply(batch.finish(1_000_000, level), (_, reply) => {
    const { status, revision } = decodeCommandReply(reply)
    replies.push([status, revision])
  })
  return replies
}

function restored(shard: Shard): Shard {
  const copy = new Shard()
  const frozen = shard.freeze()
  copy.restore(frozen.chunks())
  frozen.release()
  return copy
}

describe('a queue or topic that is deleted', () => {
  test('deleting a queue or topic removes all its state from the shard, and ids of its messages are not used again', () => {
    const shard = new Shard()
    const [, , first] = applied(shard, LEVEL, configuring({}), sending('m'), sending('m'))
    applied(shard, LEVEL, publishing)
    expect(applied(shard, LEVEL, deleting, deletingTopic)).toEqual([
      ['ok', 2],
      ['ok', 1],
    ])
    expect(applied(shard, LEVEL, deleting, deletingTopic)).toEqual([
      ['absent', 0],
      ['absent', 0],
    ])
    // Only the ids of the removed messages stay for a while, for callers that wait for their results.
    shard.apply(new BatchWriter().finish(1_000_000 + REMOVED_KEEP_MICROS, LEVEL), () => undefined)
    expect(shard.dueAt).toBe(Number.POSITIVE_INFINITY)
    const [again] = applied(shard, LEVEL, sending('m'))
    expect(again?.[1]).toBeGreaterThan(first?.[1] ?? Number.POSITIVE_INFINITY)
  })

  test('a queue is deleted in steps of a limited number of messages, and disappears with the last one', () => {
    const shard = new Shard()
    applied(shard, LEVEL, configuring({}), ...Array.from({ length: 5 }, () => sending('m')))
    expect(applied(shard, LEVEL, deletingSome(3), deletingSome(3), deletingSome(3))).toEqual([
      ['ok', 3],
      ['ok', 2],
      ['absent', 0],
    ])
  })

  test('after a queue or topic was deleted, senders get the answer `unruled` until its rules are set again, even after a restart', () => {
    const shard = new Shard()
    const statuses = (on: Shard) => applied(on, LEVEL, sending('m'), publishing).map(([status]) => status)
    applied(shard, LEVEL, configuring({}))
    expect(statuses(shard)).toEqual(['ok', 'unruled'])
    applied(shard, LEVEL, deleting)
    expect(statuses(shard)).toEqual(['unruled', 'unruled'])
    const copy = restored(shard)
    expect(copy.digest()).toBe(shard.digest())
    expect(statuses(copy)).toEqual(['unruled', 'unruled'])
    applied(copy, LEVEL, configuring({}))
    expect(statuses(copy)).toEqual(['ok', 'unruled'])
    expect(statuses(restored(copy))).toEqual(['ok', 'unruled'])
  })

  test('log entries of version 0.1.0 (level 1) cannot delete a queue or topic, and never answer `unruled`', () => {
    const shard = new Shard()
    expect(applied(shard, 1, sending('m'), publishing).map(([status]) => status)).toEqual(['ok', 'ok'])
    const before = shard.digest()
    expect(applied(shard, 1, deleting, deletingTopic).map(([status]) => status)).toEqual(['unsupported', 'unsupported'])
    expect(shard.digest()).toBe(before)
  })
})
