/** Defines a map of each kind, with the same calls for all of them. */

import { crdt } from '../../src/api/data/crdt/catalogue.ts'
import type { CrdtMap } from '../../src/api/data/map/eventual-map.ts'
import { defineMap, type MapDefinition, type TroupeMap } from '../../src/api/data/map/map.ts'
import type { StandardSchema } from '../../src/api/data/schema.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'

const consistency = 'eventual'

/** The kinds of maps that have watches and `clear`. */
export const LED_KINDS = ['hash', 'placed', 'range', 'hash-range', 'directory'] as const
export const EVENTUAL_KINDS = [
  'last-writer-wins',
  'keep-both',
  'function',
  'register',
  'counter',
  'flag',
  'set',
] as const
export type LedKind = (typeof LED_KINDS)[number]
export type Kind = LedKind | 'paxos' | (typeof EVENTUAL_KINDS)[number]
/** The kinds whose keys have the value that was written last. */
export const VALUE_KINDS: readonly Kind[] = [
  ...LED_KINDS,
  'paxos',
  'last-writer-wins',
  'keep-both',
  'function',
  'register',
]

const OPTIONS: Readonly<Record<Kind, object>> = {
  hash: {},
  placed: { placement: 'home' },
  range: { sharding: 'range' },
  'hash-range': { sharding: 'hash-range' },
  directory: { sharding: 'directory' },
  paxos: { consensus: 'paxos' },
  'last-writer-wins': { consistency, merge: 'last-writer-wins' },
  'keep-both': { consistency, merge: 'keep-both' },
  function: { consistency, merge: (values: readonly number[]) => values.at(-1) },
  register: { consistency, merge: crdt.register() },
  counter: { consistency, merge: crdt.counter() },
  flag: { consistency, merge: crdt.flag() },
  set: { consistency, merge: crdt.set() },
}
const ASYNC_SCHEMA: StandardSchema = {
  '~standard': { version: 1, vendor: 'troupe', validate: (value) => Promise.resolve({ value }) },
}

interface Options {
  readonly timeout: number
  readonly after?: string
  readonly context?: string
  readonly read?: 'local'
}

interface Found {
  readonly value?: unknown
  readonly values?: readonly unknown[]
  readonly context?: string
}

interface AnyHandle {
  get(key: string, options: Options): Promise<Found | undefined>
  set(key: string, value: number, options: Options): Promise<{ readonly token?: string }>
  delete(key: string, options: Options): Promise<{ readonly token?: string }>
  scan(options: Options): AsyncIterable<{ readonly key: string }>
}

interface AnyDraft {
  readonly set?: (value: number) => void
  readonly add?: (value: number) => void
  readonly enable?: () => void
}

export function isEventual(kind: Kind): boolean {
  return 'consistency' in OPTIONS[kind]
}

export function defineLedMap(kind: LedKind, name: string): MapDefinition<unknown> {
  return defineMap(name, OPTIONS[kind])
}

export function ledMap(troupe: Troupe, kind: LedKind, name: string): TroupeMap<unknown> {
  return troupe.map(defineLedMap(kind, name))
}

export class KindMap {
  readonly kind: Kind
  readonly #handle: AnyHandle
  readonly #isCrdt: boolean

  /** @param hasAsyncSchema whether an asynchronous schema checks the values, if the kind can have one */
  constructor(troupe: Troupe, kind: Kind, name: string, hasAsyncSchema = false) {
    const options = OPTIONS[kind]
    this.kind = kind
    this.#isCrdt = 'merge' in options && typeof options.merge === 'object'
    const schema = hasAsyncSchema && !this.#isCrdt ? { schema: ASYNC_SCHEMA } : {}
    const definition: MapDefinition<unknown> = defineMap(name, { ...options, ...schema } as object)
    this.#handle = troupe.map(definition) as unknown as AnyHandle
  }

  /** Writes a number, or deletes the key. A counter or set adds the number, and a flag is turned on. */
  write(key: string, value: number | undefined, options: Options): Promise<{ readonly token?: string }> {
    if (value === undefined) return this.#handle.delete(key, options)
    if (!this.#isCrdt) return this.#handle.set(key, value, options)
    const change = (draft: AnyDraft): void => (draft.set ?? draft.add ?? draft.enable)?.(value)
    return (this.#handle as unknown as CrdtMap<unknown, AnyDraft>).change(key, change, options)
  }

  /** Resolves with the values of a key, the newest first. */
  async read(
    key: string,
    options: Options,
  ): Promise<{ readonly values: readonly unknown[]; readonly context?: string }> {
    const found = await this.#handle.get(key, options)
    if (found === undefined) return { values: [] }
    const { value, values = [value], context } = found
    return context === undefined ? { values } : { values, context }
  }

  async keys(options: Options): Promise<readonly string[]> {
    const keys: string[] = []
    for await (const { key } of this.#handle.scan(options)) keys.push(key)
    return keys
  }
}
