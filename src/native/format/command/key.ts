/** The commands that let keys expire, or read and change a key in one step, and the query for caches. */

import { ByteReader, type ByteWriter } from '../../../base/binary/bytes.ts'
import { type KeyInterval, readInterval, withInterval, writeInterval } from '../../../base/key/key-interval.ts'
import type { Millis } from '../../../base/time.ts'
import type { Demand, ExpiryOptions } from '../../../contract/contract.ts'
import { rateOf } from '../../../contract/convention/rate.ts'
import type { LeaderMicros } from './batch.ts'
import { ANSWER_HEAD_BYTES, COMMAND, encodeSet, QUERY, type SetCommand } from './command.ts'
import { MARK_COMMAND } from './map-mark.ts'

/**
 * Each kind but `evict` has the body of a `set`, followed by a {@link Lifetime}, and can be a part of a transaction. The
 * number of the reply is the revision of the change, unless it is named here. Some replies have *extra* bytes after it.
 *
 * - `put` is a `set` with a lifetime.
 * - `touch` gives a present key the lifetime. Its value is empty.
 * - `increment` has the value `[by f64, min f64, max f64]`. Extra: `[sum f64, ttl u53]`. With `conflict`, the present
 *   count stands in place of the sum; NaN if the key has another value.
 * - `swap` is a `put`, and `swapOut` a `delete`. Extra: the former `[revision u53, ttl u53, value]`.
 * - `throttle` has the value `[interval f64, burst f64, cost f64]`. Number: the microseconds until the key would have
 *   all units again after the request. Version 0.3.0 sends it.
 * - `evict` `[map text]`, then `[key text, revision u53]` for each key, removes the keys that still have these revisions.
 *   Number: how many.
 *
 * These need level 4, and the following ones level 5.
 *
 * - `take` has the value `[units f64, micros f64, burst f64, cost f64]`. Number and extra `[part u53]`: see `Used`.
 * - `guard` guards an absent key for the lifetime. Its value is empty. Number: that of the guard. `conflict`: the key is
 *   present.
 * - `fill` is a `put` whose condition is the number of the key's guard.
 */
export const KEY_COMMAND = {
  put: 37,
  touch: 38,
  increment: 39,
  swap: 40,
  swapOut: 41,
  throttle: 42,
  evict: 43,
  take: 44,
  guard: 45,
  fill: 46,
} as const

/** Whether a command has the body of a `put`. */
export function hasLifetime(kind: number): boolean {
  return kind >= KEY_COMMAND.put && kind <= KEY_COMMAND.fill && kind !== KEY_COMMAND.evict
}

/** Whether a command, or a part of a transaction, begins with a condition, a map and a key. */
export function isKeyed(kind: number): boolean {
  const isPlain = kind === COMMAND.set || kind === COMMAND.delete || kind === COMMAND.splice || kind === COMMAND.expect
  return isPlain || hasLifetime(kind) || kind === MARK_COMMAND.convey || kind === MARK_COMMAND.conveySince
}

/**
 * A u53 that says when a written key expires: twice its time to live in microseconds (0 for never), and 1 more if a present
 * key keeps its own expiry.
 */
export type Lifetime = number

export function lifetimeOf({ ttl, keepTtl }: ExpiryOptions): Lifetime {
  const micros = ttl === undefined || ttl === Number.POSITIVE_INFINITY ? 0 : Math.max(1, Math.round(ttl * 1000))
  return 2 * micros + (keepTtl === true ? 1 : 0)
}

/** The time at which a key expires; {@link NO_EXPIRY} for never. */
export type ExpiryTime = LeaderMicros
export const NO_EXPIRY: ExpiryTime = 0

/** @param present the expiry of the key; undefined if the key is absent */
export function expiryAfter(lifetime: Lifetime, time: LeaderMicros, present: ExpiryTime | undefined): ExpiryTime {
  if (present !== undefined && lifetime % 2 === 1) return present
  return lifetime < 2 ? NO_EXPIRY : Math.min(time + Math.floor(lifetime / 2), Number.MAX_SAFE_INTEGER)
}

/** The remaining time of a key that has not expired, as replies have it: in whole milliseconds, and 0 for no expiry. */
export function ttlAt(expiresAt: ExpiryTime, time: LeaderMicros): Millis {
  return expiresAt === NO_EXPIRY ? 0 : Math.ceil((expiresAt - time) / 1000)
}

export interface PutCommand extends SetCommand {
  readonly lifetime: Lifetime
}

export function encodePut(writer: ByteWriter, command: PutCommand): void {
  encodeSet(writer, command)
  writer.u53(command.lifetime)
}

/** The kind of the command that writes a key. Nodes of all levels know the one without a lifetime. */
export function kindOfWrite({ lifetime }: Pick<PutCommand, 'lifetime'>): number {
  return lifetime === 0 ? COMMAND.set : KEY_COMMAND.put
}

/** Writes the body of the command of {@link kindOfWrite}. */
export function encodeWrite(writer: ByteWriter, command: PutCommand): void {
  if (command.lifetime === 0) encodeSet(writer, command)
  else encodePut(writer, command)
}

/** Writes the value of an `increment` or a `throttle`. */
export function encodeOperands(writer: ByteWriter, first: number, second: number, third: number): void {
  writer.f64(first)
  writer.f64(second)
  writer.f64(third)
}

export function readDemand(reader: ByteReader): Demand {
  return { intervalMicros: reader.f64(), burst: reader.f64(), cost: reader.f64() }
}

/** Writes the value of a `take`. */
export function encodeTake(writer: ByteWriter, demand: Demand): void {
  const { units, micros } = rateOf(demand)
  for (const operand of [units, micros, demand.burst, demand.cost]) writer.f64(operand)
}

export function readTake(reader: ByteReader): Required<Demand> {
  const rate = { units: reader.f64(), micros: reader.f64() }
  return { intervalMicros: Math.ceil(rate.micros / rate.units), rate, burst: reader.f64(), cost: reader.f64() }
}

/** A key that a cache may drop. */
export interface UsedKey {
  readonly key: string
  readonly revision: number
  /** How long ago the key was last read or written. The clocks of shards differ, so their times could not be compared. */
  readonly idle: LeaderMicros
  /** The size of the key and its value. */
  readonly bytes: number
}

/** The size of a map in one shard, and the keys that were used longest ago, the oldest first. */
export interface Usage {
  readonly keys: number
  readonly bytes: number
  readonly oldest: readonly UsedKey[]
}

/** The part of the query for a {@link Usage} that only nodes of level 5 understand. */
export interface UsageTerms {
  /** The answer lists the keys above this size first, as the longest idle. 0 for no such size. */
  readonly hugeBytes: number
  /** The intervals that a range shard must own, and whose keys it counts. Without any, it counts all that it owns. */
  readonly intervals: readonly KeyInterval[]
  /** Keys that count as read now. */
  readonly used: readonly string[]
}

/** Encodes the query for a {@link Usage}. From the first one on, the replica notes the reads of the map. */
export function encodeUsageQuery(writer: ByteWriter, map: string, limit: number, terms: UsageTerms): void {
  writer.u8(QUERY.usage)
  writer.text(map)
  writer.u32(limit)
  writer.u53(terms.hugeBytes)
  writer.u32(terms.intervals.length)
  for (const interval of terms.intervals) writeInterval(writer, interval)
  for (const key of terms.used) writer.text(key)
}

/** Reads a query for a {@link Usage} from behind its map up to the used keys. */
export function readUsageQuery(reader: ByteReader): Omit<UsageTerms, 'used'> & { readonly limit: number } {
  const limit = reader.u32()
  const hugeBytes = reader.u53()
  const intervals: KeyInterval[] = []
  for (let left = reader.u32(); left > 0; left--) intervals.push(readInterval(reader))
  return { limit, hugeBytes, intervals: intervals.reduce(withInterval, []) }
}

/** Writes the answer after its head. */
export function writeUsage(writer: ByteWriter, { keys, bytes, oldest }: Usage): void {
  writer.u53(keys)
  writer.u53(bytes)
  for (const used of oldest) {
    writer.text(used.key)
    for (const field of [used.revision, used.idle, used.bytes]) writer.u53(field)
  }
}

export function decodeUsage(answer: Uint8Array): Usage {
  const reader = new ByteReader(answer, ANSWER_HEAD_BYTES)
  const [keys, bytes] = [reader.u53(), reader.u53()]
  const oldest: UsedKey[] = []
  while (reader.remaining > 0)
    oldest.push({ key: reader.text(), revision: reader.u53(), idle: reader.u53(), bytes: reader.u53() })
  return { keys, bytes, oldest }
}

export function encodeEvict(writer: ByteWriter, map: string, keys: readonly UsedKey[]): void {
  writer.text(map)
  for (const { key, revision } of keys) {
    writer.text(key)
    writer.u53(revision)
  }
}
