/** The commands and queries by which `troupe migrate` bars, reads and fills a shard. They need level 4. */

import { ByteReader, ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import { KEY_LIMIT_BYTES } from '../../../base/limit.ts'
import type { MarkSubject, MigrationMark } from '../../../contract/contract.ts'
import { anonymousCommand } from './command.ts'
import { oneOf } from './queue.ts'

/**
 * - `mark` has one {@link Marking}. `fenced` unless each subject has a lower step or this very mark. `full`: the shard
 *   has too many marks. It needs no session.
 * - `load` has `[step u53]`, then the body of a transaction, whose parts run one by one. They are {@link LOAD_PART}s,
 *   or ordinary commands. `fenced` unless the engine is `filling` at this step. `moved`: the shard lacks one of the keys,
 *   and nothing was done. `conflict`: a part has failed after the earlier ones ran, and the number is its status.
 * - `pause` has `[subject text, step u53]`, then the body of a queue's `pause`. `fenced` unless the subject has this step,
 *   and the engine is open. From level 5 on.
 */
export const MIGRATION_COMMAND = { mark: 10, load: 11, pause: 31 } as const

/**
 * The parts that only a `load` can have.
 *
 * - `floor` `[revision u53]` makes all later revisions higher.
 * - `unlock` ends all leases and locks.
 * - `dropQueue` `[queue text]` deletes a queue with its schedules, and tells no flow.
 * - `message` `[queue text, message]`: see `moved-message.ts`. `conflict` if a piece of its payload is missing.
 * - `childEnd` `[queue text, flow text, child u16, outcome]`: see `writeOutcome`.
 * - `window` `[queue text, deduplication text, until u53]`.
 * - `schedule` has one status: see `encodeScheduleStatuses`.
 * - `record` `[topic text, partition u32, offset u53, time u53, key text, headers blob, payload blob]`.
 * - `partition` `[topic text, partition u32, first u53, end u53]`.
 */
export const LOAD_PART = {
  floor: 12,
  unlock: 13,
  dropQueue: 14,
  message: 15,
  childEnd: 16,
  window: 17,
  schedule: 18,
  record: 19,
  partition: 20,
} as const

/**
 * The queries, which no mark bars. Each answer begins with `[status u8, number u53]`. A list that goes on `after` a name
 * ends with an empty page. The last three have kinds of maps, so that they wait for the intents of transactions.
 *
 * - `marks` `[after text]` → {@link Marking}s.
 * - `progress` `[through u53]` → the revision, then `[emitted u53, pending u32]`: the newest sequence of the outbox, and
 *   how many intents, and lanes with a sequence up to `through`, can still change the barred data. From version 0.5.0 on,
 *   `[lanes u32]` follows: how many lanes have such a sequence, barred or not.
 * - `holds` `[after text]` → `[lock text, permits u32, of u32, value blob, ms u53]…`.
 * - `bindings` `[map text, after text]` → `[key text, revision u53]…`: the keys of range shards that end with a lease.
 * - `queues` `[after text, limit u32]` → `[queue text, paused u8, hasRules u8, settings]…`.
 * - `messages` `[queue text, after u53]` → the `after` of the next page or 0, then messages in the order of their keys.
 * - `windows` `[queue text, after text]` → `[deduplication text, key text, until u53]…`.
 * - `flow` `[queue text, name text]` → `[text]`, the name by which its children know the flow; or `absent`.
 * - `scan` is followed by a whole `scan` query. Its answer lacks the keys that are attached to leases.
 * - `find` `[get query blob]…` → `[answer blob]…` for the first few. Keys that are attached to leases are absent.
 * - `changes` `[since u53, interval…]` → {@link ShardChanges}. A range shard answers `moved` unless it owns the intervals.
 */
export const MIGRATION_QUERY = {
  marks: 1,
  progress: 2,
  holds: 3,
  bindings: 4,
  queues: 5,
  messages: 6,
  windows: 7,
  flow: 8,
  scan: 49,
  find: 50,
  changes: 51,
} as const

/** The `since` that asks only for the present revision. */
export const FROM_NOW: number = Number.MAX_SAFE_INTEGER

/**
 * The numbers with which a shard says that a migration bars a call. With the status `overloaded`, clients of all versions
 * send the call again. With `unsupported`, they read it as a failure without an effect, and `[subject text, other text]`
 * follows.
 */
export const MIGRATING: Readonly<Record<'moved' | 'paused', number>> = { moved: 2 ** 53 - 3, paused: 2 ** 53 - 4 }

/** The highest revision or offset that a shard takes over. Later ones stay safe integers for centuries. */
export const HIGHEST_FLOOR: number = 2 ** 52

export const MARK_LIMITS = { subjects: 1000, otherBytes: 256, noteBytes: 65_536 } as const

const STATES: readonly MigrationMark['state'][] = ['open', 'filling', 'frozen', 'moved']

/** Subjects with the same mark: `[state u8, step u53, other text, note text, count u16, subject text…]`. */
export interface Marking {
  readonly subjects: readonly MarkSubject[]
  readonly mark: MigrationMark
}

export function writeMarking(writer: ByteWriter, { subjects, mark }: Marking): void {
  writer.u8(STATES.indexOf(mark.state))
  writer.u53(mark.step)
  writer.text(mark.other)
  writer.text(mark.note)
  writer.u16(subjects.length)
  for (const subject of subjects) writer.text(subject)
}

export function readMarking(reader: ByteReader): Marking {
  const [state, step] = [oneOf(STATES, reader.u8()), reader.u53()]
  const mark = { state, step, other: reader.text(MARK_LIMITS.otherBytes), note: reader.text(MARK_LIMITS.noteBytes) }
  return { mark, subjects: Array.from({ length: reader.u16() }, () => readSubject(reader)) }
}

export function markingCommand(marking: Marking): Uint8Array {
  return anonymousCommand(MIGRATION_COMMAND.mark, (writer) => writeMarking(writer, marking))
}

export function isSubject(text: string): text is MarkSubject {
  return /^(engine$|(queue|topic) .)/s.test(text)
}

export function readSubject(reader: ByteReader): MarkSubject {
  const subject = reader.text(KEY_LIMIT_BYTES + 'queue '.length)
  if (!isSubject(subject)) throw malformed('the subject of a mark must be the engine, a queue or a topic')
  return subject
}

/** A subject that is not open, and its mark. */
export interface Bar extends Pick<MigrationMark, 'state' | 'other'> {
  readonly subject: MarkSubject
}

/** Encodes the bytes that follow the number of a refusal. */
export function encodeBar({ subject, other }: Bar): Uint8Array {
  const writer = new ByteWriter()
  writer.text(subject)
  writer.text(other)
  return writer.take(0)
}

/** Reads a reply with the status `unsupported` and one of the numbers of {@link MIGRATING}. */
export function decodeBar(reply: Uint8Array): Bar {
  const reader = new ByteReader(reply, 1)
  const state = reader.u53() === MIGRATING.moved ? 'moved' : 'frozen'
  return { state, subject: readSubject(reader), other: reader.text() }
}

export const MIGRATION_PAUSE =
  '`troupe migrate` is moving the data, and calls wait until it has ended. If it is not running any more, run it again'

/** The error of a call that a mark bars. */
export function barError({ subject, state, other }: Bar): TroupeError {
  const details = { subject, other }
  const data = subject === 'engine' ? 'the data of this cluster' : `${subject.slice(0, 5)} '${subject.slice(6)}'`
  if (state !== 'moved')
    return new TroupeError('OVERLOADED', `\`troupe migrate\` is moving ${data} to ${other}: try again`, { details })
  const remedy =
    subject === 'engine' ? 'start the program with that engine' : 'name that engine in the option `drivers`'
  return new TroupeError('MIGRATED', `\`troupe migrate\` has moved ${data} to ${other}: ${remedy}`, { details })
}

/** `[through u53, isComplete u8, count u32, map text…]`, then `[map text, key text]…`. */
export interface ShardChanges {
  /** The revision up to which the answer has all changes. */
  readonly through: number
  readonly isComplete: boolean
  /** The maps whose changes the shard has forgotten; `'all'` if it cannot name them. */
  readonly maps: readonly string[] | 'all'
  /** The keys as their maps store them. */
  readonly keys: readonly { readonly map: string; readonly key: string }[]
}

const ALL_MAPS = 2 ** 32 - 1

/** Writes the answer to `changes` after its status. */
export function writeShardChanges(writer: ByteWriter, { through, isComplete, maps, keys }: ShardChanges): void {
  writer.u53(through)
  writer.u8(isComplete ? 1 : 0)
  writer.u32(maps === 'all' ? ALL_MAPS : maps.length)
  if (maps !== 'all') for (const map of maps) writer.text(map)
  for (const { map, key } of keys) {
    writer.text(map)
    writer.text(key)
  }
}

export function decodeShardChanges(answer: Uint8Array): ShardChanges {
  const reader = new ByteReader(answer, 1)
  const [through, isComplete, count] = [reader.u53(), reader.u8() === 1, reader.u32()]
  const maps = count === ALL_MAPS ? 'all' : reader.list(count, () => reader.text())
  const keys = []
  while (reader.remaining > 0) keys.push({ map: reader.text(), key: reader.text() })
  return { through, isComplete, maps, keys }
}
