/** A buffer that is filled with payloads, one after the other, and reused when none of them is needed any more. */

import { assert } from '../../../../base/assert.ts'

export class PayloadSlab {
  readonly #bytes: Uint8Array
  #used = 0
  #payloads = 0

  constructor(size: number) {
    // This is ordinary memory and no `longLivedBuffer`: slabs are few and reused, and copying to ordinary memory is
    // several times as fast.
    this.#bytes = new Uint8Array(size)
  }

  get size(): number {
    return this.#bytes.length
  }

  get room(): number {
    return this.#bytes.length - this.#used
  }

  /** Whether no payload of this slab is needed any more. */
  get isEmpty(): boolean {
    return this.#payloads === 0
  }

  /** Copies a payload, for which there must be room, and returns its offset. */
  put(payload: Uint8Array): number {
    const start = this.#used
    this.#bytes.set(payload, start)
    this.#used += payload.length
    this.#payloads++
    return start
  }

  /** Returns a view of a payload, valid until the payload is dropped. */
  view(start: number, length: number): Uint8Array {
    return this.#bytes.subarray(start, start + length)
  }

  /** Marks one payload as no longer needed. */
  drop(): void {
    assert(this.#payloads > 0, 'a slab drops only payloads that it has')
    this.#payloads--
  }

  /** Frees the whole slab for new payloads. */
  clear(): void {
    assert(this.isEmpty, 'a slab is reused only when it has no payloads')
    this.#used = 0
  }
}
