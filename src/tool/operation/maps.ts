/** The operations on maps. */

import type { MapOpener } from '../../api/data/map/catalogue.ts'
import type { MapConflict } from '../../api/data/map/eventual-map.ts'
import type { MapScanOptions, MapWatchOptions, TroupeMap } from '../../api/data/map/map.ts'
import { eventualMap, type KindMap, settleConflict } from '../../api/data/map/map-kind.ts'
import { defined } from '../../base/argument.ts'
import { TTL_LIMIT_MS } from '../../base/limit.ts'
import type { Millis } from '../../base/time.ts'
import type { Revision } from '../../contract/contract.ts'
import { MAP } from './dataset.ts'
import {
  type Field,
  type FieldsOf,
  field,
  flag,
  LIMIT,
  optionalInteger,
  optionalText,
  required,
  text,
} from './field.ts'
import { type ClusterList, clusterList, type Method, method, type Operation, type WithValue } from './operation.ts'
import { duration } from './time-field.ts'

/** A map of any kind. It refuses the calls and options that its kind does not have, with a coded error. */
export type AnyMap = TroupeMap<unknown>

type Keyed = { readonly key: string }
type Conditional = Keyed & { readonly ifRevision?: Revision }
type Expiring = { readonly ttl?: Millis; readonly keepTtl?: true }
type Counting = { readonly by?: number; readonly min?: number; readonly max?: number; readonly ttl?: Millis }
type Keys = { readonly keys: readonly string[] }
type Entries = { readonly entries: readonly (readonly [key: string, value: unknown])[] }
export type Reading = { readonly read?: 'linearizable' | 'local' | { readonly maxStaleness: Millis } }
type Prefixed = { readonly prefix?: string | undefined }
type Listed = Prefixed & { readonly limit?: number }
type Bounds = Pick<MapScanOptions, 'from' | 'until'>
type InContext = { readonly context?: string }

export const PREFIX: Field<string | undefined> = optionalText('Only keys that begin with this.')

const KEY = text('The key.')
const CONDITIONAL: FieldsOf<Conditional> = {
  key: KEY,
  ifRevision: field(
    optionalText(
      'Write only if the key has this revision, else fail with CONFLICT. 0: only if the key is absent. Not for eventually consistent maps.',
      'N',
    ),
    'a revision (digits)',
    (digits) => (/^\d{1,20}$/.test(digits) && BigInt(digits) < 2n ** 64n ? BigInt(digits) : undefined),
  ),
}
const KEEP_TTL = flag('A present key keeps its own expiry. `ttl` then counts only for a new key.')
const EXPIRING: FieldsOf<Expiring> = {
  ttl: timeToLive(
    'Let the key expire after this long, such as 30s or 7d, or never. Default: as programs define the map.',
  ),
  keepTtl: { ...KEEP_TTL, read: (given) => KEEP_TTL.read(given) || undefined },
}

export const LIST_MAPS: ClusterList<'maps'> = clusterList('maps', 'list the maps and the number of their keys')

export const GET_KEY: Method<Pick<KindMap, 'get'>, 'get', Keyed, Reading> = {
  summary: 'show the value of a key',
  fields: { key: KEY },
  call: (map, { key, ...options }) => map.get(key, options),
}

export const SET_KEY: Method<AnyMap, 'set', Conditional & Expiring, WithValue & InContext> = {
  summary: 'store a value',
  fields: { ...CONDITIONAL, ...EXPIRING },
  call: (map, { key, value, ...options }) => map.set(key, value, options),
}

export const DELETE_KEY: Method<AnyMap, 'delete', Conditional, InContext> = {
  summary: 'remove a key',
  fields: CONDITIONAL,
  call: (map, { key, ...options }) => map.delete(key, options),
}

export const TOUCH_KEY: Method<AnyMap, 'touch', Conditional & { readonly ttl: Millis }> = {
  summary: 'set or remove the time to live of a key',
  fields: {
    key: KEY,
    ttl: required(timeToLive('Let the key expire this long from now, or never.')),
    ifRevision: CONDITIONAL.ifRevision,
  },
  call: async (map, { key, ttl, ...options }) => {
    const { existed, revision, receipt } = await map.touch(key, ttl, options)
    // An eventually consistent map has no revisions.
    return { existed, revision: revision ?? 0n, receipt }
  },
}

export const INCREMENT: Method<AnyMap, 'increment', Keyed & Counting> = {
  summary: 'add an integer to a counter, and show the sum',
  fields: {
    key: KEY,
    by: optionalInteger('The number to add, which may be negative. Default: 1.', Number.MIN_SAFE_INTEGER),
    min: optionalInteger('Fail with CONFLICT if the sum would be lower.', Number.MIN_SAFE_INTEGER),
    max: optionalInteger('Fail with CONFLICT if the sum would be higher.', Number.MIN_SAFE_INTEGER),
    ttl: timeToLive('Let a new key expire after this long. A present key keeps its own expiry.'),
  },
  call: (map, { key, by, ...options }) => map.increment(key, by, options),
}

export const GET_AND_SET: Method<AnyMap, 'getAndSet', Conditional & Expiring, WithValue> = {
  summary: 'store a value, and show the one that it replaces',
  fields: SET_KEY.fields,
  call: (map, { key, value, ...options }) => map.getAndSet(key, value, options),
}

export const GET_AND_DELETE: Method<AnyMap, 'getAndDelete', Conditional> = {
  summary: 'remove a key, and show its value',
  fields: CONDITIONAL,
  call: (map, { key, ...options }) => map.getAndDelete(key, options),
}

export const GET_MANY: Method<AnyMap, 'getMany', object, Keys & Reading> = {
  summary: 'show several keys with their values',
  fields: {},
  call: (map, { keys, ...options }) => map.getMany(keys, options),
}

export const SET_MANY: Method<AnyMap, 'setMany', Expiring, Entries> = {
  summary: 'store several values',
  fields: EXPIRING,
  call: (map, { entries, ...options }) => map.setMany(entries, options),
}

export const DELETE_MANY: Method<AnyMap, 'deleteMany', object, Keys> = {
  summary: 'remove several keys',
  fields: {},
  call: (map, { keys, ...options }) => map.deleteMany(keys, options),
}

export const CLEAR_MAP: Method<AnyMap, 'clear'> = method('clear', 'delete a map with all its keys')

export const SCAN_MAP: Method<AnyMap, 'scan', Listed, Bounds & Reading & Pick<MapScanOptions, 'reverse'>> = {
  summary: 'show keys and values in key order',
  fields: { prefix: PREFIX, limit: LIMIT },
  call: (map, options) => map.scan(defined(options)),
}

export const WATCH_MAP: Method<AnyMap, 'watch', Prefixed, Pick<MapWatchOptions, 'from'>> = {
  summary: 'show changes as they happen',
  fields: { prefix: PREFIX },
  call: (map, { timeout: _timeout, ...options }) => map.watch(defined(options)),
}

export const LIST_CONFLICTS: Operation<
  MapOpener,
  Listed & { readonly map: string },
  AsyncIterable<MapConflict<unknown>>,
  Bounds
> = {
  summary: 'list the keys of an eventually consistent map whose values are in conflict',
  fields: { map: MAP, ...SCAN_MAP.fields },
  call: (troupe, { map, ...options }) => eventualMap(troupe, map).conflicts(defined(options)),
}

export const SETTLE_CONFLICT: Operation<
  MapOpener,
  Keyed & { readonly map: string; readonly path?: string },
  Promise<number>,
  WithValue & InContext
> = {
  summary: 'replace the values of a key that are in conflict',
  fields: {
    map: MAP,
    key: KEY,
    path: optionalText('The register within a `crdt` value, if several have a conflict.', 'PATH'),
  },
  call: (troupe, { map, key, path, context, value, ...options }) =>
    settleConflict(troupe, { map, key, path, context, value }, options),
}

/** The text `never` becomes Infinity. */
function timeToLive(help: string): Field<Millis | undefined> {
  const finite = duration(help, 1, TTL_LIMIT_MS)
  const read: typeof finite.read = ({ wrong, ...given }) =>
    finite.read({ ...given, wrong: (rule, got) => wrong(`${rule}, or 'never'`, got) })
  return { ...finite, read: (given) => (given.texts.at(-1) === 'never' ? Number.POSITIVE_INFINITY : read(given)) }
}
