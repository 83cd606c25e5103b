/** All entries of a replica: found by key, by the dot of an item, in order, and by the range of hashes to which they belong. */

import { hashText } from '../../base/hash.ts'
import { compareDots, type Dot } from '../causality/dot.ts'
import { KeyList } from '../paxos/key-list.ts'
import { bytesOfItem, type EventualItem, hashOfItem, KIND } from './item.ts'

/** The state of a key. Invariant: an entry without items is in no table. */
export interface Entry {
  readonly map: string
  readonly key: string
  /** The range of key hashes to which the entry belongs. */
  readonly range: number
  readonly items: EventualItem[]
  bytes: number
}

/** An item with the key to which it belongs. */
export interface Placed {
  readonly entry: Entry
  item: EventualItem
}

interface MapTable {
  readonly entries: Map<string, Entry>
  readonly keys: KeyList
}

/**
 * The number of parts into which all keys are divided. Each part has a digest of its own, and consists of as many
 * ranges.
 */
export const PARTS = 128
/** The number of ranges into which keys are divided by their hash, so that replicas find differences. */
const RANGES: number = PARTS * PARTS

/** The range to which a key belongs. */
export function rangeOf(map: string, key: string): number {
  return hashText(key, hashText(map)) % RANGES
}

export class Entries {
  readonly #maps = new Map<string, MapTable>()
  /** By life and number. */
  readonly #placed = new Map<number, Map<number, Placed>>()
  readonly #ranges = new Map<number, Set<Entry>>()
  /** Two sums of item hashes for each range. A sum does not depend on the order of its parts. */
  readonly #sums = new Uint32Array(2 * RANGES)
  readonly #partSums = new Uint32Array(2 * PARTS)
  /** The number of all items. */
  count = 0
  /** An estimate of the memory that the content of all items takes. */
  bytes = 0

  get(map: string, key: string): Entry | undefined {
    return this.#maps.get(map)?.entries.get(key)
  }

  item({ life, number }: Dot): EventualItem | undefined {
    return this.#placed.get(life)?.get(number)?.item
  }

  /** Yields each item that is here now, unless it is removed meanwhile. Items may change during the iteration. */
  *items(): Iterable<Placed> {
    const lives = Array.from(this.#placed.values(), (items) => ({ items, count: items.size }))
    for (const { items, count } of lives) {
      // Items that are added later come last.
      let left = count
      for (const placed of items.values()) {
        if (left-- === 0) break
        yield placed
      }
    }
  }

  get maps(): readonly string[] {
    return [...this.#maps.keys()]
  }

  /** How many entries a map has, those of deleted keys included. */
  sizeOf(map: string): number {
    return this.#maps.get(map)?.entries.size ?? 0
  }

  /** Yields the entries of a map in the order of their keys. The map must not change meanwhile. */
  *from(map: string, from: string): Iterable<Entry> {
    const table = this.#maps.get(map)
    if (table === undefined) return
    for (const key of table.keys.from(from)) {
      const entry = table.entries.get(key)
      if (entry !== undefined) yield entry
    }
  }

  inRange(range: number): Iterable<Entry> {
    return this.#ranges.get(range) ?? []
  }

  /** Adds an item, or replaces its earlier version. */
  put(map: string, key: string, item: EventualItem): Entry {
    const life = this.#placed.get(item.life) ?? new Map<number, Placed>()
    this.#placed.set(item.life, life)
    const placed = life.get(item.number)
    if (placed !== undefined) {
      const { entry } = placed
      this.#count(entry.range, placed.item, -1)
      entry.items[entry.items.indexOf(placed.item)] = item
      placed.item = item
      this.#count(entry.range, item, 1)
      return entry
    }
    const entry = this.get(map, key) ?? this.#add(map, key)
    entry.items.push(item)
    entry.bytes += bytesOfItem(item)
    this.bytes += bytesOfItem(item)
    this.count++
    life.set(item.number, { entry, item })
    this.#count(entry.range, item, 1)
    return entry
  }

  /** Removes an item. Returns its entry, which is gone if this was its last item; undefined if there is no such item. */
  remove({ life, number }: Dot): Entry | undefined {
    const ofLife = this.#placed.get(life)
    const placed = ofLife?.get(number)
    if (placed === undefined || ofLife === undefined) return
    ofLife.delete(number)
    if (ofLife.size === 0) this.#placed.delete(life)
    const { entry, item } = placed
    entry.items.splice(entry.items.indexOf(item), 1)
    entry.bytes -= bytesOfItem(item)
    this.bytes -= bytesOfItem(item)
    this.count--
    this.#count(entry.range, item, -1)
    if (entry.items.length === 0) this.#drop(entry)
    return entry
  }

  /** The two sums of each part, for the first comparison of two replicas. */
  digests(): Uint32Array {
    return this.#partSums.slice()
  }

  /** The two sums of each range in a part. */
  digestsOf(part: number): Uint32Array {
    return this.#sums.slice(part * 2 * PARTS, (part + 1) * 2 * PARTS)
  }

  #add(map: string, key: string): Entry {
    const table = this.#maps.get(map) ?? { entries: new Map<string, Entry>(), keys: new KeyList() }
    this.#maps.set(map, table)
    const range = rangeOf(map, key)
    const entry: Entry = { map, key, range, items: [], bytes: 0 }
    table.entries.set(key, entry)
    table.keys.add(key)
    const inRange = this.#ranges.get(range) ?? new Set<Entry>()
    this.#ranges.set(range, inRange.add(entry))
    return entry
  }

  #drop({ map, key, range }: Entry): void {
    const table = this.#maps.get(map)
    const entry = table?.entries.get(key)
    if (table === undefined || entry === undefined) return
    table.entries.delete(key)
    table.keys.remove(key)
    if (table.entries.size === 0) this.#maps.delete(map)
    const inRange = this.#ranges.get(range)
    inRange?.delete(entry)
    if (inRange?.size === 0) this.#ranges.delete(range)
  }

  #count(range: number, item: EventualItem, sign: 1 | -1): void {
    const part = Math.floor(range / PARTS)
    for (const half of [0, 1]) {
      const by = sign * hashOfItem(item, half)
      add(this.#sums, range * 2 + half, by)
      add(this.#partSums, part * 2 + half, by)
    }
  }
}

/** Adds to a sum, which starts again from 0 above 2^32. */
function add(sums: Uint32Array, at: number, by: number): void {
  sums[at] = (sums[at] ?? 0) + by
}

/** The item that counts among values of which the newest wins, and deletions of them. */
export function newestOf(items: readonly EventualItem[]): EventualItem | undefined {
  let newest: EventualItem | undefined
  for (const item of items) {
    if (item.kind !== KIND.newest && item.kind !== KIND.deletion) continue
    if (newest === undefined || isNewer(item, newest)) newest = item
  }
  return newest
}

/** Whether `item` wins over `other`. Equal stamps are decided by the dots, in the same way on all replicas. */
export function isNewer(item: EventualItem, other: EventualItem): boolean {
  return (item.stamp - other.stamp || compareDots(item, other)) > 0
}
