/** The scans of one run of a transaction: they read ranges, add the run's own changes, and remember what they have seen. */

import { checkFlag, checkIntegerOrInfinity, refuseUnknownOptions } from '../../base/argument.ts'
import { TroupeError } from '../../base/error.ts'
import { compareKeys, isInRange } from '../../base/key/key-order.ts'
import { SCAN_LIMIT, SCAN_LIMIT_BYTES } from '../../base/limit.ts'
import type { Effect, KeyRange, Place, RangeExpectation, Reserved, ScannedEntry } from '../../contract/contract.ts'
import { rangeOf } from '../data/key.ts'
import type { MapScanOptions } from '../data/map/map.ts'

/** Options of `t.scan`: which entries it returns, and in which direction. They work as in `map.scan`. */
export type TransactionScanOptions = Pick<MapScanOptions, 'prefix' | 'from' | 'until' | 'reverse' | 'limit'>

const OPTIONS: ReadonlySet<string> = new Set(['prefix', 'from', 'until', 'reverse', 'limit'])

export interface Scan extends KeyRange {
  readonly map: string
  readonly reverse: boolean
  readonly limit: number
}

/** Entries by their keys. Undefined stands for a key that is absent. */
type Entries = Map<string, ScannedEntry | undefined>

export interface ScanPorts {
  /** Reads a range from the engine. */
  fetch(scan: Scan): AsyncIterable<ScannedEntry>
  /** Returns the keys of a map that the run has read one by one. */
  readsOf(map: string): Iterable<readonly [string, ScannedEntry | undefined]>
}

/** Checks the options of `t.scan`. */
export function scanOf(map: string, options: TransactionScanOptions): Scan {
  refuseUnknownOptions('t.scan', options, OPTIONS)
  const { prefix, from, until, reverse = false, limit = Number.POSITIVE_INFINITY } = options
  checkFlag('reverse', reverse)
  checkIntegerOrInfinity('limit', limit, 0)
  return { map, ...rangeOf(prefix, from, until), reverse, limit }
}

/** The first answer for a key counts, also that it is absent. So the function always sees the same entries. */
export class Scans {
  /** The ranges on which the results depend, each with the stored entries that the function has got for it. */
  readonly expected: RangeExpectation[] = []
  readonly #ports: ScanPorts
  readonly #asked: Scan[] = []
  /** The entries of `expected`, by their maps. */
  readonly #seen = new Map<string, Entries>()
  readonly #fetched = { entries: 0, bytes: 0 }

  constructor(ports: ScanPorts) {
    this.#ports = ports
  }

  /** Returns what a scan has shown for a key; undefined if no scan has covered it. */
  find(map: string, key: string): { readonly value: Uint8Array | undefined } | undefined {
    const isCovered = this.expected.some((range) => range.map === map && isInRange(key, range.from, range.until))
    return isCovered ? { value: this.#seen.get(map)?.get(key)?.value } : undefined
  }

  /** Returns the ranges for a turn, by names that no key has. They ignore limits, because the next run may find other keys. */
  wanted(changed: readonly Place[]): readonly (readonly [string, Reserved])[] {
    return this.#asked.map(({ map, from, until }) => {
      const isWritten = changed.some((place) => place.map === map && isInRange(place.key, from, until))
      return [JSON.stringify([map, from, until]), { map, key: from, until, isWritten }]
    })
  }

  /** @param changes the run's own changes of the map */
  async scan(scan: Scan, changes: readonly Effect[]): Promise<readonly ScannedEntry[]> {
    const { map, limit } = scan
    if (limit === 0 || (scan.until !== '' && compareKeys(scan.from, scan.until) >= 0)) return []
    const deleted = changes.filter((change) => change.type === 'delete' && isInRange(change.key, scan.from, scan.until))
    // A further round is needed only if others have added keys that this run knows as absent.
    for (let asked = limit + deleted.length; ; asked *= 2) {
      const fetched = await this.#fetch({ ...scan, limit: Math.min(asked, SCAN_LIMIT + 1) })
      const covered = fetched.length < asked ? scan : upTo(scan, fetched)
      const stored = this.#asFirstSeen(covered, fetched)
      const entries = within(covered, withChanges(stored, changes))
      if (entries.length < limit && covered !== scan) continue
      const result = (scan.reverse ? entries.reverse() : entries).slice(0, limit)
      // No key beyond the last entry can change a result that has reached its limit.
      const { from, until } = result.length < limit ? scan : upTo(scan, result)
      this.#remember({ type: 'expectRange', map, from, until }, within({ from, until }, stored))
      this.#asked.push(scan)
      return result
    }
  }

  async #fetch(scan: Scan): Promise<readonly ScannedEntry[]> {
    const total = this.#fetched
    const entries: ScannedEntry[] = []
    try {
      for await (const entry of this.#ports.fetch(scan)) {
        entries.push(entry)
        total.entries++
        total.bytes += entry.value.length
        if (total.entries > SCAN_LIMIT) throw tooLarge(`${SCAN_LIMIT} entries`, scan)
        if (total.bytes > SCAN_LIMIT_BYTES) throw tooLarge(`${SCAN_LIMIT_BYTES} bytes of values`, scan)
      }
      return entries
    } catch (error) {
      total.entries -= entries.length
      for (const { value } of entries) total.bytes -= value.length
      throw error
    }
  }

  /** Replaces fetched entries by the earlier answers for their keys. */
  #asFirstSeen({ map, from, until }: Scan, fetched: readonly ScannedEntry[]): Entries {
    const entries: Entries = new Map(fetched.map((entry) => [entry.key, entry]))
    for (const [key, entry] of this.#ports.readsOf(map)) if (isInRange(key, from, until)) entries.set(key, entry)
    for (const key of entries.keys()) if (this.find(map, key) !== undefined) entries.delete(key)
    for (const [key, entry] of this.#seen.get(map) ?? []) if (isInRange(key, from, until)) entries.set(key, entry)
    return entries
  }

  #remember(range: Omit<RangeExpectation, 'entries'>, entries: readonly ScannedEntry[]): void {
    const seen: Entries = this.#seen.get(range.map) ?? new Map()
    for (const entry of entries) seen.set(entry.key, entry)
    this.#seen.set(range.map, seen)
    this.expected.push({ ...range, entries: entries.map(({ key, revision }) => ({ key, revision })) })
  }
}

/** Returns the part of a scan that ends with the last of these entries. */
function upTo(scan: Scan, entries: readonly ScannedEntry[]): Scan {
  const { key = '' } = entries.at(-1) ?? {}
  return scan.reverse ? { ...scan, from: key } : { ...scan, until: `${key}\0` }
}

/** Returns the present entries of a range, in the order of their keys. */
function within({ from, until }: KeyRange, entries: Entries): ScannedEntry[] {
  return [...entries.values()]
    .filter((entry) => entry !== undefined)
    .filter(({ key }) => isInRange(key, from, until))
    .sort((one, other) => compareKeys(one.key, other.key))
}

/** A key that the run has set has no revision yet, and shows 0. */
function withChanges(stored: Entries, changes: readonly Effect[]): Entries {
  const entries = new Map(stored)
  for (const change of changes) {
    if (change.type === 'delete') entries.delete(change.key)
    if (change.type !== 'set') continue
    const { key, value } = change
    const { ttl } = (change.keepTtl === true ? stored.get(key) : undefined) ?? change
    entries.set(key, ttl === undefined ? { key, value, revision: 0n } : { key, value, revision: 0n, ttl })
  }
  return entries
}

function tooLarge(limit: string, { map }: Scan): TroupeError {
  return new TroupeError(
    'TOO_LARGE',
    `the scans of a transaction may read at most ${limit} together, got more in '${map}': narrow the range, set a \`limit\`, or use \`map.scan\` outside the transaction`,
  )
}
