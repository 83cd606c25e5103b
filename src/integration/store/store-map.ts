/** The map behind a store for a framework: its options, and the rules that fit the framework's keys and times into it. */

import { createHash } from 'node:crypto'
import { defineMap, type MapDefinition, type MapOptions, type TroupeMap } from '../../api/data/map/map.ts'
import type { Troupe } from '../../api/runtime/troupe.ts'
import { badArgument, defined, refuseUnknownOptions } from '../../base/argument.ts'
import { checkedDurationOrInfinity, type Duration } from '../../base/duration.ts'
import { TTL_LIMIT_MS } from '../../base/limit.ts'
import type { Millis } from '../../base/time.ts'
import type { CallOptions } from '../../contract/contract.ts'
import { redactFailure } from '../../telemetry/log/redact.ts'

/** The most calls that a store makes at once for a list of keys. */
const BATCH = 256
/** The longest text that a key shows unchanged. With a prefix of this length, a key still fits into 4,096 bytes. */
const PLAIN_LENGTH = 512

/** The result of `await open()`, on any driver whose maps have expiry, counters and watches. */
export interface TroupeWithMaps {
  map(definition: MapDefinition<unknown>): { readonly [Call in 'touch' | 'increment' | 'watch']: unknown }
}

/** Options of every store. */
export interface StoreOptions {
  /** The name of the map with the store's data. Default: the name of the entry, such as `express-session`. */
  readonly name?: string
  /** How long each call waits for the engine before it fails. Default `'10s'`. */
  readonly timeout?: Duration
}

/** Options of a store that can be a cache. `limit` and `cache` are those of `defineMap`. */
export interface CacheStoreOptions extends StoreOptions, Pick<MapOptions, 'limit' | 'cache'> {}

export interface StoreMap<Value> {
  readonly map: TroupeMap<Value>
  /** The options for each call of the map. */
  readonly call: CallOptions
}

interface StoreKind {
  /** The function that makes the store. */
  readonly maker: string
  /** The default name of the map. */
  readonly name: string
  /** The options besides those of every store. */
  readonly options?: readonly string[]
}

/** Checks the arguments of a store, and opens its map. */
export function storeMap<Value>(troupe: TroupeWithMaps, options: CacheStoreOptions, kind: StoreKind): StoreMap<Value> {
  if (typeof troupe?.map !== 'function' || Array.isArray(troupe))
    throw badArgument(`the first argument of ${kind.maker}`, 'a Troupe', troupe, {
      remedy: 'pass `await open()` or `openNow()`',
    })
  refuseUnknownOptions(kind.maker, options, new Set(['name', 'timeout', ...(kind.options ?? [])]))
  const { name = kind.name, timeout, limit, cache } = options
  const call = timeout === undefined ? {} : { timeout: checkedDurationOrInfinity('timeout', timeout, 1) }
  return { map: (troupe as Troupe).map(defineMap<Value>(name, defined({ limit, cache }))), call }
}

/** The nearest time to live that a key can have. */
export function lifetime(duration: Millis): Millis {
  return Math.min(Math.max(Math.ceil(duration), 1), TTL_LIMIT_MS)
}

/**
 * Any text as a part of a key: the text itself, or `#` and its digest if it is too long or malformed. Different texts
 * give different parts.
 */
export function keyPart(text: string): string {
  if (text.length <= PLAIN_LENGTH && text.isWellFormed() && !text.startsWith('#')) return text
  return `#${createHash('sha256').update(text, 'utf16le').digest('base64url')}`
}

/** The prefix of a group of keys. It is never the beginning of another group's prefix. */
export function prefixOf(group: string): string {
  return `${keyPart(group.replace(/[%|]/g, encodeURIComponent))}|`
}

/** Calls `each` for all items, a batch at a time, and resolves with the results in the same order. */
export async function inBatches<Item, Result>(
  items: readonly Item[],
  each: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = []
  for (let at = 0; at < items.length; at += BATCH)
    results.push(...(await Promise.all(items.slice(at, at + BATCH).map(each))))
  return results
}

export async function keysOf<Value>({ map, call }: StoreMap<Value>, prefix: string): Promise<string[]> {
  const keys: string[] = []
  for await (const { key } of map.scan({ ...call, prefix })) keys.push(key)
  return keys
}

/** Deletes each key with this prefix that exists when the call begins. */
export async function deleteAll<Value>({ map, call }: StoreMap<Value>, prefix: string): Promise<void> {
  const keys: string[] = []
  for await (const { key } of map.scan({ ...call, prefix }))
    if (keys.push(key) === BATCH) await map.deleteMany(keys.splice(0), call)
  await map.deleteMany(keys, call)
}

/** Reports a failure that a framework gives the store no way to pass on. */
export function warn(consequence: string, error: unknown): void {
  process.emitWarning(`${consequence}: ${redactFailure(error)}`, { type: 'TroupeWarning' })
}
