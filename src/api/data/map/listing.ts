/** Lists the maps of all kinds that have keys. */

import { defined } from '../../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { DIRECTORY_PLACEMENT, HASH_RANGE_PLACEMENT, RANGE_PLACEMENT } from '../../../base/key/ranged-name.ts'
import type { Millis } from '../../../base/time.ts'
import type { Once } from '../../../call/once.ts'
import type { CallOptions, MapLimit, MapSize, Maps, ReadOptions } from '../../../contract/contract.ts'
import { CATALOGUE } from '../../../contract/convention/catalogue.ts'
import { ifSupported } from '../../../contract/errors.ts'
import type { CompleteDriver } from '../../../contract/middleware/complete.ts'
import {
  catalogueOf,
  entryKey,
  isSameMap,
  type MapIdentity,
  type MapOpener,
  readTopic,
  shortName,
} from './catalogue.ts'

/** A map with the number of its keys. */
export interface NamedMap extends MapSize {
  /** How the map was defined: without options, with `consistency: 'eventual'`, or with `consensus: 'paxos'`. */
  readonly kind: 'strong' | 'eventual' | 'paxos'
  /** The `ttl` in the definition of the program that began to use the map last. */
  readonly ttl?: number
  /** The `limit` in that definition. */
  readonly limit?: MapLimit
}

/** Lists the maps with their `ttl` and `limit`, and without the catalogue. */
export async function describeMaps(
  driver: CompleteDriver,
  opener: MapOpener,
  options: CallOptions,
): Promise<readonly NamedMap[]> {
  const all = await listMaps(driver, options)
  const maps = all.filter(({ name }) => name !== CATALOGUE)
  if (maps.length === all.length) return maps
  const known = await readTopic(opener, 'defined', options)
  return maps.map((map) => {
    const { ttl, limit } = known.get(shortName(map.name))?.find((one) => isSameMap(one, map)) ?? {}
    return { ...map, ...defined({ ttl, limit }) }
  })
}

/**
 * @param registers the only names of Paxos maps that matter. Default: all, whose list reads each of their keys.
 * @param shared lets concurrent calls share one list of the strong maps
 */
export async function listMaps(
  driver: CompleteDriver,
  { enough, ...options }: ReadOptions & { readonly enough?: number },
  registers?: readonly string[],
  shared?: Once<readonly MapSize[]>,
): Promise<readonly NamedMap[]> {
  const { name, maps } = driver
  const list = maps.list?.bind(maps, { ...options, ...defined({ enough }) })
  if (list === undefined)
    throw new TroupeError('UNSUPPORTED', `the driver '${name}' cannot list maps: use Troupe's own engine`)
  const key = JSON.stringify([options.read, options.timeout])
  const [strong, eventual, paxos] = await Promise.all([
    shared?.refresh(key, list).finally(() => shared.forget(key)) ?? list(),
    ifSupported([], async () => driver.eventualMaps.list(options)),
    ifSupported([], async () =>
      registers === undefined ? driver.registers.list(options) : probeRegisters(driver, registers, options),
    ),
  ])
  return [...ofKind('strong', strong), ...ofKind('eventual', eventual), ...ofKind('paxos', paxos)]
}

/** Asks the nearest replicas, which need no majority. False can also mean that they have not answered. */
export async function hasKeys(maps: Maps, map: string, timeout: Millis): Promise<boolean> {
  const first = { read: 'local', timeout, reverse: false, limit: 1, onMissing: (): void => {} } as const
  try {
    for await (const _ of maps.scan(map, { from: '', until: '' }, first)) return true
  } catch (error) {
    if (!isTroupeError(error, 'CONVERTED', 'OVERLOADED')) throw error
  }
  return false
}

/** Finds the maps of a name that have keys, without a list. Only the catalogue knows their placements then. */
export async function probeMaps(
  { maps }: CompleteDriver,
  opener: MapOpener,
  name: string,
  options: { readonly timeout: Millis },
): Promise<readonly MapIdentity[]> {
  const known = (await catalogueOf(opener).get(entryKey('defined', name), options))?.value ?? []
  const sharded = [HASH_RANGE_PLACEMENT, RANGE_PLACEMENT, DIRECTORY_PLACEMENT].map((each) => `${name}@${each}`)
  const names = [...new Set([name, ...sharded, ...known.map((map) => map.name)])]
  const found = await Promise.all(names.map((each) => hasKeys(maps, each, options.timeout)))
  return names.filter((_, at) => found[at]).map((each) => ({ name: each, kind: 'strong' }))
}

/** Finds the Paxos maps with these names that have keys. It does not count beyond the first key. */
async function probeRegisters(
  driver: CompleteDriver,
  names: readonly string[],
  options: CallOptions,
): Promise<readonly MapSize[]> {
  const probe = async (name: string): Promise<readonly MapSize[]> => {
    for await (const _ of driver.registers.scan(name, { from: '', until: '' }, { ...options, limit: 1 }))
      return [{ name, keys: 1 }]
    return []
  }
  return (await Promise.all([...new Set(names)].map(probe))).flat()
}

function ofKind(kind: NamedMap['kind'], maps: readonly MapSize[]): readonly NamedMap[] {
  return maps.map((map) => ({ ...map, kind }))
}
