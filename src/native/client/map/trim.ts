/** Drops the least recently used keys of a map that exceeds its limit, from all its shards together. */

import { appendTo } from '../../../base/collection/lists.ts'
import { isRanged } from '../../../base/key/ranged-name.ts'
import type { CallOptions, MapLimit } from '../../../contract/contract.ts'
import {
  decodeUsage,
  encodeEvict,
  encodeUsageQuery,
  KEY_COMMAND,
  type Usage,
  type UsedKey,
} from '../../format/command/key.ts'
import { partsOf } from '../../format/sharding/ranges.ts'
import { ASK, commandVerb } from '../route/body.ts'
import type { Router } from '../route/router.ts'
import { despiteMoves } from './ranged.ts'

/** The most keys that one round drops from one shard. */
const MOST_KEYS = 1000
const EVICT = commandVerb(KEY_COMMAND.evict)

/**
 * Resolves with the number of keys that it has chosen. Programs that trim at the same time choose the same keys, so they
 * drop no more than one of them would.
 */
export async function trim(router: Router, map: string, limit: MapLimit, options: CallOptions): Promise<number> {
  const hashed = await router.whenReady(options)
  return despiteMoves(router, options, async () => {
    const parts = isRanged(map) ? partsOf(router.routes.ranges, { map, from: '', until: '' }) : []
    const shards = isRanged(map) ? [...new Set(parts.map(({ shard }) => shard))] : hashed
    const usageIn = (shard: number, count: number, hugeBytes: number): Promise<Usage> => {
      // Name the intervals, because one may move from a shard that has answered to one that has not.
      const intervals = parts.filter((part) => part.shard === shard)
      const terms = { hugeBytes, intervals, used: [] }
      return router.ask(ASK, shard, options, (writer) => encodeUsageQuery(writer, map, count, terms)).then(decodeUsage)
    }
    const usages = (count: number, hugeBytes: number): Promise<Usage[]> =>
      Promise.all(shards.map((shard) => usageIn(shard, count, hugeBytes)))
    const { estimate, bytes } = excessOf(await usages(0, 0), limit)
    if (estimate <= 0) return 0
    const hugeBytes = bytes > 0 ? Math.max(1, Math.floor((limit.bytes ?? 0) / 2)) : 0
    const chosen = choose(await usages(Math.min(estimate, MOST_KEYS), hugeBytes), limit)
    await Promise.all(
      shards.flatMap((shard, at) => {
        const keys = chosen.filter((key) => key.at === at)
        return keys.length === 0 ? [] : router.ask(EVICT, shard, options, (writer) => encodeEvict(writer, map, keys))
      }),
    )
    return chosen.length
  })
}

/** Tells the leaders of these stored keys that they were read. */
export async function use(router: Router, map: string, keys: readonly string[], options: CallOptions): Promise<void> {
  await router.whenReady(options)
  if (isRanged(map) && router.routes.ranges.length === 0) return
  await despiteMoves(router, options, () => {
    const byShard = new Map<number, string[]>()
    for (const key of keys) {
      const shard = router.shardOf(map, key)
      appendTo(byShard, shard, key)
    }
    const tell = ([shard, used]: readonly [number, string[]]): Promise<Uint8Array> =>
      router.ask(ASK, shard, options, (writer) =>
        encodeUsageQuery(writer, map, 0, { hugeBytes: 0, intervals: [], used }),
      )
    return Promise.all(Array.from(byShard, tell))
  })
}

interface Excess {
  readonly keys: number
  readonly bytes: number
  /** About how many keys must go. */
  readonly estimate: number
}

function excessOf(usages: readonly Usage[], limit: MapLimit): Excess {
  const allKeys = usages.reduce((sum, usage) => sum + usage.keys, 0)
  const allBytes = usages.reduce((sum, usage) => sum + usage.bytes, 0)
  const [keys, bytes] = [allKeys - (limit.keys ?? allKeys), allBytes - (limit.bytes ?? allBytes)]
  return { keys, bytes, estimate: Math.max(keys, bytes > 0 ? Math.ceil((bytes * allKeys) / allBytes) : 0) }
}

/** Returns the oldest keys whose removal ends the excess, each with the position of its shard. */
function choose(usages: readonly Usage[], limit: MapLimit): readonly (UsedKey & { readonly at: number })[] {
  // A shard that has not listed all its keys may have more that are older than those after its last one.
  const known = usages.flatMap(({ keys, oldest }) => (oldest.length < keys ? (oldest.at(-1)?.idle ?? []) : []))
  const horizon = Math.max(0, ...known)
  const all = usages.flatMap(({ oldest }, at) => oldest.map((key) => ({ at, ...key })))
  let { keys, bytes } = excessOf(usages, limit)
  return all
    .sort((one, other) => other.idle - one.idle)
    .filter((key) => {
      const isChosen = key.idle >= horizon && (keys > 0 || bytes > 0)
      keys--
      bytes -= key.bytes
      return isChosen
    })
}
