/** Maps of any kind, for tools that know only the name of a map and how it was defined. */

import { isTroupeError } from '../base/error.ts'
import type { CallOptions, Revision } from '../driver/contract.ts'
import type { EventualMap } from './eventual-map.ts'
import { defineMap, type MapDefinition } from './map.ts'

/** How a map was defined: without options, with `consistency: 'eventual'`, or with `consensus: 'paxos'`. */
export type MapKind = 'strong' | 'eventual' | 'paxos'

export const MAP_KINDS: readonly ['strong', 'eventual', 'paxos'] = ['strong', 'eventual', 'paxos']

interface KindWriteOptions extends CallOptions {
  readonly ifRevision?: Revision
  /** Names the values that the write replaces. Only eventually consistent maps take it. */
  readonly context?: string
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

/** Returns the handle of a map. Of an eventually consistent map, it reads the newest values. */
export function mapOfKind(opener: MapOpener, kind: MapKind, place: Place): KindMap {
  const { name, ...options } = place
  if (kind === 'strong') return opener.map(defineMap(name, options)) as KindMap
  const open = (definition: unknown): object => opener.map(definition as MapDefinition<unknown>)
  if (kind === 'paxos') return open(defineMap(name, { consensus: 'paxos' })) as KindMap
  return withRevisions(eventualMap(opener, place))
}

/** Returns a map whose conflicts can be listed and settled, whichever `merge` programs have chosen. */
export function eventualMap(opener: MapOpener, { name }: Place): EventualMap<unknown> {
  const definition: unknown = defineMap(name, { consistency: 'eventual', merge: 'last-writer-wins' })
  return opener.map(definition as MapDefinition<unknown>) as EventualMap<unknown>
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

function withRevisions(map: EventualMap<unknown>): KindMap {
  const revision = 0n
  return {
    get: async (key, options) => {
      const found = await map.get(key, options)
      return found && { value: found.value, revision }
    },
    set: async (key, value, options) => {
      await map.set(key, value, options)
      return { revision }
    },
    delete: async (key, options) => ({ existed: (await map.delete(key, options)).existed, revision }),
    async *scan(options) {
      // Reading the value of an entry can throw, so leave that to the caller.
      for await (const entry of map.scan(options)) yield Object.assign(entry, { revision })
    },
  }
}
