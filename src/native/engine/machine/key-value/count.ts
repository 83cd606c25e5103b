/** Counts the keys of a map within the intervals that a caller has asked a range shard for. */

import { type Span, spanOf } from '../../../../base/binary/span.ts'
import {
  boundsOf,
  includesPoint,
  intervalOf,
  type KeyInterval,
  overlaps,
  pointOf,
  withoutInterval,
} from '../../../../base/key/key-interval.ts'
import type { RecordNumber } from '../../records/record-store.ts'
import type { Memtable } from './memtable.ts'

const ENCODER = new TextEncoder()

export interface MapPart {
  readonly map: string
  readonly table: Memtable
  /** They do not overlap. */
  readonly intervals: readonly KeyInterval[]
}

export function rangeOf(from: string, until: string): { readonly from: Span; readonly until: Span } {
  return { from: spanOf(ENCODER.encode(from)), until: spanOf(ENCODER.encode(until)) }
}

/** The keys of a map that lie in an interval, as a range; undefined if there cannot be any. */
export function commonRange(map: string, interval: KeyInterval): ReturnType<typeof rangeOf> | undefined {
  if (!overlaps(intervalOf(map, '', ''), interval)) return undefined
  const { from, until } = boundsOf(map, interval)
  return rangeOf(from, until)
}

/** Returns the records within the intervals. */
export function recordsIn(part: MapPart): readonly RecordNumber[] {
  const records: RecordNumber[] = []
  countIn(part, (record) => records.push(record) > 0)
  return records
}

/**
 * Counts the records within the intervals. Without `isLive`, it visits only those outside, which are few or none.
 *
 * @param isLive tells which records count
 */
export function keysIn(part: MapPart, isLive?: (record: RecordNumber) => boolean): number {
  if (isLive !== undefined) return countIn(part, isLive)
  return part.table.size - countIn(outside(part), () => true)
}

/** Returns the rest of the map. */
export function outside(part: MapPart): MapPart {
  const whole: readonly KeyInterval[] = [intervalOf(part.map, '', '')]
  return { ...part, intervals: part.intervals.reduce(withoutInterval, whole) }
}

export function isWithin({ map, intervals }: Pick<MapPart, 'map' | 'intervals'>, key: string): boolean {
  return intervals.some((interval) => includesPoint(interval, pointOf(map, key)))
}

function countIn({ map, table, intervals }: MapPart, counts: (record: RecordNumber) => boolean): number {
  let keys = 0
  const visit = (record: RecordNumber): boolean => {
    if (counts(record)) keys++
    return true
  }
  for (const range of intervals.flatMap((interval) => commonRange(map, interval) ?? [])) table.scan(range, false, visit)
  return keys
}
