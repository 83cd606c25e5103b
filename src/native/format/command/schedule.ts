/** The commands and queries of schedules, and their encodings. */

import { type ByteReader, type ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { decodeHeaders, HEADERS_LIMIT_BYTES } from '../../../base/binary/headers.ts'
import { KEY_LIMIT_BYTES, VALUE_LIMIT_BYTES } from '../../../base/limit.ts'
import type { LeaderMicros } from './batch.ts'

/**
 * A schedule is in the shard of its messages, `shardOf(queue, id)`, and its messages have the key `id`. "Number" is the
 * one in the reply. Bodies:
 * - `scheduleSet` `[queue text, id text, rule u8, spec text, timeZone text, everyMs u53, at u53, until u53, missed u8,
 *   headers blob, payload blob]`. Rules: 0 cron (`spec`), 1 every, 2 at. Setting the same definition again changes
 *   nothing, even if the schedule has ended; another one begins a new generation. `at` (u53 microseconds) is the time
 *   of rule 2, and the first time of rule 1: 0 is one interval from now, and a past time continues in steps of the
 *   interval. `until` is the last time that may fire, 0 for none. Number: the generation. `full` above a limit.
 * - `scheduleRemove` `[queue text, id text]`, `schedulePause` `[queue text, id text, paused u8]`. Number: the
 *   generation. `absent` without such a schedule. The option `missed` decides which times of
 *   the pause fire when the schedule is resumed.
 *   Setting a schedule again does not resume it.
 * - `schedulePut` `[overlap u8]` and the body of `scheduleSet`: the same with one of {@link OVERLAPS}. Its `spec` may be a
 *   calendar (`base/calendar/calendar.ts`). `scheduleSet` sets `overlap` to the first.
 * - `schedulePlan` `[queue text, id text, generation u53, count u32, time u53 …]`, only from the leader: the next times
 *   of a cron, ascending, at most 64; none if it never fires again. Times that were planned before are ignored.
 *   `absent` for another generation than the current one.
 *
 * When the time of a batch reaches a planned time, `advance` sends one message, with the deduplication id and header
 * `troupe-firing: id@time`. So each time fires once, whichever node leads. If several times have passed at once (there
 * was no leader, or the schedule was paused), `missed` decides which of them fire. From level 5 on, a cron whose
 * planned times have all passed first waits for plans that reach the present.
 */
export const SCHEDULE_COMMAND = {
  scheduleSet: 224,
  scheduleRemove: 225,
  schedulePause: 226,
  schedulePlan: 227,
  schedulePut: 228,
} as const

/**
 * Queries: `schedule` `[queue, id]` → `[ok u8, generation u53, status]` or `absent`; `schedules` `[after text, limit
 * u32]` → `[ok u8, 0 u53, more u8, count u32, status …]`, after the key `after` and in the order of keys (see
 * {@link scheduleKey}). See {@link ScheduleStatus}. Behind the last status, there is `[overlap u8, skippedCount u53]` for
 * each; version 0.1.0 neither writes nor reads it.
 */
export const SCHEDULE_QUERY = { schedule: 224, schedules: 225 } as const

/** Which missed times still get a message: see the option `missed` of `troupe.schedule`. Encoded as position. */
export const MISSED = ['skip', 'latest', 'all'] as const
export const RULES = ['cron', 'every', 'at'] as const
/** The rules for a firing that comes before the last one is done: see `ScheduleRule.overlap`. Encoded as position. */
export const OVERLAPS = ['queue', 'ordered', 'skip', 'replace'] as const

export const MISSED_LIMIT = 16
/** The longest interval of a schedule, about thirty years. */
const LONGEST_MS = 1e12

export interface ScheduleDefinition {
  readonly rule: (typeof RULES)[number]
  /** The cron expression of a schedule; otherwise `''`. */
  readonly spec: string
  readonly timeZone: string
  /** The interval of a schedule; 0 unless its rule is `'every'`. */
  readonly everyMs: number
  readonly at: LeaderMicros
  readonly until: LeaderMicros
  readonly missed: (typeof MISSED)[number]
  readonly overlap: (typeof OVERLAPS)[number]
  /** The headers of the schedule's messages, encoded as in `base/binary/headers.ts`. */
  readonly headers: Uint8Array
  readonly payload: Uint8Array
}

/**
 * The state of a schedule. Format: `[queue text, id text, generation u53, paused u8, nextAt u53, firedAt u53,
 * missedCount u53, missed u32, time u53 …]`, then the definition as in `scheduleSet`. Absent times are 0.
 */
export interface ScheduleStatus {
  readonly queue: string
  readonly id: string
  readonly generation: number
  readonly isPaused: boolean
  /** When the schedule fires next. Undefined if it does not fire again, is paused, or has no plan yet. */
  readonly nextAt: LeaderMicros | undefined
  /** The last time at which the schedule fired. {@link firingId} makes the firing's id from it. */
  readonly firedAt: LeaderMicros | undefined
  /** The number of times that the schedule missed. Of a cron, only times count that a leader has planned. */
  readonly missedCount: number
  /** The latest missed times, ascending, at most {@link MISSED_LIMIT}. */
  readonly missedTimes: readonly LeaderMicros[]
  /** The number of times at which the schedule sent no message because the one before was not done. */
  readonly skippedCount: number
  readonly definition: ScheduleDefinition
}

/** The key by which schedules are ordered. It is unique, because the name of a queue contains no `\0`. */
export function scheduleKey(queue: string, id: string): string {
  return `${queue}\0${id}`
}

export function firingId(id: string, time: LeaderMicros): string {
  return `${id}@${time}`
}

// The functions for commands and queries write only bodies, without the head of a command or the kind of a query.
// `encodePage` in `topic.ts` encodes a `schedules` query.

export function encodeScheduleName(writer: ByteWriter, queue: string, id: string): void {
  writer.text(queue)
  writer.text(id)
}

export function encodeScheduleSet(
  writer: ByteWriter,
  name: { readonly queue: string; readonly id: string },
  definition: ScheduleDefinition,
): void {
  encodeScheduleName(writer, name.queue, name.id)
  encodeDefinition(writer, definition)
}

export function encodeSchedulePut(
  writer: ByteWriter,
  name: { readonly queue: string; readonly id: string },
  definition: ScheduleDefinition,
): void {
  writer.u8(OVERLAPS.indexOf(definition.overlap))
  encodeScheduleSet(writer, name, definition)
}

export function decodeOverlap(reader: ByteReader): ScheduleDefinition['overlap'] {
  const position = reader.u8()
  const overlap = OVERLAPS[position]
  if (overlap === undefined) throw malformed(`a schedule has an unknown choice for overlapping firings: ${position}`)
  return overlap
}

export function encodeSchedulePause(writer: ByteWriter, queue: string, id: string, isPaused: boolean): void {
  encodeScheduleName(writer, queue, id)
  writer.u8(isPaused ? 1 : 0)
}

export function encodeSchedulePlan(
  writer: ByteWriter,
  name: { readonly queue: string; readonly id: string },
  generation: number,
  times: readonly LeaderMicros[],
): void {
  encodeScheduleName(writer, name.queue, name.id)
  writer.u53(generation)
  encodeTimes(writer, times)
}

/** Encodes a list of times: `[count u32, time u53 …]`. */
export function encodeTimes(writer: ByteWriter, times: readonly LeaderMicros[]): void {
  writer.u32(times.length)
  for (const time of times) writer.u53(time)
}

export function decodeTimes(reader: ByteReader): LeaderMicros[] {
  const times: LeaderMicros[] = []
  for (let left = reader.u32(); left > 0; left--) times.push(reader.u53())
  return times
}

/** Encodes all fields of a schedule's definition except `overlap`. */
export function encodeDefinition(writer: ByteWriter, definition: ScheduleDefinition): void {
  writer.u8(RULES.indexOf(definition.rule))
  writer.text(definition.spec)
  writer.text(definition.timeZone)
  writer.u53(definition.everyMs)
  writer.u53(definition.at)
  writer.u53(definition.until)
  writer.u8(MISSED.indexOf(definition.missed))
  writer.blob(definition.headers)
  writer.blob(definition.payload)
}

/**
 * Decodes a schedule's definition. Headers and payload are views. `overlap` is separate, because version 0.1.0 does not
 * know it.
 */
export function decodeDefinition(
  reader: ByteReader,
  overlap: ScheduleDefinition['overlap'] = 'queue',
): ScheduleDefinition {
  const rule = RULES[reader.u8()]
  const spec = reader.text(KEY_LIMIT_BYTES)
  const timeZone = reader.text(KEY_LIMIT_BYTES)
  const everyMs = reader.u53()
  const at = reader.u53()
  const until = reader.u53()
  const missed = MISSED[reader.u8()]
  const headers = reader.blob(HEADERS_LIMIT_BYTES)
  const payload = reader.blob(VALUE_LIMIT_BYTES)
  if (rule === undefined || missed === undefined)
    throw malformed(`a schedule has an unknown ${rule === undefined ? 'rule' : 'choice for missed times'}`)
  const isWhole = rule === 'cron' ? spec !== '' : rule === 'at' ? at > 0 : everyMs > 0 && everyMs <= LONGEST_MS
  if (!isWhole) {
    const got = rule === 'cron' ? `'${spec}'` : rule === 'at' ? at : everyMs
    throw malformed(`a schedule must have a valid value for \`${rule}\`, got ${got}`)
  }
  decodeHeaders(headers)
  return { rule, spec, timeZone, everyMs, at, until, missed, overlap, headers, payload }
}

export function encodeScheduleStatuses(writer: ByteWriter, statuses: readonly ScheduleStatus[]): void {
  for (const status of statuses) encodeStatus(writer, status)
  for (const { definition, skippedCount } of statuses) {
    writer.u8(OVERLAPS.indexOf(definition.overlap))
    writer.u53(skippedCount)
  }
}

export function decodeScheduleStatuses(reader: ByteReader, count: number): readonly ScheduleStatus[] {
  const statuses = reader.list(count, () => decodeStatus(reader))
  // An answer from a node of version 0.1.0 ends here.
  if (reader.remaining === 0) return statuses
  return statuses.map((status) => {
    const overlap = decodeOverlap(reader)
    return { ...status, definition: { ...status.definition, overlap }, skippedCount: reader.u53() }
  })
}

function encodeStatus(writer: ByteWriter, status: ScheduleStatus): void {
  encodeScheduleName(writer, status.queue, status.id)
  writer.u53(status.generation)
  writer.u8(status.isPaused ? 1 : 0)
  writer.u53(status.nextAt ?? 0)
  writer.u53(status.firedAt ?? 0)
  writer.u53(status.missedCount)
  encodeTimes(writer, status.missedTimes)
  encodeDefinition(writer, status.definition)
}

function decodeStatus(reader: ByteReader): ScheduleStatus {
  return {
    queue: reader.text(),
    id: reader.text(),
    generation: reader.u53(),
    isPaused: reader.u8() === 1,
    nextAt: reader.u53() || undefined,
    firedAt: reader.u53() || undefined,
    missedCount: reader.u53(),
    missedTimes: decodeTimes(reader),
    skippedCount: 0,
    definition: decodeDefinition(reader),
  }
}
