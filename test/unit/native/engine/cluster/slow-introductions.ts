/** Delays the introductions of nodes, so that one node trusts another one earlier than the reverse. */

import type { Millis } from '../../../../../src/base/time.ts'
import type { Network } from '../../../../../src/native/engine/host/port.ts'
import { FRAME } from '../../../../../src/native/format/wire/request.ts'
import type { TestCluster } from './cluster.ts'

export class SlowIntroductions {
  #delays: { readonly cluster: TestCluster; of(node: string): Millis } | undefined

  /** From now on, each introduction of a node leaves after the delay that the function returns. */
  begin(cluster: TestCluster, of: (node: string) => Millis): void {
    this.#delays = { cluster, of }
  }

  /** The option `network` of a `TestCluster`. */
  readonly network = (node: string, simulated: Network): Network => {
    /** Stands for the present connection to each peer: a delayed frame must not leave on a later one. */
    const connections = new Map<string, object>()
    return {
      onPeer: (handler) =>
        simulated.onPeer({
          ...handler,
          disconnected: (peer) => {
            connections.set(peer, {})
            handler.disconnected(peer)
          },
        }),
      dial: (addresses) => simulated.dial(addresses),
      disconnect: (peer) => simulated.disconnect(peer),
      close: () => simulated.close(),
      send: (to, frame) => {
        const delayMs = frame[0] === FRAME.introduction ? (this.#delays?.of(node) ?? 0) : 0
        if (this.#delays === undefined || delayMs === 0) return simulated.send(to, frame)
        const [connection, { queue }] = [connections.get(to), this.#delays.cluster]
        queue.at(queue.now() + delayMs, () => {
          if (connection === connections.get(to)) simulated.send(to, frame)
        })
        return true
      },
    }
  }
}
