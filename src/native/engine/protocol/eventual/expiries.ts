/**
 * Keeps the keys with deadlines in the order of their times. Each deadline has two events. When it passes on this
 * replica's clock, watches learn of it. Its items are removed later, once all replicas have it and it has passed there.
 * Until then one of them may extend it or add to a counter, and a removal would win over that.
 */

import { type Stamp, stampAt } from '../../../../base/causality/hybrid-clock.ts'
import { Heap, type HeapEntry } from '../../../../base/collection/heap.ts'
import type { Clock } from '../../../../base/time.ts'
import { isDeadline } from '../../../../contract/model/eventual/item.ts'
import type { Aged } from './aging.ts'
import { divide, NEVER } from './deadline.ts'
import type { Entry } from './entries.ts'

export type WallClock = Pick<Clock, 'wallTime'>

interface Places {
  /** The time of the value that watches know. */
  shownAt: Stamp
  passing: HeapEntry<Entry> | undefined
  removal: HeapEntry<Entry> | undefined
}

export class Expiries {
  readonly #clock: WallClock
  readonly #places = new Map<Entry, Places>()
  /** The entries by their first deadline after `shownAt`. */
  readonly #passing = new Heap<Entry>()
  /** The entries with a deadline that has passed, by `shownAt`. The deadline may have arrived only then. */
  readonly #removals = new Heap<Entry>()

  constructor(clock: WallClock) {
    this.#clock = clock
  }

  get now(): Stamp {
    return stampAt(this.#clock.wallTime())
  }

  /** How many keys have deadlines. */
  get size(): number {
    return this.#places.size
  }

  /** The next deadline that passes; Infinity if there is none. */
  get nextPassing(): Stamp {
    return this.#passing.lowest
  }

  /** The time that all replicas must have passed for the next removal; Infinity if nothing has expired. */
  get nextRemoval(): Stamp {
    return this.#removals.lowest
  }

  /** The time of the value that watches know; undefined for a key without deadlines. */
  shownAt(entry: Entry): Stamp | undefined {
    return this.#places.get(entry)?.shownAt
  }

  /** Notes the present items of an entry, and that watches know its value at the time `shownAt`. */
  changed(entry: Entry, shownAt?: Stamp): void {
    const known = this.#places.get(entry)
    if (known === undefined && !entry.nonMembers.some(isDeadline)) return
    if (known?.passing !== undefined) this.#passing.remove(known.passing)
    if (known?.removal !== undefined) this.#removals.remove(known.removal)
    const times = entry.nonMembers.filter(isDeadline).map(({ stamp }) => stamp)
    if (times.length === 0) {
      this.#places.delete(entry)
      return
    }
    const now = shownAt ?? this.now
    const [first, next] = [Math.min(...times), Math.min(...times.filter((time) => time > now))]
    this.#places.set(entry, {
      shownAt: now,
      passing: next === NEVER ? undefined : this.#passing.add(entry, next),
      removal: first === next ? undefined : this.#removals.add(entry, now),
    })
  }

  /** Returns an entry with a deadline that has passed since `changed` was called for it. */
  passed(now: Stamp): Entry | undefined {
    return this.#passing.lowest <= now ? this.#passing.peek() : undefined
  }

  /** Returns the items of one entry that had expired at a time. */
  removable(time: Stamp): Aged | undefined {
    const entry = this.#removals.lowest <= time ? this.#removals.peek() : undefined
    if (entry === undefined) return undefined
    const { map, key, items } = entry
    const deadlines = items.filter((item) => isDeadline(item) && item.stamp <= time)
    return { map, key, dots: [...divide(items, time).expired, ...deadlines] }
  }
}
