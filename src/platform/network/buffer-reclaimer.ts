/** Frees the memory of array buffers that nothing refers to any more, earlier than V8 does by itself. */

import { setImmediate } from 'node:timers'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { MessageChannel, type MessagePort } from 'node:worker_threads'

const MEBIBYTE = 2 ** 20
/**
 * After how many bytes of large frames to collect the young generation of objects. V8 itself waits for 32 MiB of
 * buffers.
 */
const YOUNG_BYTES = MEBIBYTE
/** How much memory old buffers may take, which V8 collects only when its heap has doubled. */
const OLD_BYTES = 6 * MEBIBYTE

/** How many bytes of large frames count after a piece of a payload. That is more than a leader sends ahead. */
const EXPECTED_BYTES = 4 * MEBIBYTE

type Collection = 'young' | 'everything'

/**
 * Frees the buffers that large payloads leave behind. A collection of the young generation takes up to 1 ms. A full one
 * takes 10 to 40 ms and happens a few times in the life of a process. It changes V8 flags for a moment, so use it only
 * in a process that runs nothing but a node.
 */
export class BufferReclaimer {
  readonly #collect: (what: Collection) => void
  readonly #nowhere: MessagePort = new MessageChannel().port1
  /** The size of the large frames since the last collection. */
  #bytes = 0
  /** How many more bytes of large frames are likely to belong to a large payload. */
  #expected = 0
  /** The least memory that buffers used since the last full collection. */
  #settled = Number.POSITIVE_INFINITY

  constructor(collect: (what: Collection) => void = collection()) {
    this.#collect = collect
    this.#nowhere.close()
  }

  /**
   * Notes that a piece of a large payload was stored or read. Only frames that follow soon count: a busy node has large
   * frames of small commands all the time, and collections would slow it down.
   */
  expectPieces(): void {
    this.#expected = EXPECTED_BYTES
  }

  /**
   * Counts a large frame that was received or sent. Its buffers are garbage now, or at the end of this turn of the
   * event loop.
   */
  passed(bytes: number): void {
    if (this.#expected <= 0) return
    this.#expected -= bytes
    const isDue = this.#bytes >= YOUNG_BYTES
    this.#bytes += bytes
    if (!isDue && this.#bytes >= YOUNG_BYTES) setImmediate(() => this.#look())
  }

  /** Frees a buffer at once. Nothing may refer to it, or to a view of it. */
  giveBack(buffer: ArrayBuffer): void {
    // Transfer the buffer with a message that has no receiver, so that it is freed with the message.
    this.#nowhere.postMessage(undefined, [buffer])
  }

  #look(): void {
    this.#bytes = 0
    const taken = getHeapStatistics().external_memory
    this.#settled = Math.min(this.#settled, taken)
    const isOld = taken > this.#settled + OLD_BYTES
    this.#collect(isOld ? 'everything' : 'young')
    if (isOld) this.#settled = Number.POSITIVE_INFINITY
  }
}

function collection(): (what: Collection) => void {
  setFlagsFromString('--expose-gc')
  const collect: unknown = runInNewContext('globalThis.gc')
  setFlagsFromString('--no-expose-gc')
  if (typeof collect !== 'function') return () => {}
  return (what) => (what === 'young' ? collect({ type: 'minor' }) : collect())
}
