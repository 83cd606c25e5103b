/** Measures the traffic with each peer, and how long a frame takes there and back. */

import type { NodeId } from '../../base/identity.ts'
import type { Clock } from '../../base/time.ts'
import type { Network, PeerHandler } from '../../native/engine/host/port.ts'
import { FRAME } from '../../native/format/wire/request.ts'
import type { Family, Meters } from '../../telemetry/metric/meters.ts'

/**
 * The size of an echo frame: `[FRAME.echo u8, is the reply u8, time f64]`; versions that do not know the frame ignore
 * it.
 */
const ECHO_BYTES = 10

export class MeteredNetwork implements Network {
  readonly #network: Network
  readonly #meters: Meters
  readonly #clock: Clock
  readonly #peers = new Set<NodeId>()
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

  /** Measures the round-trip time to each peer. */
  probe(): void {
    for (const peer of this.#peers) this.#network.send(peer, echo(false, this.#clock.now()))
  }

  onPeer(handler: PeerHandler): void {
    this.#network.onPeer({
      connected: (node, generation) => {
        this.#peers.add(node)
        handler.connected(node, generation)
      },
      disconnected: (node) => {
        this.#peers.delete(node)
        this.#meters.end(({ metric }, name) => name === node && metric.startsWith('troupe_network_'))
        handler.disconnected(node)
      },
      isAlive: (node) => handler.isAlive?.(node) ?? false,
      frame: (from, frame) => {
        this.#receivedBytes.of(from).add(frame.length)
        this.#receivedFrames.of(from).add()
        if (frame[0] === FRAME.echo && frame.length === ECHO_BYTES) this.#answer(from, frame)
        else handler.frame(from, frame)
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
    }
    return isTaken
  }

  disconnect(node: NodeId): void {
    this.#network.disconnect(node)
  }

  close(): void {
    this.#network.close()
  }

  #answer(from: NodeId, frame: Uint8Array): void {
    const sentAt = new DataView(frame.buffer, frame.byteOffset).getFloat64(2)
    if (frame[1] === 0) this.#network.send(from, echo(true, sentAt))
    else this.#roundTrip.of(from).set((this.#clock.now() - sentAt) / 1000)
  }
}

function echo(isReply: boolean, sentAt: number): Uint8Array {
  const view = new DataView(new ArrayBuffer(ECHO_BYTES))
  view.setUint8(0, FRAME.echo)
  view.setUint8(1, isReply ? 1 : 0)
  view.setFloat64(2, sentAt)
  return new Uint8Array(view.buffer)
}
