/** Translates the calls of maps with `sharding: 'hash-range'` to calls with their stored keys; see `hash-range.ts`. */

import { TroupeError } from '../../../base/error.ts'
import { rangeInSlot, SLOT_BYTES, SLOTS, storedKey } from '../../../base/key/hash-range.ts'
import { isInRange } from '../../../base/key/key-order.ts'
import { isHashRanged } from '../../../base/key/ranged-name.ts'
import { KEY_LIMIT_BYTES } from '../../../base/limit.ts'
import { mapStream } from '../../../call/map-stream.ts'
import type { Change, KeyRange, ScanOptions } from '../../../contract/contract.ts'
import type { RangedMaps } from './ranged.ts'
import { mergePages, type PageReader, type Pages } from './scan.ts'

/** The size of a page of one slot. A scan has up to two pages of each slot in memory. */
const PAGE_BYTES = 16 * 1024
const ALL: KeyRange = { from: '', until: '' }

/** Returns a key as its map stores it. */
export function keyIn(map: string, key: string): string {
  return isHashRanged(map) ? storedKey(key) : key
}

/** Yields the keys of a range in their order. Each slot may have some of them. */
export async function* scanSlots(
  ranged: RangedMaps,
  { map, range }: { readonly map: string; readonly range: KeyRange },
  options: ScanOptions,
): Pages {
  for (const bound of [range.from, range.until]) checkBound(map, bound)
  await ranged.whenReady(options)
  const read: PageReader = async (rest, limit) => {
    const page = await ranged.page(map, rest, { ...options, limit }, PAGE_BYTES)
    const entries = page.entries.map(({ key, value, revision, ttl }) => ({
      key: key.slice(SLOT_BYTES),
      revision,
      value,
      ttl,
    }))
    return { ...page, entries }
  }
  yield* mergePages(
    Array.from({ length: SLOTS }, (_, slot) => ({ range: rangeInSlot(slot, range), read })),
    options,
  )
}

/**
 * Watches one key in its slot. For other ranges, it watches the whole map, and leaves out the changes of other keys.
 */
export function watchSlots(
  watch: (stored: KeyRange) => AsyncIterable<Change>,
  { from, until }: KeyRange,
): AsyncIterable<Change> {
  const stored = until === `${from}\0` ? { from: storedKey(from), until: `${storedKey(from)}\0` } : ALL
  return mapStream(
    () => watch(stored),
    (change) => {
      const key = change.key.slice(SLOT_BYTES)
      return isInRange(key, from, until) ? { ...change, key } : undefined
    },
  )
}

function checkBound(map: string, bound: string): void {
  const { length } = new TextEncoder().encode(bound)
  const most = KEY_LIMIT_BYTES - SLOT_BYTES
  if (length > most)
    throw new TroupeError('TOO_LARGE', `a bound of a scan of '${map}' must have at most ${most} bytes, got ${length}`)
}
