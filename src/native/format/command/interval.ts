/**
 * The commands by which a shard with an interval of keys is opened, and hands an interval over to another
 * shard. Leaders of shards make them.
 */

import type { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import { hashBytes } from '../../../base/binary/hash.ts'
import { type KeyInterval, readInterval, writeInterval } from '../../../base/key/key-interval.ts'
import { KEY_LIMIT_BYTES, VALUE_LIMIT_BYTES } from '../../../base/limit.ts'
import type { LeaderMicros } from './batch.ts'
import { anonymousCommand } from './command.ts'
import { type ExpiryTime, NO_EXPIRY } from './key.ts'

/**
 * The kinds of commands. All of them need level 3.
 *
 * - `own` `[interval…]` opens a shard that has never had any: the first one, or one that has lost its data.
 * - `receive` `[handover u53, attempt u53, interval]` begins to copy an interval to a shard, and deletes some of the
 *   copy of earlier attempts. Number: 1 if there is more to delete, which needs another attempt.
 *   `duplicate`: an attempt has succeeded. `fenced`: there was a later attempt. `conflict`: the shard
 *   has not deleted the keys that it handed over itself. After {@link LAST_ATTEMPT}, the shard never takes the interval.
 * - `load` `[step]`, then records: see {@link writeRecord}. A step is `[handover u53, attempt u53, number u32, hash u32]`.
 *   Steps count from 0, and the hash is that of the bytes after it.
 * - `sessions` `[step]`, then sessions: see `encodeSessions`.
 * - `guards` `[step]`, then guards of keys: see `Guards.sectionsOf`. Only a shard of level 5 has any.
 * - `take` `[step, sealed u53, newest u53, keys u53, digest u32, interval]` lets the shard own the interval: its copy is
 *   complete. `sealed` and `newest` are the revisions of the old shard when it sealed the interval, and at present.
 *   From level 5 on, `[time u53, lead u53]` of the old shard follow. `conflict`: the copy has other keys than the old shard.
 * - `seal` `[handover u53, shard u32, interval]` ends the ownership of an interval, which the other shard is to take.
 *   `conflict`: the shard does not own all of it. `waiting`: it has intents, and takes no new ones for a moment.
 * - `reopen` `[handover u53]` undoes `seal`.
 * - `release` `[handover u53]` deletes some of the sealed keys, which the other shard has taken. Number: 1 if there are
 *   more.
 * - `assign` `[interval…]` lets the shard own exactly these intervals, and ends its move. Only `troupe recover` makes it.
 * - `retake` `[handover u53, shard u32, interval, interval…]` is `assign` for the target of a move. The shard also keeps
 *   the interval of the move if it has taken it and still owns it. Otherwise it can take it again.
 */
export const INTERVAL_COMMAND = {
  own: 160,
  receive: 161,
  load: 162,
  sessions: 163,
  take: 164,
  seal: 165,
  reopen: 166,
  release: 167,
  assign: 168,
  retake: 169,
  guards: 170,
} as const

/** The number of the attempt that cancels a move. No step follows it, and no attempt is later. */
export const LAST_ATTEMPT: number = Number.MAX_SAFE_INTEGER

/** The move of an interval to another shard. */
export interface Handover extends KeyInterval {
  /** The epoch of the shard map that has planned it. A shard takes intervals in the order of these numbers. */
  readonly number: number
  /** The shard that takes the interval. */
  readonly shard: number
}

/** One attempt to copy an interval. */
export interface CopyAttempt {
  readonly handover: number
  readonly attempt: number
}

/** Numbers a command within an attempt. The shard that receives the copy executes the steps in order. */
export interface CopyStep extends CopyAttempt {
  readonly step: number
}

export function ownCommand(...intervals: readonly KeyInterval[]): Uint8Array {
  return commandWith(INTERVAL_COMMAND.own, intervals)
}

export function assignCommand(intervals: readonly KeyInterval[]): Uint8Array {
  return commandWith(INTERVAL_COMMAND.assign, intervals)
}

function commandWith(kind: number, intervals: readonly KeyInterval[]): Uint8Array {
  return anonymousCommand(kind, (writer) => {
    for (const interval of intervals) writeInterval(writer, interval)
  })
}

export function receiveCommand({ handover, attempt }: CopyAttempt, interval: KeyInterval): Uint8Array {
  return anonymousCommand(INTERVAL_COMMAND.receive, (writer) => {
    writer.u53(handover)
    writer.u53(attempt)
    writeInterval(writer, interval)
  })
}

export function copyCommand(kind: number, { handover, attempt, step }: CopyStep, content: Uint8Array): Uint8Array {
  return anonymousCommand(kind, (writer) => {
    writer.u53(handover)
    writer.u53(attempt)
    writer.u32(step)
    writer.u32(hashBytes(content))
    writer.raw(content)
  })
}

/** How many keys an interval has, and a digest of their revisions and lengths. */
export interface Tally {
  readonly keys: number
  readonly digest: number
}

export function digestText({ digest }: Tally): string {
  return digest.toString(16).padStart(8, '0')
}

/** The time of a shard, and how far that is ahead of its calendar. */
export interface ShardTime {
  readonly time: LeaderMicros
  readonly lead: LeaderMicros
}

export interface Taking extends Tally {
  readonly sealed: number
  readonly newest: number
  readonly interval: KeyInterval
  /** Undefined below level 5. */
  readonly source?: ShardTime | undefined
}

export function writeTaking(writer: ByteWriter, { sealed, newest, keys, digest, interval, source }: Taking): void {
  writer.u53(sealed)
  writer.u53(newest)
  writer.u53(keys)
  writer.u32(digest)
  writeInterval(writer, interval)
  if (source === undefined) return
  writer.u53(source.time)
  writer.u53(source.lead)
}

export function readTaking(reader: ByteReader, end: number): Taking {
  const [sealed, newest, keys, digest] = [reader.u53(), reader.u53(), reader.u53(), reader.u32()]
  const interval = readInterval(reader)
  const source = reader.at < end ? { time: reader.u53(), lead: reader.u53() } : undefined
  return { sealed, newest, keys, digest, interval, source }
}

export function sealCommand(handover: Handover): Uint8Array {
  return anonymousCommand(INTERVAL_COMMAND.seal, (writer) => writeHandover(writer, handover))
}

export function retakeCommand(handover: Handover, intervals: readonly KeyInterval[]): Uint8Array {
  return anonymousCommand(INTERVAL_COMMAND.retake, (writer) => {
    writeHandover(writer, handover)
    for (const interval of intervals) writeInterval(writer, interval)
  })
}

export function writeHandover(writer: ByteWriter, handover: Handover): void {
  writer.u53(handover.number)
  writer.u32(handover.shard)
  writeInterval(writer, handover)
}

export function readHandover(reader: ByteReader): Handover {
  return { number: reader.u53(), shard: reader.u32(), ...readInterval(reader) }
}

export function sealedCommand(kind: number, handover: number): Uint8Array {
  return anonymousCommand(kind, (writer) => writer.u53(handover))
}

/** A record of the command `load`, and of a range shard's copy for a backup. */
export interface CopiedRecord {
  readonly map: string
  readonly key: Uint8Array
  /** 0 for a key that is absent. */
  readonly revision: number
  readonly value: Uint8Array
  readonly expiresAt: ExpiryTime
}

/**
 * Writes `[map text, key blob, revision u53, value blob]`. If the key expires, an empty text and `[expiresAt u53]` come
 * first.
 */
export function writeRecord(writer: ByteWriter, { map, key, revision, value, expiresAt }: CopiedRecord): void {
  if (expiresAt !== NO_EXPIRY || map === '') {
    writer.text('')
    writer.u53(expiresAt)
  }
  writer.text(map)
  writer.blob(key)
  writer.u53(revision)
  writer.blob(value)
}

export function readRecord(reader: ByteReader): CopiedRecord {
  const first = reader.text(KEY_LIMIT_BYTES)
  const expiresAt = first === '' ? reader.u53() : NO_EXPIRY
  const map = first === '' ? reader.text(KEY_LIMIT_BYTES) : first
  return {
    map,
    key: reader.blob(KEY_LIMIT_BYTES),
    revision: reader.u53(),
    value: reader.blob(VALUE_LIMIT_BYTES),
    expiresAt,
  }
}
