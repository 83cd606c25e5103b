/** Cuts a node off from others for a limited time, as a broken network would. The node itself ends the cut. */

import type { NodeId } from '../../base/identity.ts'
import type { Millis, TimePorts, Timer } from '../../base/time.ts'
import type { Network, PeerHandler } from '../../native/engine/host/port.ts'

export class SplitNetwork implements Network {
  readonly #network: Network
  readonly #ports: TimePorts
  #apart: ReadonlySet<string> = new Set()
  #end: Timer | undefined

  constructor(network: Network, ports: TimePorts) {
    this.#network = network
    this.#ports = ports
  }

  /** Closes the connections to these nodes, and lets no frame pass for `duration`. Replaces the present cut. */
  split(nodes: readonly string[], duration: Millis): void {
    const { clock, scheduler } = this.#ports
    this.#end?.cancel()
    this.#apart = new Set(duration > 0 ? nodes : [])
    for (const node of this.#apart) this.#network.disconnect(node as NodeId)
    this.#end = scheduler.at(clock.now() + duration, () => {
      this.#apart = new Set()
    })
  }

  onPeer(handler: PeerHandler): void {
    this.#network.onPeer({
      connected: (node, generation) => {
        if (this.#apart.has(node)) this.#network.disconnect(node)
        else handler.connected(node, generation)
      },
      disconnected: (node) => handler.disconnected(node),
      isAlive: (node) => handler.isAlive?.(node) ?? false,
      frame: (from, frame) => {
        if (!this.#apart.has(from)) handler.frame(from, frame)
      },
    })
  }

  dial(addresses: readonly string[]): void {
    this.#network.dial(addresses)
  }

  send(to: NodeId, frame: Uint8Array): boolean {
    return !this.#apart.has(to) && this.#network.send(to, frame)
  }

  disconnect(node: NodeId): void {
    this.#network.disconnect(node)
  }

  close(): void {
    this.#end?.cancel()
    this.#network.close()
  }
}
