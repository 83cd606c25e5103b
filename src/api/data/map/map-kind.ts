/** Opens and repairs maps of any kind, for tools that do not have their definitions. */

import { badArgument, defined } from '../../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { allEnded } from '../../../call/steps.ts'
import type { CallOptions, ExpiryOptions, Revision } from '../../../contract/contract.ts'
import { type RegisterDraft, registerAt } from '../crdt/crdt.ts'
import { placeOf } from '../name.ts'
import { unreadable } from '../schema.ts'
import type { KnownMap, MapOpener } from './catalogue.ts'
import type { CrdtMap, EventualMap, KeepBothMap, MapConflict } from './eventual-map.ts'
import { defineMap, type MapDefinition, type TroupeMap } from './map.ts'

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
  get(key: string, options?: CallOptions): Promise<(Omit<KindEntry, 'key'> & { readonly context?: string }) | undefined>
  set(key: string, value: unknown, options?: KindWriteOptions): Promise<Pick<KindEntry, 'revision'>>
  delete(key: string, options?: KindWriteOptions): Promise<Pick<KindEntry, 'revision'> & { readonly existed: boolean }>
  scan(options?: KindScanOptions): AsyncIterable<KindEntry>
}

/** Marks the definition of a tool, which says nothing about the definitions of programs. */
export interface ToolDefinition extends MapDefinition<unknown> {
  readonly isOfTool: true
}

/** Returns the handle of a map. It shows all values of a key whose values are in conflict. */
export function mapOfKind(opener: MapOpener, map: KnownMap): KindMap {
  return map.kind === 'eventual' ? withAllValues(opener, map) : (opener.map(toolDefinition(map)) as KindMap)
}

/**
 * Returns the library's handle of a map. It shows the newest of the values in conflict, and refuses the calls and options
 * that its kind does not have, with a coded error.
 */
export function handleOf(opener: MapOpener, map: KnownMap): TroupeMap<unknown> {
  return opener.map(toolDefinition(map)) as TroupeMap<unknown>
}

/** Returns a map whose conflicts can be listed and settled, whichever `merge` programs have chosen. */
export function eventualMap(opener: MapOpener, name: string): EventualMap<unknown> {
  return opener.map(toolDefinition({ name, kind: 'eventual' })) as EventualMap<unknown>
}

/** @param merge counts only for an eventually consistent map */
export function toolDefinition(map: KnownMap, merge: unknown = 'last-writer-wins'): ToolDefinition {
  const { name, ...place } = placeOf(map.name)
  // Ignoring a placement would reach another map.
  if (map.kind !== 'strong' && place.placement !== undefined)
    throw badArgument('the name of the map', 'without a placement', map.name, { remedy: 'only strong maps have one' })
  const kinds = { strong: place, eventual: { consistency: 'eventual', merge }, paxos: { consensus: 'paxos' } }
  const options: object = { ...kinds[map.kind], ...defined({ ttl: map.ttl, limit: map.limit }) }
  return { ...defineMap(name, options), isOfTool: true }
}

/** Whether a scan has yielded a `crdt` value, which tools cannot read because they do not know its type. */
export function hasCrdtValue(entry: { readonly value?: unknown }): boolean {
  try {
    Reflect.get(entry, 'value')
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
function withAllValues(opener: MapOpener, map: KnownMap): KindMap {
  const newest = opener.map(toolDefinition(map)) as EventualMap<unknown>
  const all = opener.map(toolDefinition(map, 'keep-both')) as KeepBothMap<unknown>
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
      // The context is not enumerable, so that commands do not print it.
      return found && Object.defineProperty(entryOf(found), 'context', { get: () => found.context })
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
  const map = eventualMap(opener, name)
  for await (const conflict of map.conflicts({ ...options, from: key, limit: 1 })) {
    if (conflict.key !== key) break
    if ((resolution.context ?? conflict.context) !== conflict.context)
      throw new TroupeError('CONFLICT', `the values of the key '${key}' have changed: look at them again`)
    const path = pathIn(conflict, resolution.path)
    const write = { ...options, ...(await keptExpiry(opener, resolution, options)) }
    if (path === '') await map.set(key, value, { ...write, context: conflict.context })
    else await registerMap(opener, name, path).change(key, (register) => register.set(value), write)
    return conflict.values.filter((one) => one.path === path).length
  }
  return 0
}

/** Returns the options with which a write keeps the expiry of its key. Only a scan tells that of a `crdt` value. */
async function keptExpiry(
  opener: MapOpener,
  { map: name, key }: Resolution,
  options: CallOptions,
): Promise<ExpiryOptions> {
  for await (const entry of mapOfKind(opener, { name, kind: 'eventual' }).scan({ ...options, from: key, limit: 1 }))
    if (entry.key === key) return entry.ttl === undefined ? {} : { ttl: entry.ttl, keepTtl: true }
  throw new TroupeError('CONFLICT', `the key '${key}' has just expired or was deleted: look at it again`)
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
  return opener.map(toolDefinition({ name, kind: 'eventual' }, registerAt(path))) as CrdtMap<
    unknown,
    RegisterDraft<unknown>
  >
}
