/** Finds the map that a name means, for tools that do not have its definition: `events` can mean `events@+range`. */

import { unknownName } from '../../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { DIRECTORY_PLACEMENT, HASH_RANGE_PLACEMENT, isRanged, RANGE_PLACEMENT } from '../../../base/key/ranged-name.ts'
import type { Millis } from '../../../base/time.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { ifSupported } from '../../../contract/errors.ts'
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
import type { MapReadOptions } from './map-options.ts'

/** Marks the name of a map that is sharded by hash, so that it is not taken for a short name. */
export const HASH_PLACEMENT = '+hash'
const SHARDINGS = [HASH_PLACEMENT, HASH_RANGE_PLACEMENT, RANGE_PLACEMENT, DIRECTORY_PLACEMENT]
/** How long to wait for each shard's nearest replica. A call on one key does not need the other shards. */
const SHARD_TIMEOUT_MS: Millis = 2000
/** How long to wait for the list of maps and for the catalogue, before a call goes on without them. */
const LIST_TIMEOUT_MS: Millis = 5000

export interface MapLister extends MapOpener {
  readonly cluster: { maps(options: CallOptions): Promise<readonly MapIdentity[]> }
}

/** A map as a command or a request names it. */
export interface GivenMap {
  readonly name: string
  readonly kind?: MapKind | undefined
  /** Whether the call deletes all keys. It takes only a map that it names, and never the one that is left. */
  readonly isCleared?: boolean | undefined
  /** Called if the name means the plain map only because the cluster cannot list its maps. */
  readonly onUnlisted?: (error: TroupeError) => void
}

export interface MeantMaps {
  readonly maps: readonly MapIdentity[]
  /** Whether the caller must refuse the name, although it fits only one map. */
  readonly needsFullName: boolean
  /** Whether the lookup has found keys in these maps. */
  readonly hasKeys: boolean
}

/**
 * Returns the maps that a name can mean: one, or several if the name is ambiguous. A full name means itself. A short name
 * means the plain map if that has keys or shares the name on purpose, or else the other maps of this name. Without any, or
 * without a list of maps, it means the plain map.
 */
export async function mapsMeant(lister: MapLister, given: GivenMap, options: CallOptions): Promise<MeantMaps> {
  const { name, placement } = placeOf(given.name)
  checkName('the name of a map', name)
  if (placement?.startsWith('+') === true && placement !== HASH_PLACEMENT && !isRanged(given.name))
    throw new TroupeError('INVALID_ARGUMENT', unknownName('there is no sharding', placement, SHARDINGS))
  const plain = { name: placement === HASH_PLACEMENT ? name : given.name, kind: given.kind ?? 'strong' }
  const named = { maps: [plain], needsFullName: false, hasKeys: false }
  if (placement !== undefined || plain.kind !== 'strong') return named
  if (await hasKeys(lister, plain, options)) return { ...named, hasKeys: true }
  try {
    return (await namesakesMeant(lister, given, withTimeout(options, LIST_TIMEOUT_MS))) ?? named
  } catch (error) {
    if (!isTroupeError(error)) throw error
    given.onUnlisted?.(error)
    return named
  }
}

/** Returns the maps that a short name means in the place of the plain map; undefined if it means that one. */
async function namesakesMeant(
  lister: MapLister,
  { name, kind, isCleared }: GivenMap,
  options: CallOptions,
): Promise<MeantMaps | undefined> {
  const isPlain = (map: MapIdentity): boolean => isSameMap(map, { name, kind: 'strong' })
  const fits = (map: MapIdentity): boolean => shortName(map.name) === name && map.kind === (kind ?? map.kind)
  const listed = (await listedMaps(lister, options)).filter(fits)
  const known =
    listed.length > 0 || isCleared === true ? listed : (await definedMaps(lister, name, options)).filter(fits)
  if (known.length === 0 || known.some(isPlain)) return undefined
  if ((await mapsOf(lister, entryKey('accepted', name), options)).some(isPlain)) return undefined
  const maps = known.map((map) => ({ name: map.name, kind: map.kind })).sort((a, b) => (a.name < b.name ? -1 : 1))
  return { maps, needsFullName: isCleared === true, hasKeys: listed.length > 0 }
}

/**
 * Adds the `ttl` and `limit` that programs give a map, so that a tool writes keys as they do.
 *
 * @param needsTtl whether the call depends on the map's `ttl`. Other calls go on if no replica of the catalogue answers:
 *   the next write of a program enforces the `limit`.
 */
export async function withLifetime(
  opener: MapOpener,
  map: MapIdentity,
  options: CallOptions,
  needsTtl: boolean,
): Promise<KnownMap> {
  if (map.kind === 'paxos') return map
  try {
    const timeout = map.kind === 'eventual' ? SHARD_TIMEOUT_MS : LIST_TIMEOUT_MS
    const known = await definedMaps(opener, map.name, needsTtl ? options : withTimeout(options, timeout))
    return known.find((one) => isSameMap(one, map)) ?? map
  } catch (error) {
    if (!needsTtl && isTroupeError(error, 'NO_QUORUM', 'TIMEOUT', 'DATA_DAMAGED')) return map
    if (!isTroupeError(error, 'NO_QUORUM', 'TIMEOUT')) throw error
    const remedy = "try again, or give each write a `ttl`, which may be 'never'"
    const message = `cannot read the \`ttl\` of the map '${map.name}', because the shard that stores it does not answer: ${remedy}`
    throw new TroupeError(error.code, message, { details: error.details, cause: error })
  }
}

function withTimeout(options: CallOptions, timeout: Millis): CallOptions {
  return { ...options, timeout: Math.min(timeout, options.timeout ?? timeout) }
}

function definedMaps(opener: MapOpener, name: string, options: CallOptions): Promise<readonly KnownMap[]> {
  return mapsOf(opener, entryKey('defined', name), { ...options, read: 'local' })
}

async function mapsOf(opener: MapOpener, key: string, options: MapReadOptions): Promise<readonly KnownMap[]> {
  return (await catalogueOf(opener).get(key, options))?.value ?? []
}

/** Asks the nearest replicas, which need no majority. False can also mean that they have not answered. */
async function hasKeys(opener: MapOpener, map: MapIdentity, options: CallOptions): Promise<boolean> {
  const first = { ...withTimeout(options, SHARD_TIMEOUT_MS), limit: 1, read: 'local', onMissing: (): void => {} }
  try {
    for await (const _ of mapOfKind(opener, map).scan(first)) return true
  } catch (error) {
    // A conversion bars the map.
    if (!isTroupeError(error, 'CONVERTED', 'OVERLOADED')) throw error
  }
  return false
}

function listedMaps(lister: MapLister, options: CallOptions): Promise<readonly MapIdentity[]> {
  return ifSupported<readonly MapIdentity[]>([], () => lister.cluster.maps(options))
}
