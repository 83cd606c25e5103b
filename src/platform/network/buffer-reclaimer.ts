/** Frees the memory of array buffers that nothing refers to any more, earlier than V8 does by itself. */

import { setImmediate } from 'node:timers'
import { getHeapStatistics } from 'node:v8'
import { MessageChannel, type MessagePort } from 'node:worker_threads'
import { type Collection, collector, garbageCollector } from '../system/garbage.ts'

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

/**
 * After how many received bytes to collect the young generation. A follower makes so few objects that V8 would not do it
 * in time, and would free the buffers of its sockets by full collections instead.
 */
const RECEIVED_BYTES = 4 * MEBIBYTE

/** After how many bytes of copies to collect the young generation. Each byte leaves about three in buffers. */
const COPIED_BYTES = 2 * MEBIBYTE
let copiedBytes = 0

/**
 * Counts a part of a copy that this thread has sent or received. Without young collections, V8 would start a full one
 * after each 5 MB of a copy, and those take a third of the processor time.
 */
export function countCopy(bytes: number): void {
  copiedBytes += bytes
  if (copiedBytes < COPIED_BYTES) return
  copiedBytes = 0
  collector()('young')
}

/**
 * Frees the buffers that sockets and large payloads leave behind. A collection of the young generation takes about
 * 1 ms. A full one takes 10 to 40 ms and happens a few times in the life of a process. It changes V8 flags for a moment,
 * so use it only in a process that runs nothing but a node, or has little memory.
 */
export class BufferReclaimer {
  readonly #collect: (what: Collection) => void
  readonly #nowhere: MessagePort = new MessageChannel().port1
  /** The size of the large frames since the last collection. */
  #bytes = 0
  /** The size of the received chunks since the last collection. */
  #received = 0
  /** How many more bytes of large frames are likely to belong to a large payload. */
  #expected = 0
  /** The least memory that buffers used since the last full collection. */
  #settled = Number.POSITIVE_INFINITY

  constructor(collect: (what: Collection) => void = garbageCollector()) {
    this.#collect = collect
    this.#nowhere.close()
  }

  /**
   * Notes that a piece of a large payload was stored or read. Only frames that follow soon count: a busy node has large
   * frames of small commands all the time, and so many collections would slow it down.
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

  /** Counts a chunk that a socket has read into a buffer of its own. */
  received(bytes: number): void {
    this.#received += bytes
    if (this.#received < RECEIVED_BYTES) return
    this.#received = 0
    setImmediate(this.#collect, 'young')
  }

  /**
   * Frees a buffer at once, if pieces of a large payload are passing. Nothing may refer to it, or to a view of it.
   *
   * Small messages are not worth it: after the first such buffer, V8 discards all optimized code that uses typed arrays, and
   * the new code checks each access.
   */
  giveBack(buffer: ArrayBuffer): void {
    if (this.#expected <= 0) return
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
