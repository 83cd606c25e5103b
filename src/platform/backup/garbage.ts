/**
 * Frees the buffers that a backup or a restoration leaves behind. V8 lets 32 to 64 MiB of them gather in each thread, which
 * is more than a small node keeps free. One thread cannot reuse the memory that another has freed.
 */

import type { BackupSettings } from '../../api/runtime/backup-option.ts'
import { BufferReclaimer } from '../network/buffer-reclaimer.ts'
import { collector } from '../system/garbage.ts'
import { PortChannel, type PortEnd } from '../thread/port-channel.ts'

/** A node with this much memory has room for old garbage, so it spares itself the full collections. */
const ROOMY_BYTES = 2 ** 30

export type Count = (bytes: number) => void

/** Returns a function that counts the bytes of a transfer, and collects garbage after each MiB. */
export function counter(memoryBytes: number = ROOMY_BYTES): Count {
  const reclaimer = new BufferReclaimer((what) => collector()(memoryBytes >= ROOMY_BYTES ? 'young' : what))
  return (bytes) => {
    reclaimer.expectPieces()
    reclaimer.passed(bytes)
  }
}

/** Passes chunks on, in the thread of the backups. */
export async function* collecting(chunks: AsyncIterable<Uint8Array>, count: Count): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    count(chunk.length)
    yield chunk
  }
}

/** The engine's end of the channel to the thread of the backups. */
export class CollectingChannel extends PortChannel {
  readonly #count: Count

  constructor(end: PortEnd, { memoryBytes }: BackupSettings) {
    super(end)
    this.#count = counter(memoryBytes)
  }

  override send(frame: Uint8Array): boolean {
    this.#count(frame.length)
    return super.send(frame)
  }

  override onFrame(handler: (frame: Uint8Array) => void): void {
    super.onFrame((frame) => {
      this.#count(frame.length)
      handler(frame)
    })
  }
}
