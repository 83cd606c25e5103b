/**
 * Frees the buffers that a backup or a restoration leaves behind. V8 lets 32 to 64 MiB of them gather in each thread, which
 * is more than a small node keeps free. One thread cannot reuse the memory that another has freed.
 */

import { lazy } from '../../base/lazy.ts'
import { BufferReclaimer } from '../network/buffer-reclaimer.ts'
import { garbageCollector } from '../system/garbage.ts'
import { PortChannel } from '../thread/port-channel.ts'

/** A small backup needs no collection, and so leaves the flags of V8 alone. */
const collector = lazy(garbageCollector)
const reclaimer = lazy(() => new BufferReclaimer((what) => collector()(what)))

/** Passes chunks on, in the thread of the backups. */
export async function* collecting(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    reclaimer().expectPieces()
    reclaimer().passed(chunk.length)
    yield chunk
  }
}

/** The engine's end of the channel. It starts no full collection, which would delay the node. */
export class CollectingChannel extends PortChannel {
  override send(frame: Uint8Array): boolean {
    // The engine has copied these bytes about four times.
    reclaimer().received(4 * frame.length)
    return super.send(frame)
  }

  override onFrame(handler: (frame: Uint8Array) => void): void {
    super.onFrame((frame) => {
      reclaimer().received(4 * frame.length)
      handler(frame)
    })
  }
}
