import { expect, test } from 'vitest'
import { ByteReader } from '../../../../../../src/base/binary/bytes.ts'
import type { NodeId } from '../../../../../../src/base/identity.ts'
import { Forwards } from '../../../../../../src/native/engine/cluster/stream/forwards.ts'
import { Source } from '../../../../../../src/native/engine/cluster/stream/source.ts'
import { OPERATION, readRequest } from '../../../../../../src/native/format/wire/request.ts'

const NODE = 'n2' as NodeId
const NOTHING = new Uint8Array(0)

function world() {
  const sent: string[] = []
  const replies: number[] = []
  const room = { isThere: true }
  const forwards = new Forwards(
    (_, frame) => {
      const reader = new ByteReader(frame, 1)
      while (room.isThere && reader.remaining > 0) {
        const { operation, bytes } = readRequest(reader)
        sent.push([operation, ...bytes].join())
      }
      return room.isThere
    },
    () => {},
  )
  const source = new Source(false, () => true, [])
  source.reply = (id) => void replies.push(id)
  const ask = (id: number, operation: number) =>
    forwards.forward(source, { id, operation, shard: 0, bytes: NOTHING }, NODE)
  return { forwards, source, sent, replies, room, ask }
}

test('if a connection is too full to forward credit for a stream, the node sends the credit later', () => {
  const { forwards, source, sent, room, ask } = world()
  ask(7, OPERATION.watch)
  forwards.flush()
  room.isThere = false
  source.stream(7)?.credit(9)
  expect(forwards.flush()).toBe(false)
  room.isThere = true
  expect(forwards.flush()).toBe(true)
  expect(sent).toEqual([`${OPERATION.watch}`, `${OPERATION.credit},1,0,0,0,9,0,0,0`])
})

test('a node that forwards 70,000 streams can still forward other requests', { tags: 'long' }, () => {
  const { replies, ask } = world()
  for (let id = 1; id <= 70_000; id++) ask(id, OPERATION.watch)
  ask(70_001, OPERATION.command)
  expect(replies).toEqual([])
})

test('a forwarded write is given up when its shard gets another leader, and a local read is not', () => {
  const { forwards, replies, ask } = world()
  ask(1, OPERATION.command)
  ask(2, OPERATION.localQuery)
  forwards.follow(() => NODE)
  forwards.follow(() => undefined)
  expect(replies).toEqual([])
  forwards.follow(() => 'n3' as NodeId)
  expect(replies).toEqual([1])
})

test('a forwarded consumer that is given up ends at the other node, which may lead its shard later', () => {
  const { forwards, sent, replies, ask } = world()
  ask(1, OPERATION.consume)
  forwards.follow(() => 'n3' as NodeId)
  forwards.flush()
  expect(replies).toEqual([1])
  expect(sent).toEqual([`${OPERATION.consume}`, `${OPERATION.end},1,0,0,0`])
})
