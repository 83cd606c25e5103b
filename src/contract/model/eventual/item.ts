/**
 * Items are the parts of a key's state. Every kind of value consists of items: a plain value is one item, a set has one
 * for each element, and a counter one for each run of a replica that has counted. Replicas merge items without knowing
 * the kind of value (a dot kernel, as in Almeida, Shoker and Baquero 2018).
 */

import { type ByteReader, type ByteWriter, malformed, NO_BYTES } from '../../../base/binary/bytes.ts'
import { hashNumber } from '../../../base/binary/hash.ts'
import { type Dot, readDot, writeDot } from '../../../base/causality/dot.ts'
import type { Stamp } from '../../../base/causality/hybrid-clock.ts'

/** The kinds of items. Data directories and frames contain these numbers. */
export const KIND = {
  /** A value that stays until a writer that has seen it replaces it. */
  value: 1,
  /** A value of which the newest counts. The others are kept for a while, so that people can read what was lost. */
  newest: 2,
  /** A deletion that competes with items of the kind `newest`. */
  deletion: 3,
  /** The presence of something: an element of a set, or a flag that is on. */
  member: 4,
  /** The part of a counter that one run of a replica has added. */
  count: 5,
  /** The time at which other items of the key expire, as its `stamp`. Readers get a `ttl` in its place. */
  deadline: 6,
} as const
/** The number of a kind of items, as `KIND` lists them. */
export type EventualKind = 1 | 2 | 3 | 4 | 5 | 6

/**
 * The part of a counter that one life (one run of a replica) has added, and how much of it was deleted. Each sum has the
 * number of the last change that it includes: the sum with the higher number is newer.
 */
export interface EventualCount {
  /** The sum of all that the life has added. */
  readonly sum: number
  /** The number of the last change that `sum` includes. */
  readonly latest: number
  /** The part of `sum` that was deleted. */
  readonly deletedSum: number
  /** The number of the last change that `deletedSum` includes; 0 if nothing was deleted. */
  readonly deletedLatest: number
}

/** An item never changes, except for its `count`. */
export interface EventualItem extends Dot {
  /** The kind of the item, such as a value, an element of a set or a counter. */
  readonly kind: EventualKind
  /** The place in the key's value; `''` for the whole value. */
  readonly path: string
  /** When the item was written. */
  readonly stamp: Stamp
  /** The encoded value; empty for items without one. */
  readonly value: Uint8Array
  /** The numbers of a counter; undefined for other items. */
  readonly count: EventualCount | undefined
}

/** Joins two versions of one item. */
export function joinItems(one: EventualItem, other: EventualItem): EventualItem {
  if (one.count === undefined || other.count === undefined) return one
  const sums = one.count.latest >= other.count.latest ? one.count : other.count
  const deletions = one.count.deletedLatest >= other.count.deletedLatest ? one.count : other.count
  if (sums === one.count && deletions === one.count) return one
  const { deletedSum, deletedLatest } = deletions
  return { ...one, count: { sum: sums.sum, latest: sums.latest, deletedSum, deletedLatest } }
}

/** Replaces the parts of each counter by one part with their sum. */
export function joinCounts(items: readonly EventualItem[]): readonly EventualItem[] {
  const sums = new Map<string, number>()
  for (const { path, count } of items)
    if (count !== undefined) sums.set(path, (sums.get(path) ?? 0) + count.sum - count.deletedSum)
  return items.flatMap((item) => {
    if (item.count === undefined) return item
    const sum = sums.get(item.path)
    sums.delete(item.path)
    return sum === undefined ? [] : { ...item, count: { sum, latest: 0, deletedSum: 0, deletedLatest: 0 } }
  })
}

/** Whether the item no longer contributes to its key's value, and only tells others of a deletion. */
export function isDead({ kind, count }: EventualItem): boolean {
  return kind === KIND.deletion || (count !== undefined && count.latest === count.deletedLatest)
}

/** Whether only the newest item of this kind counts. */
export function competes({ kind }: EventualItem): boolean {
  return kind === KIND.newest || kind === KIND.deletion
}

export function isDeadline({ kind }: EventualItem): boolean {
  return kind === KIND.deadline
}

export type HashedItem = Pick<EventualItem, 'life' | 'number' | 'count'>

/** A hash of the item's state, by which replicas compare what they have. */
export function hashOfItem(item: HashedItem, seed: number): number {
  return hashInLife(item, hashOfLife(item.life, seed))
}

export function hashOfLife(life: number, seed: number): number {
  return hashNumber(Math.floor(life / 2 ** 32), hashNumber(life, seed)) | 0
}

/** Like `hashOfItem`, for a caller who has the hash of the item's life. */
export function hashInLife({ number, count }: HashedItem, lifeHash: number): number {
  const hash = hashNumber(number, lifeHash)
  return count === undefined ? hash : hashNumber(count.deletedLatest, hashNumber(count.latest, hash))
}

/** An estimate of the memory that the item's content takes. */
export function bytesOfItem({ path, value }: EventualItem): number {
  return path.length + value.length + ITEM_BYTES
}

const ITEM_BYTES = 32

export function writeItem(writer: ByteWriter, item: EventualItem): void {
  writer.u8(item.kind)
  writeDot(writer, item)
  writer.text(item.path)
  writer.u53(item.stamp)
  if (item.count === undefined) {
    writer.blob(item.value)
    return
  }
  const { sum, latest, deletedSum, deletedLatest } = item.count
  writer.f64(sum)
  writer.u53(latest)
  writer.f64(deletedSum)
  writer.u53(deletedLatest)
}

/** Reads an item. Its value is a view of the reader's bytes. */
export function readItem(reader: ByteReader): EventualItem {
  const kind = reader.u8()
  if (!isKind(kind)) throw malformed(`an item has the unknown kind ${kind}`)
  const { life, number } = readDot(reader)
  const path = reader.text()
  const stamp = reader.u53()
  if (kind !== KIND.count) return { life, number, kind, path, stamp, value: reader.blob(), count: undefined }
  const count = { sum: reader.f64(), latest: reader.u53(), deletedSum: reader.f64(), deletedLatest: reader.u53() }
  return { life, number, kind, path, stamp, value: NO_BYTES, count }
}

const KINDS: ReadonlySet<number> = new Set(Object.values(KIND))

function isKind(kind: number): kind is EventualKind {
  return KINDS.has(kind)
}
