/**
 * Intervals of keys across maps: keys are ordered by the names of their maps, then among themselves. Maps that are
 * sharded by the directory share one order, so that the keys of a tenant are neighbours in whichever of them they are.
 */

import type { ByteReader, ByteWriter } from '../binary/bytes.ts'
import { KEY_LIMIT_BYTES } from '../limit.ts'
import { compareKeys } from './key-order.ts'
import { DIRECTORY_PLACEMENT, isDirectory } from './ranged-name.ts'

/** A key in the order of all keys, or a place between two keys. */
export interface KeyPoint {
  /** The name of the key's map, or {@link DIRECTORY_PLACEMENT} for all maps that are sharded by the directory. */
  readonly map: string
  readonly key: string
}

/** The keys in [from, until); without `until`, all keys from `from` on. */
export interface KeyInterval {
  readonly from: KeyPoint
  readonly until: KeyPoint | undefined
}

export const FIRST_POINT: KeyPoint = { map: '', key: '' }

export function pointOf(map: string, key: string): KeyPoint {
  return { map: orderOf(map), key }
}

/** The name under which the keys of a map are ordered. */
function orderOf(map: string): string {
  return isDirectory(map) ? DIRECTORY_PLACEMENT : map
}

export function comparePoints(one: KeyPoint, other: KeyPoint): number {
  return compareKeys(one.map, other.map) || compareKeys(one.key, other.key)
}

/** Whether a point comes before the end of an interval; undefined means the end of all keys. */
export function isBefore(point: KeyPoint, until: KeyPoint | undefined): boolean {
  return until === undefined || comparePoints(point, until) < 0
}

export function includesPoint({ from, until }: KeyInterval, point: KeyPoint): boolean {
  return comparePoints(from, point) <= 0 && isBefore(point, until)
}

export function includesInterval(outer: KeyInterval, { from, until }: KeyInterval): boolean {
  if (comparePoints(outer.from, from) > 0) return false
  if (outer.until === undefined) return true
  return until !== undefined && comparePoints(until, outer.until) <= 0
}

export function overlaps(one: KeyInterval, other: KeyInterval): boolean {
  return isBefore(one.from, other.until) && isBefore(other.from, one.until)
}

/** The interval of the keys [from, until) of one map; an empty `until` means the end of the map. */
export function intervalOf(map: string, from: string, until: string): KeyInterval {
  return { from: pointOf(map, from), until: until === '' ? endOf(orderOf(map)) : pointOf(map, until) }
}

/** The keys of an interval that lie in one map, as a range; an `until` of `''` means the end of the map. */
export function boundsOf(map: string, { from, until }: KeyInterval): { readonly from: string; readonly until: string } {
  const order = orderOf(map)
  return { from: from.map === order ? from.key : '', until: until?.map === order ? until.key : '' }
}

/** Takes the keys of an interval away from disjoint intervals. */
export function withoutInterval(all: readonly KeyInterval[], { from, until }: KeyInterval): readonly KeyInterval[] {
  return all.flatMap((one) => {
    const before = { from: one.from, until: isBefore(from, one.until) ? from : one.until }
    const after = until && { from: comparePoints(until, one.from) > 0 ? until : one.from, until: one.until }
    return [before, ...(after === undefined ? [] : [after])].filter((part) => isBefore(part.from, part.until))
  })
}

/** Adds an interval to disjoint intervals that have none of its keys, and joins it with its neighbours. */
export function withInterval(all: readonly KeyInterval[], added: KeyInterval): readonly KeyInterval[] {
  const joined: KeyInterval[] = []
  for (const next of [...all, added].sort((one, other) => comparePoints(one.from, other.from))) {
    const last = joined.at(-1)
    if (last?.until === undefined || comparePoints(last.until, next.from) !== 0) joined.push(next)
    else joined[joined.length - 1] = { from: last.from, until: next.until }
  }
  return joined
}

/** Finds the last of the items that begin at or before a point. Returns its index; -1 if there is none. */
export function indexOfPoint(items: readonly { readonly from: KeyPoint }[], point: KeyPoint): number {
  let low = 0
  let high = items.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (comparePoints(items[middle]?.from ?? FIRST_POINT, point) <= 0) low = middle + 1
    else high = middle
  }
  return low - 1
}

/** The point after all keys of a map, and before every other map that comes after it. */
function endOf(map: string): KeyPoint {
  return { map: `${map}\0`, key: '' }
}

export function writePoint(writer: ByteWriter, { map, key }: KeyPoint): void {
  writer.text(map)
  writer.text(key)
}

export function readPoint(reader: ByteReader): KeyPoint {
  return { map: reader.text(KEY_LIMIT_BYTES), key: reader.text(KEY_LIMIT_BYTES) }
}

export function writeInterval(writer: ByteWriter, { from, until }: KeyInterval): void {
  writePoint(writer, from)
  writer.u8(until === undefined ? 0 : 1)
  if (until !== undefined) writePoint(writer, until)
}

/** Reads intervals until the reader is at `end`. */
export function readIntervals(reader: ByteReader, end: number = reader.at + reader.remaining): readonly KeyInterval[] {
  const intervals: KeyInterval[] = []
  while (reader.at < end) intervals.push(readInterval(reader))
  return intervals
}

export function readInterval(reader: ByteReader): KeyInterval {
  const from = readPoint(reader)
  return { from, until: reader.u8() === 0 ? undefined : readPoint(reader) }
}
