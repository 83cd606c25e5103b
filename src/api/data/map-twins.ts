/** Finds the maps that the user of a tool may mean by a name without a kind and a placement. */

import type { Millis } from '../../base/time.ts'
import type { CallOptions } from '../../contract/contract.ts'
import { defineMap, type TroupeMap } from './map.ts'
import type { MapKind, MapOpener } from './map-kind.ts'
import { placeOf } from './name.ts'

/** Marks the name of a map that is sharded by hash, so that it is not taken for a short name. */
export const HASH_PLACEMENT = '+hash'
/** How long to wait for the list of maps. The list needs all shards, but a call may need only one. */
const PATIENCE_MS: Millis = 2000

/** A map with keys, by its full name. */
export interface Twin {
  readonly name: string
  readonly kind: MapKind
}

export interface MapLister extends MapOpener {
  maps(options: CallOptions): Promise<readonly Twin[]>
}

/** Returns the maps with keys that have this name and a placement or another kind; none if the plain map has keys. */
export async function twinsOf(lister: MapLister, name: string, given: CallOptions): Promise<readonly Twin[]> {
  const options = { ...given, timeout: Math.min(PATIENCE_MS, given.timeout ?? PATIENCE_MS) }
  const plain = lister.map(defineMap(name)) as TroupeMap<unknown>
  for await (const _ of plain.scan({ ...options, limit: 1, read: 'local', onMissing: () => {} })) return []
  const all = (await lister.maps(options)).filter((map) => placeOf(map.name).name === name)
  if (all.some((map) => map.name === name && map.kind === 'strong')) return []
  return all.toSorted((one, other) => (one.name < other.name ? -1 : 1))
}
