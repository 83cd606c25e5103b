/** Scans a map, and turns the remaining time of each key into the time of its expiry. */

import { endOfPrefix } from '../../../../api/data/key.ts'
import type { KindEntry, KindMap } from '../../../../api/data/map/map-kind.ts'
import type { Millis, WallMillis } from '../../../../base/time.ts'
import type { CallOptions } from '../../../../contract/contract.ts'

/** By how much the expiry of a key may be too early. */
const PRECISION_MS: Millis = 2000

/**
 * Yields each entry with its expiry. A scan fetches entries ahead, and they grow old while the reader of the export is
 * slow. So a remaining time counts from the first entry of its scan, and a new scan replaces one that is too old.
 */
export async function* timedScan(
  map: KindMap,
  options: CallOptions & { readonly prefix?: string },
): AsyncGenerator<readonly [entry: KindEntry, expiresAt: WallMillis | undefined]> {
  const { prefix = '', ...call } = options
  for (let entries: AsyncIterable<KindEntry> | undefined = map.scan(options); entries;) {
    const scan: AsyncIterable<KindEntry> = entries
    entries = undefined
    let begun: WallMillis | undefined
    for await (const entry of scan) {
      const now = Date.now()
      begun ??= now
      if (entry.ttl !== undefined && now - begun > PRECISION_MS) {
        entries = map.scan({ ...call, from: entry.key, until: endOfPrefix(prefix) })
        break
      }
      yield [entry, entry.ttl === undefined ? undefined : begun + entry.ttl]
    }
  }
}
