import { expect, test } from 'vitest'
import { defineQueue } from '../../../../../../../src/api/message/queue.ts'
import { defineTopic } from '../../../../../../../src/api/message/topic.ts'
import { createTroupe } from '../../../../../../../src/api/runtime/open-troupe.ts'
import type { GroupId, NodeId } from '../../../../../../../src/base/identity.ts'
import { SendWindow, Transport } from '../../../../../../../src/native/engine/cluster/node/contact/transport.ts'
import type { NodeContext } from '../../../../../../../src/native/engine/cluster/node/shared/context.ts'
import { DEFAULT_TIMING } from '../../../../../../../src/native/engine/protocol/raft/config.ts'
import { FRAME } from '../../../../../../../src/native/format/wire/request.ts'
import { EventQueue } from '../../../../../../../src/testing/simulation/world/event-queue.ts'
import { TestCluster } from '../../cluster.ts'
import { SlowIntroductions } from '../../slow-introductions.ts'

const PEER = 'peer' as NodeId
const WINDOW_BYTES = 100
/** One request fills the window. */
const REQUEST = new Uint8Array(WINDOW_BYTES).fill(FRAME.requests)

/** One end of a connection. */
class End {
  readonly sent: Uint8Array[] = []
  readonly transport: Transport
  hasRoom = true
  handled = 0

  constructor() {
    const network = {
      send: (_: NodeId, frame: Uint8Array) => this.hasRoom && this.sent.push(frame.slice()) > 0,
      disconnect: (node: NodeId) => this.transport.closed(node),
    }
    const time = new EventQueue()
    const ports = { network, clock: time, scheduler: time, observe() {} }
    const context = {
      ports,
      settings: { windowBytes: WINDOW_BYTES, timing: DEFAULT_TIMING },
      parts: [],
      dispatch: () => {
        this.handled++
      },
    }
    this.transport = new Transport(context as unknown as NodeContext)
    this.transport.opened(PEER, 1)
    // Drop the first heartbeat.
    this.sent.length = 0
  }

  deliver(to: End): void {
    for (const frame of this.sent.splice(0)) to.transport.received(PEER, frame)
  }
}

/** Lets the sender's next heartbeat arrive, and then everything that this causes. */
function settle(sender: End, receiver: End): void {
  sender.transport.beat(PEER)
  sender.deliver(receiver)
  receiver.deliver(sender)
  sender.deliver(receiver)
}

test('a node handles the requests that came before it trusted their sender, and then gets further ones', () => {
  const [sender, receiver] = [new End(), new End()]
  sender.transport.trust(PEER)
  sender.transport.sendForApplications(PEER, REQUEST)
  sender.deliver(receiver)
  expect(receiver.handled).toBe(0)
  receiver.transport.trust(PEER)
  sender.transport.sendForApplications(PEER, REQUEST)
  settle(sender, receiver)
  expect(receiver.handled).toBe(2)
})

test('a node disconnects a peer that it does not trust yet and that sends more than a window holds', () => {
  const receiver = new End()
  const connected = [1, 2, 3].map(() => {
    receiver.transport.received(PEER, new Uint8Array(2 ** 20).fill(FRAME.requests))
    return [...receiver.transport.peers].includes(PEER)
  })
  expect(connected).toEqual([true, true, false])
})

test('a watch, a consumer and a subscription begin although their node forwards them before the leader trusts that node', async () => {
  const introductions = new SlowIntroductions()
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 1, { network: introductions.network })
  await cluster.run(4000)
  const leader = cluster.nodes[0]?.groups.get(1 as GroupId)?.leader ?? ''
  const slow = leader === 'n1' ? 'n2' : 'n1'
  introductions.begin(cluster, (node) => (node === slow ? 20 : 0))
  const driver = cluster.applicationAt(slow)
  const computer = cluster.computerOf(driver)
  const troupe = createTroupe({ driver, clock: computer, scheduler: computer, random: cluster.random.fork() })
  const [queue, topic] = [troupe.queue(defineQueue('jobs')), troupe.topic(defineTopic('news'))]
  await Promise.all([queue.send(1), topic.publish(1), cluster.run(500)])
  cluster.events.length = 0
  cluster.network.hangUp(slow as NodeId, leader as NodeId)
  while (cluster.events.filter(({ type }) => type === 'connected').length < 2) await cluster.run(1)
  await cluster.run(2)
  const begun = new Set<string>()
  const onStanding = (): void => void begun.add('watch')
  void driver.watches.watch('m', { from: '', until: '' }, { onStanding })[Symbol.asyncIterator]().next()
  queue.work(() => void begun.add('consumer'))
  const batches = topic.subscribe({ from: 'earliest' })[Symbol.asyncIterator]()
  void batches.next().then(() => begun.add('subscription'))
  await cluster.run(8000)
  expect(begun).toEqual(new Set(['watch', 'consumer', 'subscription']))
})

test('a node confirms requests later if its connection has no room, although the peer can send no further request', () => {
  const [sender, receiver] = [new End(), new End()]
  for (const end of [sender, receiver]) end.transport.trust(PEER)
  receiver.hasRoom = false
  for (let count = 0; count < 2; count++) sender.transport.sendForApplications(PEER, REQUEST)
  settle(sender, receiver)
  expect(receiver.handled).toBe(1)
  receiver.hasRoom = true
  settle(sender, receiver)
  expect(receiver.handled).toBe(2)
})

const MEBIBYTE = 2 ** 20

/** A window over a connection that takes everything, and the lengths of the frames that were sent. */
function open(): { readonly window: SendWindow; readonly sent: number[] } {
  const sent: number[] = []
  const window = new SendWindow((frame) => sent.push(frame.length) > 0)
  return { window, sent }
}

test('a node sends at most 2 MiB and one more frame to a peer that confirms nothing', () => {
  const { window, sent } = open()
  for (let at = 0; at < 10; at++) expect(window.send(new Uint8Array(MEBIBYTE))).toBe(true)
  expect(sent).toHaveLength(2)
  window.confirmed(MEBIBYTE)
  expect(sent).toHaveLength(3)
  window.confirmed(3 * MEBIBYTE)
  expect(sent).toHaveLength(5)
})

test('when much data waits for a peer, a node refuses to send it long frames, and still accepts short ones', () => {
  const { window } = open()
  let long = 0
  while (window.send(new Uint8Array(MEBIBYTE))) long++
  expect(long).toBeGreaterThan(30)
  expect(long).toBeLessThan(34)
  for (let at = 0; at < 1000; at++) expect(window.send(new Uint8Array(1000))).toBe(true)
})

test('a frame that a full connection refuses is sent later, before the frames that follow it', () => {
  const sent: number[] = []
  let hasRoom = false
  const window = new SendWindow((frame) => hasRoom && sent.push(frame.length) > 0)
  window.send(new Uint8Array(1))
  hasRoom = true
  window.send(new Uint8Array(2))
  expect(sent).toEqual([1, 2])
})

test('a frame that waits keeps its content when its sender reuses the memory', () => {
  const sent: number[][] = []
  let hasRoom = false
  const window = new SendWindow((frame) => hasRoom && sent.push([...frame]) > 0)
  const frame = Buffer.of(1, 2)
  window.send(frame)
  window.send(frame.fill(3))
  frame.fill(0)
  hasRoom = true
  window.advance()
  expect(sent).toEqual([
    [1, 2],
    [3, 3],
  ])
})
