/** Executes the steps of a write on a copy of the key's items, and collects the difference. */

import { NO_BYTES } from '../../../../base/binary/bytes.ts'
import type { Dot } from '../../../../base/causality/dot.ts'
import type { Stamp } from '../../../../base/causality/hybrid-clock.ts'
import { TroupeError } from '../../../../base/error.ts'
import {
  bytesOfItem,
  competes,
  type EventualItem,
  type EventualKind,
  isDead,
  KIND,
} from '../../../../contract/model/eventual/item.ts'
import type { EventualStep, Write } from '../../../../contract/model/eventual/step.ts'
import { isNewer, newestOf } from './entries.ts'
import { END, type ItemIndex } from './item-index.ts'

/** The most values of a key that can stand beside each other because their writers had not read the key. */
const SIBLINGS_LIMIT = 32
/** The most values that are kept for people after they have lost against a newer one. */
const LOSERS_LIMIT = 16
/** The most items of a key, such as elements of a set. */
export const ITEMS_LIMIT = 10_000
/** The most bytes of a key's items together. Replicas that merge may exceed both limits; only growth is refused. */
const ENTRY_LIMIT_BYTES: number = 2 * 2 ** 20
/** The highest number of a counter; the lowest is its negative. Even 64 such numbers have an exact sum. */
const COUNT_LIMIT: number = 2 ** 47

/** Gives the items of one write their ids and their time stamp. */
export interface Origin {
  readonly life: number
  readonly stamp: Stamp
  next(): number
}

export interface Present {
  readonly items: readonly EventualItem[]
  readonly bytes: number
  readonly index?: ItemIndex | undefined
}

/** The changes that one write makes to its key. */
export interface Difference {
  readonly added: readonly EventualItem[]
  readonly removed: readonly Dot[]
  /** Whether the write has replaced or removed something. */
  readonly hasFound: boolean
}

/** Executes a write on a copy of its key's items. Throws if a limit or the type of the value forbids it. */
export function differenceOf(write: Write, before: Present, origin: Origin): Difference {
  const { key, context, steps } = write
  checkType(write, before.items)
  const draft = new WriteDraft(before, steps, origin)
  draft.settle(context, key)
  for (const step of steps) draft.execute(step)
  draft.dropUncovered()
  draft.check(key)
  return { added: [...draft.added], removed: draft.removed, hasFound: draft.hasFound }
}

class WriteDraft {
  /** The new items, and new versions of old ones. */
  readonly added: Set<EventualItem> = new Set()
  readonly removed: Dot[] = []
  readonly #origin: Origin
  readonly #before: Present
  /** The items of the key that the write has removed, or replaced by new versions. */
  readonly #dropped = new Set<EventualItem>()
  readonly #places: PlaceIndex
  #bytes: number
  /** Whether the writer has named the items that it replaces. */
  #hasContext = false
  /** Whether the write has replaced or removed something. */
  hasFound = false

  constructor(before: Present, steps: readonly EventualStep[], origin: Origin) {
    this.#before = before
    this.#bytes = before.bytes
    this.#origin = origin
    this.#places = new PlaceIndex(steps.map((step) => ('path' in step ? step.path : '')))
    this.#places.addAll(before)
  }

  /**
   * Removes the items that the writer has read. A context names the part of a counter twice, by its last change. A
   * program of version 0.2.0 names it once, by its first change, and so deletes it whatever its sum is.
   */
  settle(context: readonly Dot[], key: string): void {
    if (context.length === 0) return
    this.#hasContext = true
    const { items } = this.#before
    const held = new Map(items.map((item) => [nameOf(item), item]))
    const counted = new Map(items.map((item) => [nameOf({ ...item, number: item.count?.latest ?? item.number }), item]))
    const names = context.map(nameOf)
    for (const [at, dot] of context.entries()) {
      const name = nameOf(dot)
      if (name === names[at - 1]) continue
      const item = (name === names[at + 1] ? counted : held).get(name)
      if (item === undefined) this.removed.push(dot)
      else if (item.count !== undefined) this.#erase(item)
      else {
        this.#remove(item)
        this.hasFound = true
      }
    }
    const wasRead = (item: EventualItem): boolean =>
      context.some(({ life, number }) => life === item.life && number >= item.number)
    const isLeft = (item: EventualItem): boolean => !isDead(item) && !this.#dropped.has(item)
    if (!items.some((item) => item.count !== undefined && isLeft(item) && wasRead(item))) return
    throw new TroupeError(
      'CONFLICT',
      `a counter of the key '${key}' has changed since the read that gave the \`context\`: read the key again`,
    )
  }

  /** Removes the values that had lost against a deletion which this write has removed, so that they do not return. */
  dropUncovered(): void {
    const deletion = newestOf([...this.#dropped].filter(({ kind }) => kind === KIND.deletion))
    if (deletion === undefined) return
    for (const item of this.#before.items)
      if (competes(item) && !this.#dropped.has(item) && isNewer(deletion, item)) this.#remove(item)
  }

  execute(step: EventualStep): void {
    switch (step.type) {
      case 'newest':
        if (step.value === undefined && this.#hasContext) this.#deleteRead()
        else this.#setNewest(step.value)
        break
      case 'beside':
        this.#setBeside(step.value)
        break
      case 'replace':
        this.#replaceAt(step.path, isValue)
        this.#add(KIND.value, step.path, step.value)
        break
      case 'add':
        this.#replaceAt(step.path, ({ kind }) => kind === KIND.member)
        this.#add(KIND.member, step.path)
        break
      case 'remove':
        // With a context, only the items that were read go.
        if (!this.#hasContext) for (const item of this.#places.below(step.path)) this.#erase(item)
        break
      case 'count':
        this.#count(step.path, step.by)
        break
    }
  }

  /** Throws if the key has grown above a limit. */
  check(key: string): void {
    const items = this.#before.items.length + this.added.size - this.#dropped.size
    if (items <= ITEMS_LIMIT && this.#bytes <= ENTRY_LIMIT_BYTES) return
    const before = sizeOf(this.#before.items)
    const { parts, bytes } = sizeOf([...this.#before.items.filter((item) => !this.#dropped.has(item)), ...this.added])
    const hasGrown = parts > before.parts || bytes > before.bytes
    if (!hasGrown || (parts <= ITEMS_LIMIT && bytes <= ENTRY_LIMIT_BYTES)) return
    throw new TroupeError(
      'TOO_LARGE',
      `the value of the key '${key}' may have at most ${ITEMS_LIMIT} parts and ${ENTRY_LIMIT_BYTES} bytes, got ${parts} parts and ${bytes} bytes: remove some parts, or use several keys`,
      { details: { parts, bytes } },
    )
  }

  /**
   * Deletes the winner if the writer has read it. The deletion gets the winner's time, so that it hides older values,
   * and loses against newer ones that have not arrived yet.
   */
  #deleteRead(): void {
    const winner = newestOf(this.#before.items)
    if (winner !== undefined && this.#dropped.has(winner)) this.#setNewest(undefined, winner.stamp)
  }

  /**
   * Replaces the present winner, unless the writer has named other items: then it has not read the winner. Older losers
   * stay for people to read, as long as they stay losers and there is room. A value that the writer has not read, from
   * a clock far ahead, stays as well, and wins.
   */
  #setNewest(value: Uint8Array | undefined, stamp: Stamp = this.#origin.stamp): void {
    const present = this.#places.below('')
    const winner = newestOf(present)
    this.hasFound ||= winner?.kind === KIND.newest
    if (winner !== undefined && !this.#hasContext) this.#remove(winner)
    // Values that were written when the map had another `merge` must not return after a deletion.
    for (const item of present) if (!competes(item) && !this.#hasContext) this.#erase(item)
    const kind = value === undefined ? KIND.deletion : KIND.newest
    const item = { ...this.#newItem(kind, '', { number: this.#origin.next(), value: value ?? NO_BYTES }), stamp }
    this.#put(item)
    const losers = this.#places.at('').filter((held) => held !== item && competes(held))
    const replaced = newestOf([...this.#dropped])
    const mustYield = (loser: EventualItem): boolean =>
      isNewer(loser, item) && replaced !== undefined && isNewer(replaced, loser)
    losers.sort((one, other) => (isNewer(one, other) ? -1 : 1))
    let bytes = bytesOfItem(item)
    for (const [at, loser] of losers.entries()) {
      bytes += bytesOfItem(loser)
      if (at >= LOSERS_LIMIT || bytes > ENTRY_LIMIT_BYTES || mustYield(loser)) this.#remove(loser)
    }
  }

  #setBeside(value: Uint8Array): void {
    this.#replaceAt('', ({ kind }) => kind === KIND.deletion)
    const siblings = this.#places.at('').filter(isValue).length
    if (siblings >= SIBLINGS_LIMIT) {
      throw new TroupeError(
        'CONFLICT',
        `the key has ${siblings} values in conflict already, and takes no more: read them, and pass their \`context\` to the write that replaces them`,
        { details: { values: siblings } },
      )
    }
    this.#add(KIND.value, '', value)
  }

  #count(path: string, by: number): void {
    const counts = this.#places.at(path).filter((item) => item.count !== undefined)
    const total = counts.reduce((sum, { count }) => sum + (count === undefined ? 0 : count.sum - count.deletedSum), by)
    // Separated nodes can together exceed the limit. The counter may then still move towards it.
    if (Math.abs(total) > Math.max(COUNT_LIMIT, Math.abs(total - by))) {
      throw new TroupeError(
        'TOO_LARGE',
        `a counter must stay between -${COUNT_LIMIT} and ${COUNT_LIMIT}, and would become ${total}: reset the counter, or use several keys`,
        { details: { total } },
      )
    }
    const number = this.#origin.next()
    // A deletion elsewhere may not have seen the last sum. So what follows a deletion is counted in a new item.
    const own = counts.find((item) => item.life === this.#origin.life && item.count?.deletedLatest === 0)
    if (own?.count === undefined) {
      this.#put(this.#newItem(KIND.count, path, { number, count: { ...NOTHING, sum: by, latest: number } }))
    } else {
      this.#replace(own, { ...own, count: { ...own.count, sum: own.count.sum + by, latest: number } })
    }
  }

  /** Removes an item. A counter stays, with a note of the sum that was deleted. */
  #erase(item: EventualItem): void {
    if (isDead(item)) return
    if (item.count === undefined) this.#remove(item)
    else this.#replace(item, deletedCount(item))
    this.hasFound = true
  }

  #replaceAt(path: string, isReplaced: (item: EventualItem) => boolean): void {
    for (const item of this.#places.at(path).filter(isReplaced)) {
      this.#remove(item)
      this.hasFound ||= !isDead(item)
    }
  }

  #add(kind: EventualKind, path: string, value: Uint8Array = NO_BYTES): EventualItem {
    const item = this.#newItem(kind, path, { number: this.#origin.next(), value })
    this.#put(item)
    return item
  }

  #newItem(kind: EventualKind, path: string, more: Pick<EventualItem, 'number'> & Partial<EventualItem>): EventualItem {
    const { life, stamp } = this.#origin
    return { life, number: more.number, kind, path, stamp, value: more.value ?? NO_BYTES, count: more.count }
  }

  #put(item: EventualItem): void {
    this.#places.add(item)
    this.added.add(item)
    this.#bytes += bytesOfItem(item)
  }

  #replace(old: EventualItem, item: EventualItem): void {
    this.#drop(old)
    this.#put(item)
  }

  #remove(item: EventualItem): void {
    if (this.#drop(item)) this.removed.push({ life: item.life, number: item.number })
  }

  /** Returns whether the item is older than this write. */
  #drop(item: EventualItem): boolean {
    this.#places.delete(item)
    this.#bytes -= bytesOfItem(item)
    if (this.added.delete(item)) return false
    this.#dropped.add(item)
    return true
  }
}

/** Returns the part of a counter with a note that its whole sum is deleted. */
export function deletedCount(item: EventualItem): EventualItem {
  const { count } = item
  return { ...item, count: count && { ...count, deletedSum: count.sum, deletedLatest: count.latest } }
}

const NOTHING = { sum: 0, latest: 0, deletedSum: 0, deletedLatest: 0 }

function nameOf({ life, number }: Dot): string {
  return `${life}.${number}`
}

export function isValue({ kind }: EventualItem): boolean {
  return kind === KIND.value || kind === KIND.newest || kind === KIND.deletion
}

/**
 * How many parts a value has, and about how many bytes. A counter has an item for each run of a replica that has counted.
 * They are one part, because no caller can remove them.
 */
function sizeOf(items: readonly EventualItem[]): { readonly parts: number; readonly bytes: number } {
  const counters = new Set<string>()
  let [parts, bytes] = [0, 0]
  for (const item of items) {
    if (item.count !== undefined && counters.has(item.path)) continue
    if (item.count !== undefined) counters.add(item.path)
    parts++
    bytes += bytesOfItem(item)
  }
  return { parts, bytes }
}

/** A value is either one whole, or consists of parts that are merged, such as the elements of a set. */
type Type = 'whole' | 'parts'

/**
 * Throws `CONFLICT` if a write would mix a whole value with parts, because the `merge` of its map was changed. Deletions
 * fit every value.
 */
function checkType({ map, key, steps }: Write, present: readonly EventualItem[]): void {
  const held = typeOfValue(present)
  if (held === undefined || steps.every((step) => (typeOfStep(step) ?? held) === held)) return
  throw new TroupeError(
    'CONFLICT',
    `the key '${key}' has a value of another type, because the map '${map}' was defined with another \`merge\`: use one definition everywhere, or delete the key first`,
    { details: { map, key } },
  )
}

function typeOfStep(step: EventualStep): Type | undefined {
  if (step.type === 'remove' || (step.type === 'newest' && step.value === undefined)) return undefined
  return step.type === 'newest' || step.type === 'beside' || (step.type === 'replace' && step.path === '')
    ? 'whole'
    : 'parts'
}

function typeOfValue(items: readonly EventualItem[]): Type | undefined {
  const item = items.find((one) => !isDead(one))
  // A newer deletion hides the values that have lost against it.
  if (item === undefined || (item.kind === KIND.newest && newestOf(items)?.kind === KIND.deletion)) return undefined
  return item.path === '' && (item.kind === KIND.newest || item.kind === KIND.value) ? 'whole' : 'parts'
}

/** Up to this number of paths, comparing an item's path with each of them is faster than looking up its parts. */
const FEW = 8

/** Finds the items of a key by their path, for the paths that a write changes. */
class PlaceIndex {
  /** For each path, the items at this path and below it. */
  readonly #places = new Map<string, Set<EventualItem>>()

  constructor(places: Iterable<string>) {
    for (const place of places) this.#places.set(place, new Set())
  }

  /** Returns a copy of the list of items at exactly this path. */
  at(place: string): readonly EventualItem[] {
    return this.below(place).filter(({ path }) => path === place)
  }

  /** Returns a copy of the list of items at this path and below it. */
  below(place: string): readonly EventualItem[] {
    return Array.from(this.#places.get(place) ?? [])
  }

  add(item: EventualItem): void {
    this.#visit(item, addTo)
  }

  addAll({ items, index }: Present): void {
    if (index === undefined || this.#places.size > FEW) for (const item of items) this.add(item)
    else
      for (const [place, found] of this.#places)
        for (const item of index.near(items, place)) if (item.path.startsWith(place)) found.add(item)
  }

  delete(item: EventualItem): void {
    this.#visit(item, deleteFrom)
  }

  /** Visits the lists of all paths at or above the item's own. */
  #visit(item: EventualItem, visit: (items: Set<EventualItem>, item: EventualItem) => void): void {
    const { path } = item
    if (this.#places.size <= FEW) {
      for (const [place, items] of this.#places) if (path.startsWith(place)) visit(items, item)
      return
    }
    for (let end = 0; end >= 0; end = path.indexOf(END, end) + 1 || -1) {
      const items = this.#places.get(path.slice(0, end))
      if (items !== undefined) visit(items, item)
    }
  }
}

function addTo(items: Set<EventualItem>, item: EventualItem): void {
  items.add(item)
}

function deleteFrom(items: Set<EventualItem>, item: EventualItem): void {
  items.delete(item)
}
