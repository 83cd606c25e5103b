import { expect, test } from 'vitest'
import type { NodeId } from '../../../../src/base/identity.ts'
import type { NodeLiveness } from '../../../../src/cluster/node/liveness.ts'
import { Transport, type TransportHandler } from '../../../../src/cluster/node/transport.ts'
import type { Network } from '../../../../src/host/port.ts'
import { FRAME } from '../../../../src/wire/request.ts'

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
    const network = { send: (_: NodeId, frame: Uint8Array) => this.hasRoom && this.sent.push(frame.slice()) > 0 }
    const liveness = { spoke() {}, heard() {} } as unknown as NodeLiveness
    const handler = { frame: () => void this.handled++ } as unknown as TransportHandler
    this.transport = new Transport(network as unknown as Network, liveness, { windowBytes: WINDOW_BYTES }, handler)
    this.transport.connected(PEER)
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

test('a node gets further requests from a peer that had filled its window before the node trusted it', () => {
  const [sender, receiver] = [new End(), new End()]
  sender.transport.trust(PEER, true)
  sender.transport.sendForApplications(PEER, REQUEST)
  sender.deliver(receiver)
  receiver.transport.trust(PEER, true)
  sender.transport.sendForApplications(PEER, REQUEST)
  settle(sender, receiver)
  expect(receiver.handled).toBe(1)
})

test('a node confirms requests later if its connection has no room, although the peer can send no further request', () => {
  const [sender, receiver] = [new End(), new End()]
  for (const end of [sender, receiver]) end.transport.trust(PEER, true)
  receiver.hasRoom = false
  for (let count = 0; count < 2; count++) sender.transport.sendForApplications(PEER, REQUEST)
  settle(sender, receiver)
  expect(receiver.handled).toBe(1)
  receiver.hasRoom = true
  settle(sender, receiver)
  expect(receiver.handled).toBe(2)
})
