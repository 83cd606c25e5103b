/**
 * A replica of all eventually consistent maps. It accepts writes without asking the others, and merges their changes in
 * any order. Two replicas that have seen the same changes have the same state.
 */

import { required } from '../../../../base/assert.ts'
import { BufferView, type ByteReader, ByteWriter } from '../../../../base/binary/bytes.ts'
import { compareDots, type Dot } from '../../../../base/causality/dot.ts'
import { HybridClock, type Stamp } from '../../../../base/causality/hybrid-clock.ts'
import { VersionVector } from '../../../../base/causality/version-vector.ts'
import type { Millis, WallMillis } from '../../../../base/time.ts'
import { type EventualItem, isDeadline, joinCounts, KIND } from '../../../../contract/model/eventual/item.ts'
import type { Write } from '../../../../contract/model/eventual/step.ts'
import { type HashSecret, KeyHash } from '../../records/key-hash.ts'
import { MOST_PREFETCHED } from '../../records/prefetch.ts'
import { Aging } from './aging.ts'
import { differenceOf } from './draft.ts'
import { type Change, Entries, type Entry, newestOf, readChange, writeChange } from './entries.ts'
import { Expiries, type WallClock } from './expiries.ts'
import { PlainChange, readPlainChanges } from './plain-change.ts'
import { PlainWrite } from './plain-write.ts'
import { timedDifferenceOf } from './timed-write.ts'
import { Watchers } from './watchers.ts'

/**
 * Stores the state of a replica. The replica passes on each change immediately, and the journal must keep their order.
 */
export interface Journal {
  /** Stores encoded changes, for `EventualReplica.replay`. The bytes are valid only during the call. */
  changed(changes: Uint8Array): void
  /** Notes that the replica has all changes of a life (one run of a replica) from one number to another. */
  seen(life: number, from: number, to: number): void
}

export const NO_JOURNAL: Journal = { changed: () => undefined, seen: () => undefined }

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
  /** The change, as other replicas need it. The bytes are valid until the replica's next call. */
  readonly change: Uint8Array
}

/**
 * How many numbers a replica leaves out when it continues a life, so that no change gets the number of an earlier one that
 * nobody has any more. It is a prime, because hashes use the last 32 bits of a number.
 */
const LEFT_OUT = 1_000_000_007

const NO_ENTRY: Omit<Entry, 'map' | 'key'> = { items: [], nonMembers: [], bytes: 0 }
const NO_SECRET: HashSecret = { low: 0, high: 0 }
const STILL: WallClock = { wallTime: () => 0 }
/** How many keys one call of `expire` reports, and how many it removes. That takes a few milliseconds. */
const MOST_EXPIRED = 200

export class EventualReplica {
  #life: number
  readonly entries: Entries
  readonly seen: VersionVector = new VersionVector()
  readonly aging: Aging = new Aging()
  readonly expiries: Expiries
  readonly watchers: Watchers = new Watchers()
  readonly #journal: Journal
  readonly #clock = new HybridClock()
  readonly #writer = new ByteWriter()
  readonly #buffer = new BufferView()
  readonly #plains: readonly PlainChange[] = Array.from({ length: MOST_PREFETCHED }, () => new PlainChange())
  #number = 0
  /** The time that `expire` was last told. */
  #passedOnOthers: Stamp = 0

  /**
   * @param life a random number that no replica has used before
   * @param secret keeps users from choosing keys that collide in the table. Default: none.
   * @param clock says when keys expire. Default: a clock that stands still.
   */
  constructor(life: number, journal: Journal, secret: HashSecret = NO_SECRET, clock: WallClock = STILL) {
    this.expiries = new Expiries(clock)
    this.entries = new Entries(new KeyHash(secret))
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
   * Continues an earlier life of this replica. So counters get no further part, and the version vector no further entry.
   * That is safe once this replica has all changes of that life that any replica has. Returns the last of them.
   */
  resume(life: number): number {
    const last = this.seen.lastOf(life)
    this.#life = life
    this.#number = last + LEFT_OUT
    // Changes that are still missing are lost, and must leave no gap.
    this.caughtUp(life, 1, this.#number)
    return last
  }

  /** Executes a write of a program. Throws, and changes nothing, if a limit forbids it. */
  write(write: Write, time: Time): Written {
    return (write instanceof PlainWrite ? this.#writePlain(write, time) : undefined) ?? this.#writeAny(write, time)
  }

  /** Executes a write of a key that is absent, or has one newest value. Returns undefined for any other or watched key. */
  #writePlain(write: PlainWrite, { wallTime }: Time): Written | undefined {
    const present = this.entries.plainItem(write.name)
    if (present?.kind !== KIND.newest || this.watchers.hasMapOf(write.name)) return undefined
    const plain = required(this.#plains[0], 'a change')
    const writer = this.#writer
    const { added } = plain
    added.life = this.#life
    added.number = ++this.#number
    added.stamp = this.#clock.next(wallTime, write.shown, present.stamp)
    plain.write(writer, write, present)
    this.entries.replace(plain)
    this.seen.add(added)
    const change = writer.lend()
    this.#journal.changed(change)
    return {
      dot: { life: this.#life, number: this.#number },
      stamp: added.stamp,
      hasFound: present.number !== 0,
      change,
    }
  }

  #writeAny(write: Write, { now, wallTime }: Time): Written {
    const { map, key } = write
    // Each key that comes lets one go, so that the removals keep up with any rate of writes.
    if (write.expiry !== undefined) this.#expire(now, 1)
    const before = this.entries.get(map, key) ?? NO_ENTRY
    const stamp = this.#clock.next(wallTime, write.shown, newestOf(before.nonMembers)?.stamp)
    let number = this.#number
    const origin = { life: this.life, stamp, next: (): number => ++number }
    const { added, removed, hasFound } =
      write.expiry === undefined && !before.nonMembers.some(isDeadline)
        ? differenceOf(write, before, origin)
        : timedDifferenceOf(write, before.items, { ...origin, now: this.expiries.now, seen: this.seen })
    // A write that only removes items has a number too, so that others can wait for it.
    if (number === this.#number) number++
    const change = this.#commit({ map, key, added, removed }, number, now)
    return { dot: { life: this.life, number }, stamp, hasFound, change }
  }

  /**
   * Adds a key with all its items from a backup. Changes nothing if the key exists. The items become changes of this
   * replica, and keep their times. A deadline comes last, and so covers the others.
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
    const change = this.#commit({ map, key, added, removed: [] }, number, now)
    return { dot: { life: this.life, number }, stamp: 0, hasFound: !isNew, change }
  }

  /** Applies encoded changes, and stores them. Returns how many there are. Throws at a malformed one. */
  apply(changes: Uint8Array, now: Millis): number {
    const reader = this.#buffer.readerOf(changes)
    let count = 0
    let left = changes.length
    try {
      for (; left > 0; left = reader.remaining) count += this.#applySome(reader, this.#learn, now)
    } finally {
      if (left < changes.length) this.#journal.changed(left === 0 ? changes : changes.subarray(0, -left))
    }
    return count
  }

  /** Applies changes that the journal has stored. */
  replay(changes: Uint8Array, now: Millis): void {
    const reader = this.#buffer.readerOf(changes)
    while (reader.remaining > 0) this.#applySome(reader, this.#learn, now)
  }

  /** Adds the entries that `Entries.writeAll` has written. Restore `seen` first. */
  restore(entries: Uint8Array, now: Millis): void {
    const reader = this.#buffer.readerOf(entries)
    const learn = (dot: Dot): boolean => this.#learn(dot) || true
    while (reader.remaining > 0) this.#applySome(reader, learn, now)
  }

  /** Notes that this replica has all changes of a life (one run of a replica) from one number to another. */
  caughtUp(life: number, from: number, to: number): void {
    if (to < from || this.seen.hasRange(life, from, to)) return
    this.seen.addRange(life, from, to)
    this.#journal.seen(life, from, to)
  }

  /** Notes that this replica has all changes that another replica had seen. */
  absorb(seen: VersionVector): void {
    seen.visitRanges((life, from, to) => this.caughtUp(life, from, to))
  }

  /** Forgets old deletions and lost values; see {@link Aging}. */
  review(now: Millis, confirmedAt: Millis): void {
    for (const { map, key, dots } of this.aging.review(now, confirmedAt)) {
      this.#commit({ map, key, added: [], removed: dots }, this.#number, now)
    }
  }

  /**
   * Tells watches of some keys that have expired, and removes some that have expired on all replicas.
   *
   * @param passedOnOthers see `Exchange.passedOnAll`
   */
  expire(now: Millis, passedOnOthers: Stamp): void {
    this.#passedOnOthers = passedOnOthers
    this.#expire(now, MOST_EXPIRED)
  }

  #expire(now: Millis, most: number): void {
    const { expiries } = this
    const time = expiries.now
    for (let left = most; left > 0; left--) {
      const entry = expiries.passed(time)
      if (entry === undefined) break
      this.#showAt(entry, time)
    }
    for (let left = most; left > 0; left--) {
      const aged = expiries.removable(Math.min(time, this.#passedOnOthers))
      if (aged === undefined) break
      this.#commit({ map: aged.map, key: aged.key, added: [], removed: aged.dots }, this.#number, now)
    }
  }

  /** Tells watches which items of an entry have expired until a time. */
  #showAt(entry: Entry, at: Stamp): void {
    const shownAt = this.expiries.shownAt(entry)
    if (shownAt === undefined) return
    this.expiries.changed(entry, at)
    if (this.watchers.has(entry.map)) this.watchers.tell(entry, { ...entry, at: shownAt }, { ...entry, at }, 'expired')
  }

  /** Applies a change of this replica, whose last number is `number`. Returns its bytes. */
  #commit(change: Change, number: number, now: Millis): Uint8Array {
    writeChange(this.#writer, change)
    const bytes = this.#writer.lend()
    this.apply(bytes, now)
    this.caughtUp(this.life, this.#number + 1, number)
    this.#number = number
    return bytes
  }

  /** Applies the next plain changes, or else one other change. Returns how many it has applied. */
  #applySome(reader: ByteReader, learn: (dot: Dot) => boolean, now: Millis): number {
    const plains = this.#plains
    const count = readPlainChanges(reader, this.#buffer.view, plains)
    const end = reader.at
    for (let at = 0; at < count; at++) this.entries.expect(required(plains[at], 'a change').name)
    for (let at = 0; at < count; at++) {
      const plain = required(plains[at], 'a change')
      const isNew = learn !== this.#learn || !this.seen.has(plain.added)
      if (isNew && this.#replace(plain)) continue
      reader.at = plain.name.start
      this.#merge(reader, learn, now)
    }
    reader.at = end
    if (count === 0) this.#merge(reader, learn, now)
    return Math.max(1, count)
  }

  /** Applies a plain change if nobody watches its key, and that is absent or has only the item that the change removes. */
  #replace(plain: PlainChange): boolean {
    if (this.watchers.hasMapOf(plain.name)) return false
    const present = this.entries.plainItem(plain.name)
    if (present === undefined || !(present.number === 0 || compareDots(present, plain.removed) === 0)) return false
    this.entries.replace(plain)
    this.#learn(plain.added)
    if (present.number === 0) this.#learn(plain.removed)
    return true
  }

  #merge(reader: ByteReader, learn: (dot: Dot) => boolean, now: Millis): void {
    const change = readChange(reader)
    const entry = this.watchers.has(change.map) ? this.#mergeWatched(change, learn) : this.entries.merge(change, learn)
    for (const dot of change.removed) this.#learn(dot)
    if (entry === undefined) return
    this.aging.changed(entry, now)
    if (!this.watchers.has(change.map)) this.expiries.changed(entry)
  }

  #mergeWatched(change: Change, learn: (dot: Dot) => boolean): Entry | undefined {
    const at = this.expiries.now
    const present = this.entries.get(change.map, change.key)
    if (present !== undefined) this.#showAt(present, at)
    const before = { items: present?.items.slice() ?? [], bytes: present?.bytes ?? 0, at }
    const entry = this.entries.merge(change, learn)
    if (entry === undefined) return undefined
    this.expiries.changed(entry, at)
    const isLate = change.added.some((item) => isDeadline(item) && item.stamp <= at)
    this.watchers.tell(entry, before, { ...entry, at }, isLate ? 'expired' : 'delete')
    return entry
  }

  /** Notes that a change was seen. Returns whether it is new. */
  readonly #learn = (dot: Dot): boolean => {
    if (this.seen.has(dot)) return false
    this.seen.add(dot)
    return true
  }
}
