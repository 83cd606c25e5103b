/** Maps of any kind, for tools that know only the name of a map and how it was defined. */

import { badArgument } from '../../base/argument.ts'
import { isTroupeError } from '../../base/error.ts'
import { allEnded } from '../../call/steps.ts'
import type { CallOptions, Revision } from '../../contract/contract.ts'
import type { EventualMap, KeepBothMap } from './eventual-map.ts'
import { defineMap, type MapDefinition } from './map.ts'
import { unreadable } from './unreadable.ts'

/** How a map was defined: without options, with `consistency: 'eventual'`, or with `consensus: 'paxos'`. */
export type MapKind = 'strong' | 'eventual' | 'paxos'

export const MAP_KINDS: readonly ['strong', 'eventual', 'paxos'] = ['strong', 'eventual', 'paxos']

interface KindWriteOptions extends CallOptions {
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

/** Tools do not know the `merge` of a map. So they read all values of a key, of which programs make one. */
function withAllValues(opener: MapOpener, place: Place): KindMap {
  const newest = eventualMap(opener, place)
  const all = open<KeepBothMap<unknown>>(opener, defineMap(place.name, { consistency: 'eventual', merge: 'keep-both' }))
  const revision = 0n
  const entryOf = ([value, ...others]: readonly unknown[]): Omit<KindEntry, 'key'> =>
    others.length === 0 ? { value, revision } : { value, revision, others }
  const scanned = (entry: { readonly key: string; readonly values: readonly unknown[] }): KindEntry => {
    const { key } = entry
    try {
      return { key, ...entryOf(entry.values) }
    } catch (error) {
      return unreadable({ key, revision }, error)
    }
  }
  return {
    get: async (key, options) => {
      const found = await all.get(key, options)
      return found && entryOf(found.values)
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
