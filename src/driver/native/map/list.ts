import { decodeMaps, encodeMaps } from '../../../command/command.ts'
import type { CallOptions, MapSize } from '../../contract.ts'
import { type ListQuery, readList } from '../route/lists.ts'
import type { Router } from '../route/router.ts'

const MAPS: ListQuery<MapSize> = { encode: encodeMaps, decode: decodeMaps, nameOf: ({ name }) => name }

export async function listMaps(router: Router, options: CallOptions): Promise<readonly MapSize[]> {
  return summed(await readList(router, MAPS, options, (hashed) => [...hashed, ...router.lanes.rangeShards]))
}

/** Lists the maps with keys in range shards, and asks no other shard. */
export async function listRangedMaps(router: Router, options: CallOptions): Promise<readonly MapSize[]> {
  return summed(await readList(router, MAPS, options, () => router.lanes.rangeShards))
}

function summed(parts: readonly MapSize[]): readonly MapSize[] {
  const sizes = new Map<string, number>()
  for (const { name, keys } of parts) sizes.set(name, (sizes.get(name) ?? 0) + keys)
  return Array.from(sizes, ([name, keys]) => ({ name, keys })).sort((a, b) => (a.name < b.name ? -1 : 1))
}
