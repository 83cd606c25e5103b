/**
 * Checks that watches show every change once and in order, and no others.
 */

import type { Millis } from '../../../src/base/time.ts'
import type { KeyRange } from '../../../src/contract/contract.ts'

/** A write of a unique value, or a deletion. */
export interface WriteRecord {
  readonly type: 'write'
  readonly key: string
  /** `''` for a deletion. */
  readonly value: string
  readonly invokedAt: Millis
  outcome: 'ok' | 'failed' | 'unknown'
  /** The revision of the write; undefined unless the write certainly changed the key. */
  revision: number | undefined
}

/** A watch, together with the watches that resumed it from a cursor. */
export interface WatchRecord {
  readonly type: 'watch'
  readonly name: string
  readonly range: KeyRange
  /** When the watch had started, so that it misses no later change; Infinity before that. */
  stoodAt: Millis
  /** How the watch ended. `'current'`: it was up to date, so it must have shown all writes. */
  end: 'current' | 'left' | 'compacted'
  readonly changes: { readonly key: string; readonly value: string; readonly revision: number }[]
}

export type WatchEvent = WriteRecord | WatchRecord

/**
 * Checks all watches of a map. Returns a sentence for each broken promise. Watches must have had the time to show the
 * last writes.
 */
export function checkWatches(history: readonly WatchEvent[]): readonly string[] {
  const writes = history.filter((event) => event.type === 'write')
  const watches = history.filter((event) => event.type === 'watch')
  return [...checkValues(writes, watches), ...watches.flatMap((watch) => checkWatch(watch, writes, watches))]
}

/** Checks that each revision of a key has one value, which a client wrote. */
function checkValues(writes: readonly WriteRecord[], watches: readonly WatchRecord[]): string[] {
  const broken: string[] = []
  const values = new Map<string, string>()
  const outcomes = new Map(writes.map(({ value, outcome }) => [value, outcome]))
  const agree = (key: string, revision: number, value: string): void => {
    const known = values.get(`${key} ${revision}`) ?? value
    values.set(`${key} ${revision}`, known)
    if (known !== value) broken.push(`${key} is both '${known}' and '${value}' at ${revision}`)
  }
  for (const { key, revision, value } of writes) if (revision !== undefined) agree(key, revision, value)
  for (const { changes } of watches) {
    for (const { key, revision, value } of changes) {
      agree(key, revision, value)
      const outcome = value === '' ? 'ok' : outcomes.get(value)
      if (outcome === undefined) broken.push(`nobody set ${key} to '${value}'`)
      if (outcome === 'failed') broken.push(`${key} was shown as '${value}' although that write had failed`)
    }
  }
  return broken
}

/**
 * Checks that a watch shows the changes of a key in order, each once. The watch misses none after its first one, or
 * after its start.
 */
function checkWatch(watch: WatchRecord, writes: readonly WriteRecord[], watches: readonly WatchRecord[]): string[] {
  const { name, range, end, stoodAt, changes } = watch
  const broken: string[] = []
  const seen = new Map<string, number[]>()
  for (const { key, revision } of changes) {
    if (!isWithin(key, range)) broken.push(`${name} showed ${key}, and watches '${range.from}' to '${range.until}'`)
    const revisions = seen.get(key) ?? []
    const last = revisions.at(-1) ?? 0
    if (revision <= last) broken.push(`${name} showed ${key} at ${revision} after ${last}`)
    revisions.push(revision)
    seen.set(key, revisions)
  }
  const miss = (key: string, revision: number, isAfter: boolean): void => {
    if (!isWithin(key, range)) return
    const revisions = seen.get(key) ?? []
    const isBegun = isAfter || revision >= (revisions[0] ?? Number.POSITIVE_INFINITY)
    const isPast = end === 'current' || revision <= (revisions.at(-1) ?? 0)
    if (isBegun && isPast && !revisions.includes(revision)) broken.push(`${name} missed ${key} at ${revision}`)
  }
  for (const { key, revision, invokedAt } of writes)
    if (revision !== undefined) miss(key, revision, invokedAt >= stoodAt)
  for (const other of watches) for (const { key, revision } of other.changes) miss(key, revision, false)
  return broken
}

export function isWithin(key: string, { from, until }: KeyRange): boolean {
  return key >= from && (until === '' || key < until)
}
