import { expect, test } from 'vitest'
import type { NodeId } from '../../../../src/base/identity.ts'
import type { Network, PeerHandler } from '../../../../src/native/engine/host/port.ts'
import { SplitNetwork } from '../../../../src/platform/network/split-network.ts'
import { VirtualTime } from '../../native/client/world.ts'

const FRAME = Uint8Array.of(1)
const [n2, n3] = ['n2', 'n3'] as NodeId[] as [NodeId, NodeId]

/** A network whose peers are connected whenever they want. */
class OpenNetwork implements Network {
  readonly events: string[] = []
  handler: PeerHandler | undefined
  onPeer(handler: PeerHandler): void {
    this.handler = handler
  }
  dial(): void {}
  send(to: NodeId): boolean {
    this.events.push(`sent to ${to}`)
    return true
  }
  disconnect(node: NodeId): void {
    this.events.push(`closed ${node}`)
    this.handler?.disconnected(node)
  }
  close(): void {}
}

test('a simulated cut of the network closes connections, lets nothing pass, and ends by itself', async () => {
  const time = new VirtualTime()
  const inner = new OpenNetwork()
  const network = new SplitNetwork(inner, { clock: time, scheduler: time })
  const seen: string[] = []
  network.onPeer({
    connected: (node) => seen.push(`connected ${node}`),
    disconnected: (node) => seen.push(`lost ${node}`),
    frame: (from) => seen.push(`frame of ${from}`),
  })
  for (const node of [n2, n3]) inner.handler?.connected(node, 1)
  network.split(['n3'], 1000)
  inner.handler?.frame(n3, FRAME)
  inner.handler?.frame(n2, FRAME)
  expect([network.send(n3, FRAME), network.send(n2, FRAME)]).toEqual([false, true])
  inner.handler?.connected(n3, 1)
  expect(inner.events).toEqual(['closed n3', 'sent to n2', 'closed n3'])
  expect(seen).toEqual(['connected n2', 'connected n3', 'lost n3', 'frame of n2', 'lost n3'])
  let isOver = false
  time.at(1001, () => {
    isOver = true
  })
  await time.until(new Promise<void>((resolve) => time.at(1002, resolve)))
  expect(isOver).toBe(true)
  inner.handler?.connected(n3, 1)
  inner.handler?.frame(n3, FRAME)
  expect(seen.slice(5)).toEqual(['connected n3', 'frame of n3'])
  expect(network.send(n3, FRAME)).toBe(true)
})
