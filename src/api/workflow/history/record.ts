/** The records of a run's history, and their stored form. */

import { ByteReader, type ByteWriter, malformed, NO_BYTES } from '../../../base/binary/bytes.ts'
import type { WallMillis } from '../../../base/time.ts'
import type { RunEvent } from '../definition/handle.ts'

/**
 * The position in this list is the stored number of a type. `ask`, `permit` and `release` concern places and children.
 * `seen` stands for a signal of the history before this one.
 */
const TYPES = [
  'start',
  'done',
  'retry',
  'failed',
  'spawn',
  'signal',
  'cancel',
  'resume',
  'recovered',
  'end',
  'ask',
  'permit',
  'release',
  'seen',
] as const

/**
 * These types are stored as a `release` whose subject begins with a zero and the type. Version 0.3.0 ignores such a
 * record, so both versions can execute a run during an upgrade.
 */
type LaterType =
  /** The deadline of a wait, in `began`. */
  | 'wait'
  /** A request of a caller, and its answer with the same number. The answer has `began: 1` if it is an error. */
  | 'update'
  | 'answer'
  /** A signal that the loser of a race has taken in an earlier history. People see it, and the code does not. */
  | 'taken'
  /** A signal for another run is on its way. */
  | 'sent'
  /** In a fork: a child of the origin, and the end of the copied records. */
  | 'adopt'
  | 'fork'
  /** Another run waits for the result of this one. */
  | 'watcher'
  /** The checkpoint of a step, and its latest write to the stream. */
  | 'beat'
  | 'wrote'

export type CallKind = NonNullable<RunEvent['kind']>

export interface HistoryRecord {
  readonly type: (typeof TYPES)[number] | LaterType
  /** The key of a call (see {@link callKey}), the name of a signal, or the name of a ticket. */
  readonly subject: string
  /** The number of an attempt, or the random id of a command. */
  readonly number: number
  readonly at: WallMillis
  /** When the attempt or the wait began. A record that has come by mail has the time of its message, negated. */
  readonly began: WallMillis
  /** When the next attempt follows a `retry`. */
  readonly until: WallMillis
  readonly value: Uint8Array
  /** Whether version 0.3.0 has written the record. A replay then treats it as that version did. */
  readonly isFormer: boolean
}

/** A record before it gets its time. A signal that a fresh history takes over keeps its own. */
export type NewRecord = Pick<HistoryRecord, 'type'> & Partial<Omit<HistoryRecord, 'isFormer'>>

export function recordOf(record: NewRecord, now: WallMillis): HistoryRecord {
  const { type, subject = '', number = 0, began = 0, until = 0, value = NO_BYTES } = record
  return { type, subject, number, at: Math.min(now, record.at ?? now), began, until, value, isFormer: false }
}

export function isOutcome({ type }: NewRecord): boolean {
  return type === 'done' || type === 'retry' || type === 'failed'
}

export function isMailed({ began }: HistoryRecord): boolean {
  return began < 0
}

/** Whether the record only notes something that the code has done, and never continues it. */
export function isInert({ type }: NewRecord): boolean {
  return type === 'wait' || type === 'answer'
}

/** A history has each identity once, so a write that is repeated changes nothing. An attempt has only one outcome. */
export function identityOf(record: NewRecord): string {
  const type = record.type === 'seen' ? 'signal' : record.type
  return `${isOutcome(record) ? 'outcome' : type} ${record.number ?? 0} ${record.subject ?? ''}`
}

/** Names a call of the code by its name, and by how often the code has used that name. */
export function callKey(kind: CallKind, count: number, name: string): string {
  return `${kind} ${count} ${name}`
}

export function parseCall(key: string): { readonly kind: CallKind; readonly count: number; readonly name: string } {
  const first = key.indexOf(' ')
  const second = key.indexOf(' ', first + 1)
  return {
    kind: key.slice(0, first) as CallKind,
    count: Number(key.slice(first + 1, second)),
    name: key.slice(second + 1),
  }
}

/** Describes a call for people: `step 'charge'`, or `step 'charge' #2`. */
export function callTitle(key: string): string {
  const { kind, count, name } = parseCall(key)
  return `${kind}${name === '' ? '' : ` '${name}'`}${count === 1 ? '' : ` #${count}`}`
}

/** `[type u8, subject text, number u53, at f64, began f64, until f64 (only a retry), value blob]` */
export function writeRecord(writer: ByteWriter, record: HistoryRecord): void {
  const number = (TYPES as readonly string[]).indexOf(record.type)
  writer.u8(number < 0 ? TYPES.indexOf('release') : number)
  writer.text(number < 0 ? `\0${record.type} ${record.subject}` : record.subject)
  writer.u53(record.number)
  writer.f64(record.at)
  writer.f64(number < 0 || record.isFormer ? record.began : marked(record.began))
  if (record.type === 'retry') writer.f64(record.until)
  writer.blob(record.value)
}

export function readRecords(bytes: Uint8Array): HistoryRecord[] {
  const reader = new ByteReader(bytes)
  const records: HistoryRecord[] = []
  while (reader.remaining > 0) {
    const type = TYPES[reader.u8()]
    if (type === undefined) throw malformed('the history of a run has a record of an unknown type')
    const [subject, number, at, began] = [reader.text(), reader.u53(), reader.f64(), reader.f64()]
    const until = type === 'retry' ? reader.f64() : 0
    const isFormer = !Object.is(began, marked(Math.floor(began)))
    const record = { type, subject, number, at, began: Math.floor(began) + 0, until, value: reader.blob(), isFormer }
    records.push(type === 'release' && subject.startsWith('\0') ? withLaterType({ ...record, began }) : record)
  }
  return records
}

/** Marks a whole number in a way that version 0.3.0 neither writes nor minds. */
function marked(began: number): number {
  return began === 0 ? -0 : began + 0.5
}

function withLaterType(record: HistoryRecord): HistoryRecord {
  const end = record.subject.indexOf(' ')
  return {
    ...record,
    isFormer: false,
    type: record.subject.slice(1, end) as LaterType,
    subject: record.subject.slice(end + 1),
  }
}

/** About the stored size of a record. */
export function sizeOf({ subject, value }: HistoryRecord): number {
  return 48 + subject.length + value.length
}
