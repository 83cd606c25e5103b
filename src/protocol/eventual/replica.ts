/**
 * A replica of all eventually consistent maps. It accepts writes without asking the others, and merges their changes in
 * any order. Two replicas that have seen the same changes have the same state.
 */

import type { Millis, WallMillis } from '../../base/time.ts'
import type { Dot } from '../causality/dot.ts'
import { HybridClock, type Stamp } from '../causality/hybrid-clock.ts'
import { VersionVector } from '../causality/version-vector.ts'
import { Aging } from './aging.ts'
import type { Change } from './change.ts'
import { Draft, type Present } from './draft.ts'
import { Entries, type Entry, newestOf } from './entries.ts'
import { type EventualItem, joinCounts, joinItems } from './item.ts'
import type { Write } from './step.ts'
import { checkType } from './type-check.ts'

/**
 * Stores the state of a replica. The replica passes on each change immediately, and the journal must keep their order.
 */
export interface Journal {
  /**
   * Stores an item, or a new version of it. Returns the item for the replica to keep, whose value can be a view of the
   * stored bytes, so that it is in memory only once.
   */
  put(map: string, key: string, item: EventualItem): EventualItem
  remove(dot: Dot): void
  /**
   * Notes that changes of this life (one run of a replica) were seen. Store this after the changes, so that it never
   * covers an item that is not stored yet.
   */
  seen(life: number): void
}

export interface Time {
  readonly now: Millis
  readonly wallTime: WallMillis
}

/** The result of a write. */
export interface Written {
  /** The last change of the write. A replica that has seen it has the whole write. */
  readonly dot: Dot
  readonly stamp: Stamp
  /** Whether the write has replaced or removed something. */
  readonly hasFound: boolean
  /** The change, as other replicas need it. */
  readonly change: Change
}

/**
 * How many numbers a replica leaves out when it continues a life, so that no change gets the number of an earlier one that
 * nobody has any more. It is a prime, because hashes use the last 32 bits of a number.
 */
const LEFT_OUT = 1_000_000_007

const NO_ENTRY: Present = { items: [], bytes: 0 }

export class Replica {
  #life: number
  readonly entries: Entries = new Entries()
  readonly seen: VersionVector = new VersionVector()
  readonly aging: Aging = new Aging()
  readonly #journal: Journal
  readonly #clock = new HybridClock()
  #number = 0

  /** @param life a random number that no replica has used before */
  constructor(life: number, journal: Journal) {
    this.#life = life
    this.#journal = journal
  }

  /** The life to which new changes of this replica belong. */
  get life(): number {
    return this.#life
  }

  get number(): number {
    return this.#number
  }

  /**
   * Adds an item that the journal has stored. At a start, restore `seen` first, then each item with this function, then
   * call `restored`.
   */
  restore(map: string, key: string, item: EventualItem): void {
    this.entries.put(map, key, item)
    this.seen.add(item)
  }

  restored(now: Millis): void {
    for (const map of this.entries.maps) {
      for (const entry of this.entries.from(map, '')) this.aging.changed(entry, now)
    }
  }

  /**
   * Continues an earlier life of this replica. So counters get no further part, and the version vector no further entry.
   * That is safe once this replica has all changes of that life that any replica has. Returns the last of them.
   */
  resume(life: number): number {
    const last = this.seen.lastOf(life)
    this.#life = life
    this.#number = last + LEFT_OUT
    this.caughtUp(life, last + 1, this.#number)
    return last
  }

  /** Executes a write of a program. Throws, and changes nothing, if a limit forbids it. */
  write(write: Write, { now, wallTime }: Time): Written {
    const { map, key, context, steps, shown } = write
    const before = this.entries.get(map, key) ?? NO_ENTRY
    const stamp = this.#clock.next(wallTime, shown, newestOf(before.items)?.stamp)
    let number = this.#number
    const next = (): number => ++number
    checkType(write, before.items)
    const draft = new Draft(before, steps, { life: this.life, stamp, next })
    draft.settle(context)
    for (const step of steps) draft.execute(step)
    draft.check(key)
    // A write that only removes items has a number too, so that others can wait for it.
    if (number === this.#number) number++
    const change = { map, key, added: [...draft.added], removed: draft.removed }
    this.#store(change, now)
    this.caughtUp(this.life, this.#number + 1, number)
    this.#number = number
    for (const dot of draft.removed) this.#see(dot)
    return { dot: { life: this.life, number }, stamp, hasFound: draft.hasFound, change }
  }

  /**
   * Adds a key with all its items from a backup. Changes nothing if the key exists. The items become changes of this
   * replica, and keep their times.
   */
  load(map: string, key: string, items: readonly EventualItem[], now: Millis): Written {
    const isNew = this.entries.get(map, key) === undefined
    let number = this.#number
    const added = (isNew ? joinCounts(items) : []).map((item) => {
      const dot = { life: this.life, number: ++number }
      return item.count === undefined
        ? { ...item, ...dot }
        : { ...item, ...dot, count: { ...item.count, latest: number } }
    })
    const change = { map, key, added, removed: [] }
    this.#store(change, now)
    this.caughtUp(this.life, this.#number + 1, number)
    this.#number = number
    return { dot: { life: this.life, number }, stamp: 0, hasFound: !isNew, change }
  }

  apply({ map, key, added, removed }: Change, now: Millis): void {
    const news: EventualItem[] = []
    for (const item of added) {
      const present = this.entries.item(item)
      if (present === undefined) {
        if (!this.seen.has(item)) news.push(item)
      } else {
        const joined = joinItems(present, item)
        if (joined !== present) news.push(joined)
      }
    }
    this.#store({ map, key, added: news, removed }, now)
    for (const dot of [...news, ...removed]) this.#see(dot)
  }

  /** Notes that this replica has all changes of a life (one run of a replica) from one number to another. */
  caughtUp(life: number, from: number, to: number): void {
    this.seen.addRange(life, from, to)
    this.#journal.seen(life)
  }

  /** Notes that this replica has all changes that another replica had seen. */
  absorb(seen: VersionVector): void {
    this.seen.merge(seen)
    for (const life of seen.lives) this.#journal.seen(life)
  }

  /** Forgets old deletions and lost values; see {@link Aging}. */
  review(now: Millis, confirmedAt: Millis): void {
    for (const { map, key, dots } of this.aging.review(now, confirmedAt)) {
      this.#store({ map, key, added: [], removed: dots }, now)
    }
  }

  #see(dot: Dot): void {
    if (this.seen.has(dot)) return
    this.seen.add(dot)
    this.#journal.seen(dot.life)
  }

  /**
   * Applies a change to the entries. Adds items before it removes others, so that a key never disappears for a moment.
   */
  #store({ map, key, added, removed }: Change, now: Millis): void {
    let entry: Entry | undefined
    for (const item of added) {
      entry = this.entries.put(map, key, this.#journal.put(map, key, item))
    }
    for (const dot of removed) {
      const changed = this.entries.remove(dot)
      if (changed === undefined) continue
      entry = changed
      this.#journal.remove(dot)
    }
    if (entry !== undefined) this.aging.changed(entry, now)
  }
}
