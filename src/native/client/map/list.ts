/** Lists the maps that have keys, with their sizes. */

import type { CallOptions, MapSize } from '../../../contract/contract.ts'
import { decodeMaps, encodeMaps } from '../../format/command/command.ts'
import { intervalsOf } from '../../format/sharding/ranges.ts'
import { type ListQuery, readList } from '../route/lists.ts'
import type { Router } from '../route/router.ts'
import { despiteMoves } from './ranged.ts'

const MAPS: ListQuery<MapSize> = { encode: encodeMaps, decode: decodeMaps, nameOf: ({ name }) => name }

export async function listMaps(router: Router, options: CallOptions): Promise<readonly MapSize[]> {
  return summed((await Promise.all([readList(router, MAPS, options), listRangedMaps(router, options)])).flat())
}

/** Lists the maps with keys in range shards, and asks no other shard. */
export async function listRangedMaps(router: Router, options: CallOptions): Promise<readonly MapSize[]> {
  await router.whenReady(options)
  const { routes } = router
  const readShard = (shard: number): Promise<readonly MapSize[]> => {
    const intervals = intervalsOf(routes.ranges, shard)
    const encode: typeof MAPS.encode = (writer, after, limit) => encodeMaps(writer, after, limit, intervals)
    return readList(router, { ...MAPS, encode }, options, [shard])
  }
  return summed((await despiteMoves(router, options, () => Promise.all(routes.rangeShards.map(readShard)))).flat())
}

function summed(parts: readonly MapSize[]): readonly MapSize[] {
  const sizes = new Map<string, number>()
  for (const { name, keys } of parts) sizes.set(name, (sizes.get(name) ?? 0) + keys)
  // A range shard also names the maps of which it has only keys that are moving.
  return Array.from(sizes, ([name, keys]) => ({ name, keys }))
    .filter(({ keys }) => keys > 0)
    .sort((a, b) => (a.name < b.name ? -1 : 1))
}
