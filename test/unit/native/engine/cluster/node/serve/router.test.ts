import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../../../../../src/base/binary/bytes.ts'
import type { ClusterNode } from '../../../../../../../src/native/engine/cluster/node/node.ts'
import { encodeGet } from '../../../../../../../src/native/format/command/command.ts'
import { writeExtendRequest } from '../../../../../../../src/native/format/wire/delivery.ts'
import {
  FRAME,
  OPERATION,
  REPLY,
  type Reply,
  readReply,
  writeRequest,
} from '../../../../../../../src/native/format/wire/request.ts'
import { TestCluster } from '../../cluster.ts'

/** Connects to a node, and collects its replies. Returns the function that sends a frame. */
function connect(node: ClusterNode | undefined, replies: Reply[]): (frame: Uint8Array) => void {
  let receive: (frame: Uint8Array) => void = () => undefined
  node?.accept({
    send(frame) {
      const reader = new ByteReader(frame, 1)
      while (reader.remaining > 0) replies.push(readReply(reader))
      return true
    },
    onFrame: (handler) => {
      receive = handler
    },
    onClose: () => undefined,
    close: () => undefined,
  })
  return (frame) => receive(frame)
}

test('if a client knows a newer shard map than the node that it asks, the node sends it to another node', async () => {
  const cluster = new TestCluster(['n1'])
  await cluster.run(3000)
  const replies: Reply[] = []
  const receive = connect(cluster.nodes[0], replies)
  for (const epoch of [1, 2]) {
    const announcement = new ByteWriter()
    announcement.u8(FRAME.epoch)
    announcement.u53(epoch)
    receive(announcement.take())
    const query = new ByteWriter()
    encodeGet(query, { map: 'm', key: 'a' })
    const requests = new ByteWriter()
    requests.u8(FRAME.requests)
    writeRequest(requests, { id: epoch, operation: OPERATION.query, shard: 0, bytes: query.take() })
    receive(requests.take())
    await cluster.run(100)
  }
  expect(replies.map(({ id, status }) => [id, status])).toEqual([
    [1, REPLY.answered],
    [2, REPLY.notLeader],
  ])
})

test('every node answers within 5 ms when a client extends a lease, even if it must forward the request to the leader', async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'])
  await cluster.run(3000)
  const replies: Reply[] = []
  for (const [id, node] of cluster.nodes.entries()) {
    const extension = new ByteWriter()
    writeExtendRequest(extension, { tokens: [1], leaseMs: 1000 })
    const requests = new ByteWriter()
    requests.u8(FRAME.requests)
    writeRequest(requests, { id, operation: OPERATION.extend, shard: 0, bytes: extension.take() })
    connect(node, replies)(requests.take())
  }
  await cluster.run(5)
  const inOrder = replies.toSorted((one, other) => one.id - other.id)
  expect(inOrder.map(({ id, status }) => [id, status])).toEqual([
    [0, REPLY.answered],
    [1, REPLY.answered],
    [2, REPLY.answered],
  ])
})
