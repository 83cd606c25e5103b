/** Compares sets of keys. Each set is a list of ranges that are in order, and do not overlap. */

import { binarySearch } from '../collection/lists.ts'
import { compareKeys } from './key-order.ts'

/** The keys in [from, until). An empty `until` means the end of all keys. */
interface Range {
  readonly from: string
  readonly until: string
}

/** Returns the range that has only this key. */
export function rangeOfKey(key: string): Range {
  return { from: key, until: `${key}\0` }
}

/** Whether two sets share a key. It costs least if the first one is the smaller. */
export function rangesOverlap(one: readonly Range[], other: readonly Range[]): boolean {
  return one.some(({ from, until }) => {
    const next = other[firstAfter(other, from)]
    return next !== undefined && isBelow(next.from, until)
  })
}

/** Returns the keys of a set that another one lacks. */
export function withoutRanges(ranges: readonly Range[], taken: readonly Range[]): readonly Range[] {
  return ranges.flatMap(({ from, until }) => {
    const left: Range[] = []
    let start = from
    for (let at = firstAfter(taken, from); ; at++) {
      const next = taken[at]
      if (next === undefined || !isBelow(next.from, until)) return [...left, { from: start, until }]
      if (compareKeys(start, next.from) < 0) left.push({ from: start, until: next.from })
      if (next.until === '' || !isBelow(next.until, until)) return left
      start = next.until
    }
  })
}

/** Finds the first range that ends after a key. */
function firstAfter(ranges: readonly Range[], key: string): number {
  return binarySearch(ranges.length, (at) => isBelow(key, ranges[at]?.until ?? ''))
}

function isBelow(key: string, until: string): boolean {
  return until === '' || compareKeys(key, until) < 0
}
