/** Measures the traffic with each peer, and how long a frame takes there and back. */

import { ByteReader } from '../../base/binary/bytes.ts'
import type { NodeId } from '../../base/identity.ts'
import type { Clock } from '../../base/time.ts'
import type { Network, PeerHandler } from '../../native/engine/host/port.ts'
import { FRAME } from '../../native/format/wire/request.ts'
import type { Family, Meters } from '../../telemetry/metric/meters.ts'
import { countCopy } from './buffer-reclaimer.ts'

/** The answer to a question for a peer's time begins with its type and the time of the question. */
const ASKED_BYTES = 9

export class MeteredNetwork implements Network {
  readonly #network: Network
  readonly #meters: Meters
  readonly #clock: Clock
  readonly #sentBytes: Family
  readonly #sentFrames: Family
  readonly #receivedBytes: Family
  readonly #receivedFrames: Family
  readonly #roundTrip: Family

  constructor(network: Network, meters: Meters, clock: Clock) {
    this.#network = network
    this.#meters = meters
    this.#clock = clock
    this.#sentBytes = meters.family('troupe_network_bytes_total', { direction: 'sent' })
    this.#sentFrames = meters.family('troupe_network_frames_total', { direction: 'sent' })
    this.#receivedBytes = meters.family('troupe_network_bytes_total', { direction: 'received' })
    this.#receivedFrames = meters.family('troupe_network_frames_total', { direction: 'received' })
    this.#roundTrip = meters.family('troupe_network_round_trip_seconds')
  }

  onPeer(handler: PeerHandler): void {
    this.#network.onPeer({
      connected: (node, generation) => handler.connected(node, generation),
      disconnected: (node) => {
        this.#meters.end(({ metric }, name) => name === node && metric.startsWith('troupe_network_'))
        handler.disconnected(node)
      },
      isAlive: (node) => handler.isAlive?.(node) ?? false,
      frame: (from, frame) => {
        this.#receivedBytes.of(from).add(frame.length)
        this.#receivedFrames.of(from).add()
        if (frame[0] === FRAME.part) countCopy(frame.length)
        if (frame[0] === FRAME.clockReply && frame.length >= ASKED_BYTES) this.#measure(from, frame)
        handler.frame(from, frame)
      },
    })
  }

  dial(addresses: readonly string[]): void {
    this.#network.dial(addresses)
  }

  send(to: NodeId, frame: Uint8Array): boolean {
    const isTaken = this.#network.send(to, frame)
    if (isTaken) {
      this.#sentBytes.of(to).add(frame.length)
      this.#sentFrames.of(to).add()
      if (frame[0] === FRAME.part) countCopy(frame.length)
    }
    return isTaken
  }

  disconnect(node: NodeId): void {
    this.#network.disconnect(node)
  }

  close(): void {
    this.#network.close()
  }

  #measure(from: NodeId, reply: Uint8Array): void {
    this.#roundTrip.of(from).set((this.#clock.now() - new ByteReader(reply, 1).f64()) / 1000)
  }
}
