/** The head of all commands, their statuses, and the commands and queries of maps. */

import { ByteReader, ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import type { SessionId } from '../../../base/identity.ts'
import { type KeyInterval, writeInterval } from '../../../base/key/key-interval.ts'
import type { MapSize } from '../../../contract/model/status.ts'
import type { LeaderMicros } from './batch.ts'

/**
 * The kinds of commands. Command: `[kind u8, session u53, sequence u53, acknowledged u53, body]`. The body of a kind
 * never changes: a new body gets a new kind, and a machine that does not know it answers `unsupported`. `level.ts`
 * explains levels. Kinds by type of table: 1–31 the machine itself · 32–63 map · 64–95 queue · 96–127 topic · 128–159
 * lease · 160–191 interval · 192–223 intent · 224–255 schedule. The kinds of the tables are in their own files
 * (`key.ts`, `queue.ts` and so on).
 *
 * - `transaction` has several parts, all or none: see `transaction.ts`.
 * - `refuse` takes the place of a command that the leader refused: `fenced`, unless the command has run before.
 * - `endSession` `[session u53]` forgets a session that counts from its start time and whose client has left.
 *   From level 3 on.
 * - `emit`, `relay`, `carry`, `relayed` carry commands to other shards: see `outbox.ts`.
 * - `splice` replaces parts of a value: see `splice.ts`. From level 3 on.
 * - `expect` fails its transaction unless a key has a certain revision, and changes nothing. Its body is that of a
 *   `delete`. From level 3 on.
 * - `expectRange` does the same for all keys of some ranges: see `range.ts`. From level 5 on.
 * - `clear` `[map text]` deletes all keys of a map in this shard. Number: how many. From level 3 on.
 * - `restore` restores the shard from a backup, step by step: see `restore.ts`. From level 3 on.
 * - The kinds 10 to 20 belong to migrations: see `migration.ts`.
 * - `bundle` stands for several `set`s or `send`s: see `bundle.ts`. From level 4 on.
 * - `skip` `[date u53]` skips the revisions, offsets and sequences that lost entries may have used until this date. Only
 *   `troupe recover` makes it. From level 5 on.
 */
export const COMMAND = {
  resolve: 1,
  transaction: 2,
  refuse: 3,
  emit: 4,
  relay: 5,
  relayed: 6,
  endSession: 7,
  carry: 8,
  restore: 9,
  bundle: 21,
  skip: 28,
  set: 32,
  delete: 33,
  splice: 34,
  clear: 35,
  expect: 36,
  expectRange: 63,
} as const

/**
 * The kinds of queries, in the same ranges as {@link COMMAND}. Query: `[kind u8, body]`. A node that does not know a kind
 * answers `unsupported`.
 */
export const QUERY = { get: 32, scan: 33, maps: 34, usage: 35 } as const

/**
 * The result of a command or query; the first byte of its reply.
 * - `ok` done.
 * - `absent` there is no such key; a delete had nothing to do.
 * - `conflict` the condition does not hold; the reply has the key's current revision, 0 if it is absent.
 * - `malformed` the bytes are not a valid command.
 * - `expired` not run now, and it is no longer known whether the command ran before. The reply has the sequence from
 *   which a new dated session may count.
 * - `cancelled` a `resolve` has decided that this command never runs.
 * - `unsupported` this version does not know the kind.
 * - `overloaded` a limit of the sessions is reached; nothing was done, and the same command may be sent again.
 * - `fenced` a newer token has been seen, or the lease or generation of the command is over; the reply has the newer
 *   token, or 0.
 * - `full` a limit is reached; nothing was done.
 * - `duplicate` an earlier command had the same deduplication id; the reply has the number that it returned.
 * - `waiting` the caller waits for the lock; the reply has the revision of its place in the queue.
 * - `unruled` done, but the queue or topic has no rules yet, or none since it was deleted: send them.
 * - `elsewhere` not done: all messages of this queue belong in one shard, and the sender did not know. From level 3 on.
 * - `moved` not done: another shard has the interval of this key. From level 3 on.
 * - `expiring` like `ok`, and the answer has remaining times. Only a query that asks for these gets it.
 * - `held` not done yet: the command waits for a key that a transaction holds. The reply has its ticket. No client gets
 *   this status, because the leader answers once the command has run.
 * - `busy` not done: another transaction is in the way. Only the commands of `intent.ts` get it.
 * - `early` not done: the shard has not taken the command's predecessor; see `predecessor.ts`. From level 5 on.
 */
export const STATUS = {
  ok: 1,
  absent: 2,
  conflict: 3,
  malformed: 4,
  expired: 5,
  cancelled: 6,
  unsupported: 7,
  overloaded: 8,
  fenced: 9,
  full: 10,
  duplicate: 11,
  waiting: 12,
  unruled: 13,
  elsewhere: 14,
  moved: 15,
  expiring: 16,
  held: 17,
  busy: 18,
  early: 19,
} as const

/** Whether the status is final: the session keeps the reply, and sending the command again changes nothing. */
export function isSettled(status: number): boolean {
  if (status <= STATUS.conflict) return status >= STATUS.ok
  return (status >= STATUS.fenced && status <= STATUS.elsewhere) || status === STATUS.busy
}

/** Whether a command with this status has taken effect, now or before. */
export function isCommitted(status: number): boolean {
  return status === STATUS.ok || status === STATUS.absent || (status >= STATUS.duplicate && status <= STATUS.unruled)
}

export type Status = keyof typeof STATUS

const STATUS_NAMES: readonly Status[] = Object.keys(STATUS) as Status[]

/** Commands without a session are not deduplicated: those of the engine itself, and those that may run twice. */
export const NO_SESSION: SessionId = 0 as SessionId

/**
 * Identifies a command, so that it runs once however often it is sent. Each session counts its commands in each shard
 * without gaps, from 1 or from a time: see {@link sequenceAt}.
 */
export interface Envelope {
  readonly session: SessionId
  readonly sequence: number
  /** All lower sequences have been answered, so their replies can be forgotten. At most `sequence`. */
  readonly acknowledged: number
}

/** The lowest sequence number of a *dated* session, which counts from a time. Others count from 1, never this far. */
export const FIRST_DATED: number = 2 ** 40

/** The first sequence number of a session that began at this time. */
export function sequenceAt(time: LeaderMicros): number {
  return FIRST_DATED + time
}

export const ANONYMOUS: Envelope = { session: NO_SESSION, sequence: 0, acknowledged: 0 }

export function anonymousCommand(kind: number, encode: (writer: ByteWriter) => void): Uint8Array {
  const writer = new ByteWriter()
  encodeHead(writer, kind, ANONYMOUS)
  encode(writer)
  return writer.take(0)
}

export interface SetCommand {
  readonly map: string
  readonly key: string
  readonly value: Uint8Array
  /** The revision that the key must have; 0: the key must be absent; undefined: no condition. */
  readonly ifRevision?: number | undefined
}

export interface DeleteCommand {
  readonly map: string
  readonly key: string
  readonly ifRevision?: number | undefined
}

/** Decides the outcome of another command: if that command has not run yet, it never will. */
export interface ResolveCommand {
  readonly session: SessionId
  readonly sequence: number
}

export interface GetQuery {
  readonly map: string
  readonly key: string
}

/**
 * The query `scan` asks for entries with keys in [from, until), in the order of their UTF-8 bytes; an empty `until`
 * means the end of the map.
 */
export interface ScanQuery {
  readonly map: string
  readonly from: string
  readonly until: string
  readonly reverse: boolean
  /** The maximum number of entries in a page. The state machine may return fewer, also none where many have expired. */
  readonly limit: number
  /** The maximum size of the keys and values in a page. Only a single entry may exceed it. */
  readonly byteLimit: number
}

// The functions for commands, here and in `queue.ts` and so on, write only bodies: `encodeHead` writes the head.

export function encodeSet(writer: ByteWriter, command: SetCommand): void {
  encodeCondition(writer, command.ifRevision)
  writer.text(command.map)
  writer.text(command.key)
  writer.blob(command.value)
}

export function encodeDelete(writer: ByteWriter, command: DeleteCommand): void {
  encodeCondition(writer, command.ifRevision)
  writer.text(command.map)
  writer.text(command.key)
}

export function encodeResolve(writer: ByteWriter, command: ResolveCommand): void {
  writer.u53(command.session)
  writer.u53(command.sequence)
}

export function encodeEndSession(writer: ByteWriter, session: SessionId): void {
  writer.u53(session)
}

export function encodeGet(writer: ByteWriter, query: GetQuery): void {
  writer.u8(QUERY.get)
  writer.text(query.map)
  writer.text(query.key)
  writer.u8(WITH_TTL)
}

export function encodeScan(writer: ByteWriter, query: ScanQuery): void {
  writer.u8(QUERY.scan)
  writer.text(query.map)
  writer.text(query.from)
  writer.text(query.until)
  writer.u8(query.reverse ? 1 : 0)
  writer.u32(query.limit)
  writer.u32(query.byteLimit)
  writer.u8(WITH_TTL)
}

/** The last byte of a `get` or `scan` that asks for remaining times. */
const WITH_TTL = 0x74

export function readTtlFlag(reader: ByteReader): boolean {
  const isSet = reader.remaining === 1 && reader.bytes[reader.at] === WITH_TTL
  if (isSet) reader.at++
  return isSet
}

/**
 * Encodes the query for the maps that have keys, in the order of their names.
 *
 * @param intervals for a range shard, which answers `moved` unless it owns all of them
 */
export function encodeMaps(
  writer: ByteWriter,
  after: string,
  limit: number,
  intervals: readonly KeyInterval[] = [],
): void {
  writer.u8(QUERY.maps)
  writer.text(after)
  writer.u32(limit)
  for (const interval of intervals) writeInterval(writer, interval)
}

export function encodeHead(writer: ByteWriter, kind: number, envelope: Envelope): void {
  writer.u8(kind)
  writer.u53(envelope.session)
  writer.u53(envelope.sequence)
  writer.u53(envelope.acknowledged)
}

function encodeCondition(writer: ByteWriter, ifRevision: number | undefined): void {
  writer.u8(ifRevision === undefined ? 0 : 1)
  writer.u53(ifRevision ?? 0)
}

/** The reply to a command: `[status u8, number u53]`. */
export interface CommandReply {
  readonly status: Status
  /**
   * With the status `ok`, the revision of the change; with `absent`, that of the shard; with `conflict`, the current
   * one of the key. Otherwise see {@link STATUS}.
   */
  readonly revision: number
}

export function decodeCommandReply(reply: Uint8Array): CommandReply {
  const reader = new ByteReader(reply)
  const status = decodeStatus(reader)
  return { status, revision: reader.u53() }
}

/** Returns the reply to each part as a view, from the reply to a `bundle` with the status `conflict`. */
export function decodePartReplies(reply: Uint8Array, count: number): readonly Uint8Array[] {
  const reader = new ByteReader(reply, ANSWER_HEAD_BYTES)
  const replies = Array.from({ length: count }, () => reader.blob())
  // Find a malformed reply now, before any call ends.
  for (const part of replies) decodeCommandReply(part)
  return replies
}

/** The answer to `resolve`. `'unknown'`: the session or the reply has been forgotten. */
export type Resolution = 'committed' | 'not-committed' | 'unknown'

export const RESOLUTIONS: readonly Resolution[] = ['unknown', 'committed', 'not-committed']

/** The reply to a `get`: `[status u8, revision u53, value]`. With `expiring`, `[ttl u53]` precedes the value. */
export interface GetReply {
  readonly status: Status
  /** With `ok` the revision of the value, with `absent` that of the shard, otherwise 0. */
  readonly revision: number
  /** The value, as a view into the reply; empty unless the status is `ok`. */
  readonly value: Uint8Array
  /** The remaining time in milliseconds, if the key expires. */
  readonly ttl?: number
}

export function decodeGetReply(reply: Uint8Array): GetReply {
  const reader = new ByteReader(reply)
  const status = decodeStatus(reader)
  const revision = reader.u53()
  if (status !== 'expiring') return { status, revision, value: reader.raw(reader.remaining) }
  return { status: 'ok', revision, ttl: reader.u53(), value: reader.raw(reader.remaining) }
}

export interface PageEntry {
  readonly key: string
  /** The value, as a view into the reply. */
  readonly value: Uint8Array
  readonly revision: number
  /** The remaining time in milliseconds; 0 or undefined if the key does not expire. */
  readonly ttl?: number | undefined
}

/**
 * The reply to a `scan`: `[status u8, revision u53, more u8, next text, count u32]`, then `[key, revision, value]`. With
 * `expiring`, `[ttl u53]` follows each value.
 */
export interface Page {
  readonly status: Status
  /** The revision of the shard when the page was read. */
  readonly revision: number
  readonly entries: readonly PageEntry[]
  /**
   * The key at which the next page begins, to pass as `from`, or as `until` of a scan in reverse. Undefined at the end
   * of the range.
   */
  readonly next: string | undefined
}

export function decodePage(reply: Uint8Array): Page {
  const reader = new ByteReader(reply)
  const status = decodeStatus(reader)
  const revision = reader.u53()
  if (status !== 'ok' && status !== 'expiring') return { status, revision, entries: [], next: undefined }
  const more = reader.u8() === 1
  const next = reader.text()
  const entries: PageEntry[] = []
  for (let left = reader.u32(); left > 0; left--) {
    const entry = { key: reader.text(), revision: reader.u53(), value: reader.blob() }
    entries.push(status === 'ok' ? entry : Object.assign(entry, { ttl: reader.u53() }))
  }
  return { status: 'ok', revision, entries, next: more ? next : undefined }
}

/** The reply to `maps`: `[status u8, revision u53, count u32]`, then `[name text, keys u53]`. */
export function decodeMaps(reply: Uint8Array): readonly MapSize[] {
  const reader = new ByteReader(reply, ANSWER_HEAD_BYTES)
  return reader.list(reader.u32(), () => ({ name: reader.text(), keys: reader.u53() }))
}

function decodeStatus(reader: ByteReader): Status {
  const code = reader.u8()
  const status = STATUS_NAMES[code - 1]
  if (status === undefined) throw malformed(`a reply has the unknown status ${code}`)
  return status
}

/** The fields before the body of a command. The state machine reuses one object for all commands. */
export interface CommandHead {
  kind: number
  session: number
  sequence: number
  acknowledged: number
}

/** The result of a command. The state machine reuses one object for all commands. */
export interface Outcome {
  /** One of {@link STATUS}. */
  status: number
  /** The revision of the reply; see {@link CommandReply.revision}. */
  revision: number
  /** The bytes that follow the number in the replies of some commands: see `KEY_COMMAND`. */
  extra?: Uint8Array | undefined
}

/** The size of the fields with which every command begins: `[kind u8, session u53, sequence u53, acknowledged u53]`. */
export const COMMAND_HEAD_BYTES = 25

/** The size of the fields with which every answer begins: `[status u8, number u53]`. The number is often a revision. */
export const ANSWER_HEAD_BYTES = 9

export function readHead(reader: ByteReader, head: CommandHead): void {
  head.kind = reader.u8()
  head.session = reader.u53()
  head.sequence = reader.u53()
  head.acknowledged = reader.u53()
}

/** Returns the head of a `set` or `delete` without a condition; undefined for any other command. */
export function unconditionalHead(command: Uint8Array): CommandHead | undefined {
  const isWrite = command[0] === COMMAND.set || command[0] === COMMAND.delete
  if (!isWrite || command[COMMAND_HEAD_BYTES] !== 0) return undefined
  const head = { kind: 0, session: 0, sequence: 0, acknowledged: 0 }
  readHead(new ByteReader(command), head)
  return head
}

export function expectEnd(reader: ByteReader, end: number): void {
  if (reader.at !== end)
    throw malformed(`a command must end after its last field, at byte ${reader.at}, but ends at byte ${end}`)
}

export function expectQueryEnd(reader: ByteReader): void {
  if (reader.remaining > 0) throw malformed('a query has bytes after its last field')
}

/** Reads the revision that a write requires; -1 if it requires none. */
export function readCondition(reader: ByteReader): number {
  const demanded = reader.u8()
  if (demanded > 1) throw malformed(`the byte before a condition must be 0 or 1, got ${demanded}`)
  const revision = reader.u53()
  return demanded === 0 ? -1 : revision
}

/** Compares two settings of a dataset. Returns a number with a bit for each field that differs. */
export function differing<Settings extends object>(
  before: Settings,
  now: Settings,
  fields: readonly (keyof Settings)[],
): number {
  return fields.reduce((bits, field, at) => (isSame(before[field], now[field]) ? bits : bits + 2 ** at), 0)
}

/** Turns the bits of `differing` into the names of the fields that differ. */
export function fieldsOf<Field>(bits: number, fields: readonly Field[]): readonly Field[] {
  return fields.filter((_, at) => Math.floor(bits / 2 ** at) % 2 === 1)
}

function isSame(a: unknown, b: unknown): boolean {
  return a === b || (typeof a === 'object' && JSON.stringify(a) === JSON.stringify(b))
}
