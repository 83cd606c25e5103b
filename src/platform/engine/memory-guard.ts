/**
 * Watches the memory of this process, so that a node can move data to its disk or refuse writes before the system kills
 * it.
 */

import { totalmem } from 'node:os'
import { performance } from 'node:perf_hooks'
import process from 'node:process'
import { clearTimeout, setTimeout } from 'node:timers'
import { type Millis, untilBeat } from '../../base/time.ts'
import { MemoryBudget, scaleOf } from '../../native/engine/cluster/node/shared/memory-budget.ts'
import { garbageCollector } from '../system/garbage.ts'

/** The shortest and the longest time between two measurements. Each takes up to half a millisecond. */
const SHORTEST_PAUSE_MS: Millis = 50
const LONGEST_PAUSE_MS: Millis = 1000
/** The fastest growth of memory that is expected, 1 GB a second. It decides when to measure next. */
const MOST_GROWTH_PER_MS = 1_000_000
/** How often to collect garbage while memory is full: freed buffers do not make V8 collect by itself. */
const COLLECT_MS: Millis = 5000
/** How long writes wait for room. That allows two collections. If the memory is still full then, writes fail. */
const ROOM_MS: Millis = 2000
/** An excess that ends sooner was garbage of V8's young generation. A full collection would stop the node for nothing. */
const LASTING_MS: Millis = 1000
/**
 * How many bytes leave for the disk after a measurement, or half of the excess if that is more. That takes a few
 * milliseconds. Full memory is emptied at once.
 */
const PORTION_BYTES: number = 4 * 1024 * 1024
/** The part of the limit that must have left the memory before garbage is collected earlier. */
const WORTHWHILE = 1 / 32
/** The part of the limit by which the memory must grow before keys leave, but at most a portion. */
const GROWTH = 1 / 64
/** The part of the resident memory that expired values must have left before garbage is collected for them. */
const WORTH_RETURNING = 1 / 16
/** A larger process maps no further pages for values that expire. Linux allows it 65,530 mappings. */
const MOST_MAPPED_BYTES: number = 2 * 1024 ** 3

/** The lowest of the given limit, the limit of the container, and the machine's memory. */
export function memoryLimit(limitBytes: number = Number.POSITIVE_INFINITY): number {
  return Math.min(limitBytes, process.constrainedMemory() || Number.POSITIVE_INFINITY, totalmem())
}

/** See `scaleOf`. */
export function cacheScale(memoryMb: number | undefined): number {
  return scaleOf(memoryLimit(memoryMb && memoryMb * 2 ** 20))
}

export class MemoryGuard {
  readonly budget: MemoryBudget
  /** Asks the application's thread to collect its garbage, which counts as used memory too. */
  collectElsewhere: () => void = () => {}
  readonly #collector: typeof garbageCollector
  /** After a search that found hardly anything to move: when to search again, unless the excess grows before. */
  #restsUntil = 0
  /** The lowest excess since the last search. */
  #leastExcess = 0
  /** The lowest `keyExcess` since the last collection, and when it was last hardly higher. */
  readonly #calm = { keyExcess: 0, at: performance.now() }
  /** How many bytes have left for the disk since garbage was last collected, without those of reusable buffers. */
  #garbage = 0
  #timer: NodeJS.Timeout | undefined
  #collectedAt = Number.NEGATIVE_INFINITY
  /** Whether garbage was collected after the last search. */
  #isCollected = false
  /** Until when writes wait, if the memory stays full. */
  #waitsUntil = 0
  /** Whether the memory was still full after the last measurement. */
  #wasFull = false
  /** `SpareSlabs.returnableBytes` at the last measurement and the last collection, and how many collections are due. */
  readonly #returnable = { measured: 0, collected: 0, due: 0 }

  /**
   * Watches the memory.
   *
   * @param limitBytes default: the memory limit of the container, or else the machine's memory
   */
  constructor(limitBytes?: number, collector: typeof garbageCollector = garbageCollector) {
    this.#collector = collector
    this.budget = new MemoryBudget(memoryLimit(limitBytes))
    this.budget.mayFindRoom = true
    this.#lookIn(SHORTEST_PAUSE_MS)
  }

  close(): void {
    clearTimeout(this.#timer)
  }

  #lookIn(ms: Millis): void {
    this.#timer = setTimeout(() => this.#look(), ms).unref()
  }

  #look(): void {
    const far = this.#measure()
    const hasGrown = this.#hasGrown()
    this.#evict()
    if (this.budget.lacksRoom) this.#makeRoom()
    else {
      this.#wasFull = false
      this.budget.mayFindRoom = true
      // The heap of a larger application could take too long for a collection that may not be needed.
      if (hasGrown && this.#collect() && scaleOf(this.budget.limitBytes) < 1) this.collectElsewhere()
    }
    this.#lookIn(
      Math.min(untilBeat(Date.now(), LONGEST_PAUSE_MS), Math.max(SHORTEST_PAUSE_MS, far / MOST_GROWTH_PER_MS)),
    )
  }

  /** Collects garbage, and ends the waiting of writes if that has not helped. */
  #makeRoom(): void {
    if (this.#wasFull) this.budget.mayFindRoom = performance.now() < this.#waitsUntil
    if (this.#collect(this.budget.isFull ? COLLECT_MS : ROOM_MS / 2)) this.collectElsewhere()
    if (!this.#wasFull) this.#waitsUntil = performance.now() + ROOM_MS
    this.#wasFull = true
  }

  /** Measures the memory, and returns how far it is from half the limit. */
  #measure(): number {
    const resident = process.memoryUsage.rss()
    const far = this.budget.limitBytes / 2 - resident
    // Measure the size of the buffers only near the limit, because this takes long.
    if (far < 0) {
      const { arrayBuffers, heapTotal } = process.memoryUsage()
      this.budget.look({ resident, buffers: arrayBuffers, heap: heapTotal })
    } else this.budget.glance(resident)
    this.budget.spare.isRoomy = far > 0 && resident < MOST_MAPPED_BYTES
    this.#returnMemory(resident)
    return far
  }

  /**
   * Collects garbage once many keys have expired. V8 does not count their memory, so an idle node would keep it. The second
   * collection finds a calm heap, which V8 then shrinks.
   */
  #returnMemory(resident: number): void {
    const { returnableBytes } = this.budget.spare
    const returnable = this.#returnable
    const isCalm = returnableBytes === returnable.measured
    returnable.measured = returnableBytes
    if (returnableBytes - returnable.collected >= resident * WORTH_RETURNING) returnable.due = 2
    if (isCalm && returnable.due > 0) this.#collect()
  }

  /** Whether the memory has grown so much since the last collection that keys may have to leave. */
  #hasGrown(): boolean {
    const { keyExcess, limitBytes, evict } = this.budget
    const calm = this.#calm
    calm.keyExcess = this.#isCollected ? keyExcess : Math.min(calm.keyExcess, keyExcess)
    const isCalm = keyExcess < calm.keyExcess + Math.min(PORTION_BYTES, limitBytes * GROWTH)
    if (isCalm || evict === undefined) calm.at = performance.now()
    return performance.now() - calm.at >= LASTING_MS
  }

  /**
   * Moves data to the disk, if the node has one. Writers wait meanwhile, so they cannot fill the memory faster than the
   * disk takes it.
   */
  #evict(): void {
    const { excess, keyExcess, lacksRoom: isFull, evict, spare } = this.budget
    this.#leastExcess = Math.min(this.#leastExcess, excess)
    const isCollected = this.#isCollected && keyExcess > 0
    this.#isCollected = false
    const rests = performance.now() < this.#restsUntil && excess < this.#leastExcess + PORTION_BYTES
    const hasFilled = isFull && !this.#wasFull
    if (excess === 0 || evict === undefined || (rests && !isCollected && !hasFilled)) return
    const wanted = isFull ? excess : Math.min(excess, Math.max(PORTION_BYTES, excess / 2))
    const before = spare.size
    // A write of a key that has left the memory reads the disk. So collect garbage first, unless the memory is full.
    const moved = evict(wanted, isCollected || isFull ? Math.min(wanted, keyExcess) : 0)
    this.#restsUntil = moved < wanted / 2 ? performance.now() + COLLECT_MS : 0
    this.#leastExcess = excess - moved
    // The memory of these keys is garbage now. It counts as growth, so a further collection frees it.
    if (isCollected) this.#calm.keyExcess = Math.max(0, keyExcess - moved)
    this.#garbage += moved - (spare.size - before)
    if (this.#garbage >= this.budget.limitBytes * WORTHWHILE) this.#collect(0)
    this.budget.evicted(moved)
  }

  #collect(pause: Millis = COLLECT_MS): boolean {
    if (performance.now() - this.#collectedAt < pause) return false
    this.#collectedAt = performance.now()
    this.#isCollected = true
    this.#garbage = 0
    this.#returnable.collected = this.budget.spare.returnableBytes
    this.#returnable.due = Math.max(0, this.#returnable.due - 1)
    if (this.budget.keyExcess > 0) this.budget.spare.trim()
    this.#collector()('everything')
    return true
  }
}
