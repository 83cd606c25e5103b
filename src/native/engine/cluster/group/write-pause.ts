/**
 * Keeps new entries out of the log of a group for a moment, so that a backup can copy all shards in the state of one
 * moment.
 */

import type { Millis, TimePorts, Timer } from '../../../../base/time.ts'

/** How long a shard pauses its writes at most. A backup that needs more begins again. */
export const WRITE_PAUSE_MS: Millis = 1000
/** How many bytes of entries may wait. Beyond that, the log goes on at once. */
const WAITING_BYTES = 32 * 1024 * 1024

/** An entry that was not proposed yet. */
interface Waiting {
  readonly id: number
  readonly payload: Uint8Array
}

export interface WritePausePorts extends TimePorts {
  /** Called when waiting entries can be proposed. */
  touch(): void
}

export class WritePause {
  readonly #ports: WritePausePorts
  /** The paused shards, each with the timer that ends its pause. */
  readonly #shards = new Map<number, Timer>()
  #entries: Waiting[] = []
  #bytes = 0

  constructor(ports: WritePausePorts) {
    this.#ports = ports
  }

  has(shard: number): boolean {
    return this.#shards.has(shard)
  }

  begin(shard: number): void {
    const { clock, scheduler } = this.#ports
    this.#shards.get(shard)?.cancel()
    this.#shards.set(
      shard,
      scheduler.at(clock.now() + WRITE_PAUSE_MS, () => this.end(shard)),
    )
  }

  end(shard: number): void {
    this.#shards.get(shard)?.cancel()
    this.#shards.delete(shard)
    this.#ports.touch()
  }

  /** Ends the pause of all shards of the group. */
  abandon(): void {
    for (const shard of this.#shards.keys()) this.end(shard)
  }

  /** Keeps an entry for later. Returns false if the entry can be proposed now. */
  keeps(id: number, payload: Uint8Array): boolean {
    if (this.#shards.size === 0 && this.#entries.length === 0) return false
    this.#entries.push({ id, payload })
    this.#bytes += payload.length
    if (this.#bytes > WAITING_BYTES) this.abandon()
    return true
  }

  /** Whether entries have waited and must be proposed now. */
  get hasReleased(): boolean {
    return this.#entries.length > 0 && this.#shards.size === 0
  }

  /** Returns the entries that have waited, in their order. */
  takeReleased(): readonly Waiting[] {
    const released = this.#entries
    this.#entries = []
    this.#bytes = 0
    return released
  }
}
