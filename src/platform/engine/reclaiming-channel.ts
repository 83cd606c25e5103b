/** Frees the buffers of a small node's answers. V8 would let up to 64 MiB of them gather in each thread, as in a scan. */

import { BufferReclaimer } from '../network/buffer-reclaimer.ts'
import { PortChannel, type PortEnd } from '../thread/port-channel.ts'

/** Either end of the channel between the application and its engine. Requests do not count, so writes keep their speed. */
export class ReclaimingChannel extends PortChannel {
  readonly #reclaimer = new BufferReclaimer()
  readonly #isEngine: boolean

  constructor(end: PortEnd) {
    super(end)
    this.#isEngine = end.end === 1
  }

  override send(frame: Uint8Array): boolean {
    if (this.#isEngine) this.#count(frame)
    return super.send(frame)
  }

  override onFrame(handler: (frame: Uint8Array) => void): void {
    super.onFrame((frame) => {
      if (!this.#isEngine) this.#count(frame)
      handler(frame)
    })
  }

  #count({ length }: Uint8Array): void {
    this.#reclaimer.expectPieces()
    this.#reclaimer.passed(length)
  }
}
