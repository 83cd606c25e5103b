/** Finds, opens and repairs maps of any kind, for tools that do not have their definitions. */

import { badArgument, defined } from '../../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { allEnded } from '../../../call/steps.ts'
import type { CallOptions, ExpiryOptions, Revision } from '../../../contract/contract.ts'
import { type RegisterDraft, registerAt } from '../crdt/crdt.ts'
import { placeOf } from '../name.ts'
import { unreadable } from '../schema.ts'
import type { CrdtMap, EventualMap, KeepBothMap, MapConflict } from './eventual-map.ts'
import { defineMap, type MapDefinition, type TroupeMap } from './map.ts'

/** How a map was defined: without options, with `consistency: 'eventual'`, or with `consensus: 'paxos'`. */
export type MapKind = 'strong' | 'eventual' | 'paxos'

export const MAP_KINDS: readonly ['strong', 'eventual', 'paxos'] = ['strong', 'eventual', 'paxos']

interface KindWriteOptions extends CallOptions, ExpiryOptions {
  readonly ifRevision?: Revision
  /** Names the values that the write replaces. Only eventually consistent maps take it. */
  readonly context?: string
  /** The older values that stay in conflict with the written one, the newest first. Only such maps take them. */
  readonly others?: readonly unknown[]
}

interface KindScanOptions extends CallOptions {
  readonly prefix?: string
  readonly from?: string
  readonly until?: string
  readonly limit?: number
}

/** An entry of a map. Its revision is 0 in an eventually consistent map, which has none. */
export interface KindEntry {
  readonly key: string
  readonly value: unknown
  readonly revision: Revision
  /** The older values of a key whose values are in conflict, the newest first. Programs may read or merge all of them. */
  readonly others?: readonly unknown[]
  /** The remaining time of the key in milliseconds, if it expires. */
  readonly ttl?: Millis
}

/** The calls that maps of all kinds have. */
export interface KindMap {
  get(key: string, options?: CallOptions): Promise<Omit<KindEntry, 'key'> | undefined>
  set(key: string, value: unknown, options?: KindWriteOptions): Promise<Pick<KindEntry, 'revision'>>
  delete(key: string, options?: KindWriteOptions): Promise<Pick<KindEntry, 'revision'> & { readonly existed: boolean }>
  scan(options?: KindScanOptions): AsyncIterable<KindEntry>
}

export interface MapOpener {
  map(definition: MapDefinition<unknown>): object
}

interface Place {
  readonly name: string
  readonly placement?: string
}

/** Returns the handle of a map. */
export function mapOfKind(opener: MapOpener, kind: MapKind, place: Place): KindMap {
  const { name, ...options } = place
  if (kind === 'strong') return open(opener, defineMap(name, options))
  if (kind === 'paxos') return open(opener, defineMap(unplaced(place), { consensus: 'paxos' }))
  return withAllValues(opener, place)
}

/** Returns a map whose conflicts can be listed and settled, whichever `merge` programs have chosen. */
export function eventualMap(opener: MapOpener, place: Place): EventualMap<unknown> {
  return open(opener, defineMap(unplaced(place), { consistency: 'eventual', merge: 'last-writer-wins' }))
}

function open<Handle>(opener: MapOpener, definition: object): Handle {
  return opener.map(definition as MapDefinition<unknown>) as Handle
}

/** Returns the name of a map that cannot have a placement. Ignoring one would reach another map. */
function unplaced({ name, placement }: Place): string {
  if (placement === undefined) return name
  const remedy = 'only strong maps have one'
  throw badArgument('the name of the map', 'without a placement', `${name}@${placement}`, { remedy })
}

/** Whether a scan has yielded a `crdt` value, which tools cannot read because they do not know its type. */
export function hasCrdtValue(entry: { readonly value?: unknown }): boolean {
  try {
    void entry.value
    return false
  } catch (error) {
    return isTroupeError(error, 'CONFLICT')
  }
}

interface AllValues {
  readonly values: readonly unknown[]
  readonly ttl?: Millis
}

/** Tools do not know the `merge` of a map. So they read all values of a key, of which programs make one. */
function withAllValues(opener: MapOpener, place: Place): KindMap {
  const newest = eventualMap(opener, place)
  const all = open<KeepBothMap<unknown>>(opener, defineMap(place.name, { consistency: 'eventual', merge: 'keep-both' }))
  const revision = 0n
  const entryOf = ({ values: [value, ...others], ttl }: AllValues): Omit<KindEntry, 'key'> => ({
    value,
    revision,
    ...defined({ others: others.length === 0 ? undefined : others, ttl }),
  })
  const scanned = (entry: AllValues & { readonly key: string }): KindEntry => {
    const { key } = entry
    try {
      return { key, ...entryOf(entry) }
    } catch (error) {
      return unreadable({ key, revision, ...defined({ ttl: entry.ttl }) }, error)
    }
  }
  return {
    get: async (key, options) => {
      const found = await all.get(key, options)
      return found && entryOf(found)
    },
    set: async (key, value, { others = [], ...options } = {}) => {
      const [oldest, ...newer] = [value, ...others].reverse()
      await allEnded([newest.set(key, oldest, options), ...newer.map((one) => all.set(key, one, options))])
      return { revision }
    },
    delete: async (key, options) => ({ existed: (await newest.delete(key, options)).existed, revision }),
    async *scan(options) {
      for await (const entry of all.scan(options)) yield scanned(entry)
    },
  }
}

/** Marks the name of a map that is sharded by hash, so that it is not taken for a short name. */
export const HASH_PLACEMENT = '+hash'
/** How long to wait for the list of maps. The list needs all shards, but a call may need only one. */
const PATIENCE_MS: Millis = 2000

/** A map with keys, by its full name. */
export interface ListedMap {
  readonly name: string
  readonly kind: MapKind
}

export interface MapLister extends MapOpener {
  maps(options: CallOptions): Promise<readonly ListedMap[]>
}

/** Returns the maps with keys that have this name and a placement or another kind; none if the plain map has keys. */
export async function mapsNamed(lister: MapLister, name: string, given: CallOptions): Promise<readonly ListedMap[]> {
  const options = { ...given, timeout: Math.min(PATIENCE_MS, given.timeout ?? PATIENCE_MS) }
  const plain = lister.map(defineMap(name)) as TroupeMap<unknown>
  for await (const _ of plain.scan({ ...options, limit: 1, read: 'local', onMissing: () => {} })) return []
  const all = (await lister.maps(options)).filter((map) => placeOf(map.name).name === name)
  if (all.some((map) => map.name === name && map.kind === 'strong')) return []
  return all.toSorted((one, other) => (one.name < other.name ? -1 : 1))
}

export interface Resolution {
  readonly map: string
  readonly key: string
  /** The register within a `crdt` value; see `ConflictingValue`. It may be omitted if only one has a conflict. */
  readonly path: string | undefined
  /** The `context` of the conflict that the caller has seen. Default: the present one. */
  readonly context?: string | undefined
  readonly value: unknown
}

/** Replaces the values that are in conflict. Returns their number: 0 if the key has no conflict, and stays as it is. */
export async function settleConflict(opener: MapOpener, resolution: Resolution, options: CallOptions): Promise<number> {
  const { map: name, key, value } = resolution
  const map = eventualMap(opener, { name })
  for await (const conflict of map.conflicts({ ...options, from: key, limit: 1 })) {
    if (conflict.key !== key) break
    if ((resolution.context ?? conflict.context) !== conflict.context)
      throw new TroupeError('CONFLICT', `the values of the key '${key}' have changed: look at them again`)
    const path = pathIn(conflict, resolution.path)
    if (path === '') await map.set(key, value, { ...options, context: conflict.context })
    else await registerMap(opener, name, path).change(key, (register) => register.set(value), options)
    return conflict.values.filter((one) => one.path === path).length
  }
  return 0
}

function pathIn({ key, values }: MapConflict<unknown>, given: string | undefined): string {
  const paths = [...new Set(values.map(({ path }) => path))]
  const chosen = given ?? (paths.length === 1 ? paths[0] : undefined)
  if (chosen !== undefined && paths.includes(chosen)) return chosen
  // Do not list the paths: they are parts of the value, which the caller may have no right to read.
  const remedy = 'choose one that the list of conflicts shows'
  throw badArgument('path', `that of a conflict in the key '${key}'`, given, { remedy })
}

function registerMap(opener: MapOpener, name: string, path: string): CrdtMap<unknown, RegisterDraft<unknown>> {
  const definition: unknown = defineMap(name, { consistency: 'eventual', merge: registerAt(path) })
  return opener.map(definition as MapDefinition<unknown>) as CrdtMap<unknown, RegisterDraft<unknown>>
}
