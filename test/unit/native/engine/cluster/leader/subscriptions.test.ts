import { describe, expect, test, vi } from 'vitest'
import { ByteReader, type ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import { Subscriptions } from '../../../../../../src/native/engine/cluster/leader/subscriptions.ts'
import { Source } from '../../../../../../src/native/engine/cluster/stream/source.ts'
import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { BatchWriter } from '../../../../../../src/native/format/command/batch.ts'
import { encodeHead } from '../../../../../../src/native/format/command/command.ts'
import { LEVEL_0_2 } from '../../../../../../src/native/format/command/level.ts'
import { decodeRecords, encodePublish, TOPIC_COMMAND } from '../../../../../../src/native/format/command/topic.ts'
import { REPLY } from '../../../../../../src/native/format/wire/request.ts'
import { readSubscriptionEvent } from '../../../../../../src/native/format/wire/subscription.ts'
import { anyone, bytes } from '../../machine/operations.ts'

const command = (kind: number, encode: (writer: ByteWriter) => void) =>
  bytes((writer) => {
    encodeHead(writer, kind, anyone)
    encode(writer)
  })
const publishing = (topic: string, payload: number) => {
  const record = { topic, partition: 0, key: '', headers: {}, payload: Uint8Array.of(payload) }
  return command(TOPIC_COMMAND.publish, (writer) => encodePublish(writer, record))
}
const deleting = (topic: string) => command(TOPIC_COMMAND.topicDelete, (writer) => writer.text(topic))

/** A leader, and a source that takes all events unless `isCongested` is set. */
function world() {
  const shard = new Shard()
  const events: string[] = []
  let isCongested = false
  const source = new Source(false, () => true, [])
  vi.spyOn(source, 'isCongested', 'get').mockImplementation(() => isCongested)
  source.reply = (id, status, reply) => {
    if (status !== REPLY.event) return
    const { end, records } = readSubscriptionEvent(new ByteReader(reply))
    const payloads = decodeRecords(records).map(({ payload }) => payload[0])
    events.push(end === 0 ? `${id} deleted` : `${id} ${payloads.join()}`)
  }
  const congest = (isFull: boolean): void => {
    isCongested = isFull
  }
  const subscriptions = new Subscriptions({
    barOf: () => undefined,
    isActive: () => true,
    topics: () => shard.view.topics,
  })
  const run = (time: number, ...commands: Uint8Array[]): void => {
    const batch = new BatchWriter()
    for (const each of commands) batch.add(each)
    shard.apply(batch.finish(time, LEVEL_0_2), () => {})
    subscriptions.advance()
  }
  const open = (id: number, topic: string, from: { readonly offset?: number; readonly seen?: number } = {}) =>
    subscriptions.open(source, id, {
      topic,
      partition: 0,
      offset: 0,
      seen: 0,
      creditBytes: 1000,
      ...from,
    })
  run(1)
  return { shard, source, congest, events, run, open }
}

describe('a subscription', () => {
  test('a new record costs the leader no work for subscriptions to other topics than that of the record', () => {
    const { shard, events, run, open } = world()
    for (let id = 0; id < 1000; id++) open(id, `room-${id}`)
    const end = vi.spyOn(shard.view.topics, 'end')
    run(2, publishing('room-7', 1), publishing('other', 2))
    expect([events, end.mock.calls.length]).toEqual([['7 1'], 1])
  })

  test('a subscription whose connection is full pauses, and then continues without a missing record', () => {
    const { source, congest, events, run, open } = world()
    open(1, 'room')
    congest(true)
    run(2, publishing('room', 1))
    run(3, publishing('room', 2))
    expect(events).toEqual([])
    congest(false)
    source.resume()
    expect(events).toEqual(['1 1,2'])
  })

  test('a subscription ends when its topic is deleted, even if the topic was empty', () => {
    const { events, run, open } = world()
    open(1, 'room')
    open(2, 'empty')
    run(2, publishing('room', 1))
    run(3, deleting('room'), deleting('empty'), publishing('empty', 2))
    expect(events).toEqual(['1 1', '1 deleted', '2 deleted'])
  })

  test('a subscription that reconnects is told if its topic was deleted and created again meanwhile', () => {
    const { events, run, open } = world()
    run(10, publishing('room', 1), publishing('room', 2))
    run(20, deleting('room'), publishing('room', 3), publishing('room', 4), publishing('room', 5))
    open(1, 'room', { offset: 2, seen: 10 })
    open(2, 'room', { offset: 2, seen: 20 })
    open(3, 'room', { offset: 9 })
    expect(events).toEqual(['1 deleted', '2 5', '3 deleted'])
  })
})
