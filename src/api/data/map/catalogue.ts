/**
 * The catalogue has the facts about maps that their keys do not tell. The list of maps already shows the kind, sharding
 * and placement of each map with keys. See docs/decisions/0065-the-data-is-the-catalogue.md.
 */

import { unlessMalformed } from '../../../base/binary/bytes.ts'
import type { ErrorCode } from '../../../base/error.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { CATALOGUE } from '../../../contract/convention/catalogue.ts'
import { placeOf } from '../name.ts'
import type { Lifetime } from './expiry.ts'
import { defineMap, type MapDefinition, type TroupeMap } from './map.ts'

/** How a map was defined: without options, with `consistency: 'eventual'`, or with `consensus: 'paxos'`. */
export type MapKind = 'strong' | 'eventual' | 'paxos'

/** Identifies the keys of a map. Maps that differ in one of these members have different keys. */
export interface MapIdentity {
  /** The full name, with the placement or sharding: `credits@shop`, `events@+range`. */
  readonly name: string
  readonly kind: MapKind
}

/** A map with the `ttl` and `limit` that programs give it. */
export interface KnownMap extends MapIdentity, Lifetime {}

export interface MapOpener {
  map(definition: MapDefinition<unknown>): object
}

/** The names of the maps that store entities begin with this. */
export const ENTITY_PREFIX = 'troupe/entity/'

/**
 * The topic of an entry in the catalogue. An entry names maps with the same short name.
 * - `defined`: the maps that have a `ttl` or a `limit`, or that a conversion has filled. If the engine
 *   cannot list maps, those with a placement.
 * - `accepted`: the maps that share the name on purpose.
 * - `converting`: a conversion that has not ended; see {@link Converting}.
 */
export type Topic = 'defined' | 'accepted' | 'converting'

export function catalogueOf<Value = readonly KnownMap[]>(opener: MapOpener): TroupeMap<Value> {
  return opener.map(defineMap(CATALOGUE)) as TroupeMap<Value>
}

/** Whether a name belongs to Troupe itself, whose definitions do not change. Those of entities do. */
export function isOwnMap(name: string): boolean {
  return name.startsWith('troupe/') && !name.startsWith(ENTITY_PREFIX)
}

export function entryKey(topic: Topic, name: string): string {
  return `${topic} ${shortName(name)}`
}

/** Reads all entries of a topic, by the short names of their maps. Leaves out those that a disk has damaged. */
export async function readTopic<Value = readonly KnownMap[]>(
  opener: MapOpener,
  topic: Topic,
  options: CallOptions,
): Promise<ReadonlyMap<string, Value>> {
  const prefix = entryKey(topic, '')
  const found = new Map<string, Value>()
  for await (const entry of catalogueOf<Value>(opener).scan({ ...options, prefix })) {
    unlessMalformed(() => found.set(entry.key.slice(prefix.length), entry.value))
  }
  return found
}

/** The name of a map without its placement or sharding. */
export function shortName(name: string): string {
  return placeOf(name).name
}

export function isSameMap(one: MapIdentity, other: MapIdentity): boolean {
  return one.name === other.name && one.kind === other.kind
}

/** Names a map as the command line does, such as `credits@shop` or `carts --kind eventual`. */
export function mapWords({ name, kind }: MapIdentity): string {
  return kind === 'strong' ? name : `${name} --kind ${kind}`
}

/** Like `mapWords`, but never a short name, which can mean any map of that name. */
export function fullWords(map: MapIdentity): string {
  return map.kind === 'strong' && !map.name.includes('@') ? `${map.name}@+hash` : mapWords(map)
}

/** The entry of the topic `converting`. */
export interface Converting {
  readonly from: MapIdentity
  readonly to: MapIdentity
  /** After `checking` come `copying` and `moved`, or `undoing`. */
  readonly phase: 'checking' | 'copying' | 'moved' | 'undoing'
  /** Whether the target had no keys when the copying began. It then has only copies, which a cancellation may delete. */
  readonly wasEmpty?: boolean
  /** How many keys have moved. */
  readonly keys?: number
  /** Why the conversion is undone. */
  readonly reason?: { readonly code: ErrorCode; readonly message: string }
}

/** Returns the command line that moves the keys of one map to another. */
export function convertCommand({ from, to }: Pick<Converting, 'from' | 'to'>): string {
  const { placement = '+hash' } = placeOf(to.name)
  const place = placement.startsWith('+') ? `--sharding ${placement.slice(1)}` : `--placement ${placement}`
  const target = to.kind === 'strong' ? place : `--to-kind ${to.kind}`
  return `troupe map convert ${fullWords(from)} ${target}${from.kind === 'strong' && to.kind === 'strong' ? '' : ' --stopped'}`
}
