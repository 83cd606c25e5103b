/** Finds the map that a name means, for tools that do not have its definition: `events` can mean `events@+range`. */

import { unknownName } from '../../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { DIRECTORY_PLACEMENT, HASH_RANGE_PLACEMENT, isRanged, RANGE_PLACEMENT } from '../../../base/key/ranged-name.ts'
import type { Millis } from '../../../base/time.ts'
import type { CallOptions, ReadOptions } from '../../../contract/contract.ts'
import { checkName, placeOf } from '../name.ts'
import {
  catalogueOf,
  entryKey,
  isSameMap,
  type KnownMap,
  type MapIdentity,
  type MapKind,
  type MapOpener,
  shortName,
} from './catalogue.ts'
import { mapOfKind } from './map-kind.ts'

/** Marks the name of a map that is sharded by hash, so that it is not taken for a short name. */
export const HASH_PLACEMENT = '+hash'
const SHARDINGS = [HASH_PLACEMENT, HASH_RANGE_PLACEMENT, RANGE_PLACEMENT, DIRECTORY_PLACEMENT]
/** How long to wait for each shard's nearest replica. A call on one key does not need the other shards. */
const PATIENCE_MS: Millis = 2000

export interface MapLister extends MapOpener {
  readonly cluster: { maps(options: CallOptions): Promise<readonly MapIdentity[]> }
}

/** A map as a command or a request names it. */
export interface GivenMap {
  readonly name: string
  readonly kind?: MapKind | undefined
}

/**
 * Returns the maps that a name can mean: one, or several if the name is ambiguous. A full name means itself. A short name
 * means the plain map if that has keys or shares the name on purpose, or else the other maps of this name. Without any, it
 * means the plain map.
 *
 * @throws TroupeError the error of the list of maps, if the answer depends on it
 */
export async function mapsMeant(
  lister: MapLister,
  { name: given, kind }: GivenMap,
  options: CallOptions,
): Promise<readonly MapIdentity[]> {
  const { name, placement } = placeOf(given)
  checkName('the name of a map', name)
  if (placement?.startsWith('+') === true && placement !== HASH_PLACEMENT && !isRanged(given))
    throw new TroupeError('INVALID_ARGUMENT', unknownName('there is no sharding', placement, SHARDINGS))
  const plain = { name: placement === HASH_PLACEMENT ? name : given, kind: kind ?? 'strong' }
  if (placement !== undefined || plain.kind !== 'strong' || (await hasKeys(lister, plain, options))) return [plain]
  const fits = (map: MapIdentity): boolean => shortName(map.name) === name && map.kind === (kind ?? map.kind)
  const listed = (await listedMaps(lister, name, options)).filter(fits)
  const known = listed.length > 0 ? listed : (await definedMaps(lister, name, options)).filter(fits)
  if (known.length === 0 || known.some((map) => isSameMap(map, plain))) return [plain]
  // A script that clears the plain map twice must not clear its namesake.
  if ((await mapsOf(lister, entryKey('accepted', name), options)).some((map) => isSameMap(map, plain))) return [plain]
  return known.map((map) => ({ name: map.name, kind: map.kind })).sort((a, b) => (a.name < b.name ? -1 : 1))
}

/**
 * Adds the `ttl` and `limit` that programs give a map, so that a tool writes keys as they do. An eventually consistent map
 * must take writes in a partition, so it goes without them if no replica of the catalogue answers.
 */
export async function withLifetime(opener: MapOpener, map: MapIdentity, options: CallOptions): Promise<KnownMap> {
  const isEventual = map.kind === 'eventual'
  try {
    const known = await definedMaps(opener, map.name, isEventual ? impatient(options) : options)
    return known.find((one) => isSameMap(one, map)) ?? map
  } catch (error) {
    if (isEventual && isTroupeError(error, 'NO_QUORUM', 'TIMEOUT')) return map
    throw error
  }
}

function impatient(options: CallOptions): CallOptions {
  return { ...options, timeout: Math.min(PATIENCE_MS, options.timeout ?? PATIENCE_MS) }
}

function definedMaps(opener: MapOpener, name: string, options: CallOptions): Promise<readonly KnownMap[]> {
  return mapsOf(opener, entryKey('defined', name), { ...options, read: 'local' })
}

async function mapsOf(opener: MapOpener, key: string, options: ReadOptions): Promise<readonly KnownMap[]> {
  return (await catalogueOf(opener).get(key, options))?.value ?? []
}

/** Asks the nearest replicas, which need no majority. False can also mean that they have not answered. */
async function hasKeys(opener: MapOpener, map: MapIdentity, options: CallOptions): Promise<boolean> {
  const first = { ...impatient(options), limit: 1, read: 'local', onMissing: (): void => {} }
  try {
    for await (const _ of mapOfKind(opener, map).scan(first)) return true
  } catch (error) {
    // A conversion bars the map.
    if (!isTroupeError(error, 'CONVERTED', 'OVERLOADED')) throw error
  }
  return false
}

async function listedMaps(lister: MapLister, name: string, options: CallOptions): Promise<readonly MapIdentity[]> {
  try {
    return await lister.cluster.maps(options)
  } catch (error) {
    if (isTroupeError(error, 'UNSUPPORTED')) return []
    if (!isTroupeError(error, 'NO_QUORUM', 'TIMEOUT')) throw error
    const remedy = `Until then, give its full name: ${name}@${HASH_PLACEMENT} for a map without options`
    const message = `the cluster cannot tell which map '${name}' means: ${error.message}. ${remedy}`
    throw new TroupeError(error.code, message, { details: error.details, cause: error })
  }
}
