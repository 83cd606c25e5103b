/**
 * Stores records and the entries of streams as *rows*, the layout of version 0.3.0. Programs of all versions can thus
 * read each run during an upgrade. No other file knows the old encodings.
 */

import { ByteReader, type ByteWriter, malformed, NO_BYTES } from '../../../base/binary/bytes.ts'
import type { WallMillis } from '../../../base/time.ts'
import { type HistoryRecord, isOutcome, type NewRecord, type RecordType, type StreamEntry } from './record.ts'

/** `[type u8, subject text, number u53, at f64, time f64, nextAt f64 (only a retry), bytes blob]` */
export interface Row {
  type: string
  subject: string
  number: number
  at: WallMillis
  time: number
  nextAt: WallMillis
  bytes: Uint8Array
  isFormer: boolean
}

/** The position is the stored number. Any other type is a `release` with a zero and the type before its subject. */
const TYPES = 'start done retry failed spawn signal cancel resume recovered end ask permit release seen'.split(' ')
/** These are a `release` with their position as its number. */
const STOPS = ['cancelChild', 'killChild']
const ROW_BYTES = 48
/** Precedes the call of a `done` with a large value. Older programs know no such call, so they pause the run. */
const LARGE = 'large-'
/**
 * Version 0.5.0 cannot load a type that it does not know, so these look like an older one, with their type before the
 * subject. It ignores such a `took`, and pauses the run at such a `done`.
 */
const CARRIERS: Partial<Record<RecordType, RecordType>> = {
  offer: 'took',
  race: 'took',
  mark: 'took',
  debt: 'done',
  retried: 'done',
  saved: 'took',
}

type Slots<Field> = { readonly [Slot in 'subject' | 'number' | 'time' | 'bytes']?: Field }

/** The field of a record that each slot of its row has. A `sentAt` takes the slot `time`, negated. */
const SLOTS: { readonly [Type in RecordType]: Slots<keyof NewRecord<Type>> } = {
  start: { subject: 'inherited', number: 'firstNonce', time: 'priority', bytes: 'value' },
  rules: { number: 'version' },
  done: { subject: 'call', number: 'attempt', time: 'began', bytes: 'value' },
  retry: { subject: 'call', number: 'attempt', time: 'began', bytes: 'error' },
  failed: { subject: 'call', number: 'attempt', time: 'began', bytes: 'error' },
  wait: { subject: 'call', time: 'deadline' },
  signal: { subject: 'name', number: 'id', bytes: 'value' },
  took: { subject: 'call', number: 'id' },
  mark: { subject: 'call' },
  taken: { subject: 'name', number: 'id', bytes: 'value' },
  seen: { subject: 'name', number: 'id', time: 'cameAt' },
  update: { subject: 'name', number: 'id', bytes: 'value' },
  offer: { subject: 'name', number: 'id', bytes: 'value' },
  race: { number: 'id', bytes: 'members' },
  answer: { subject: 'name', number: 'id', time: 'isError', bytes: 'value' },
  spawn: { subject: 'call', bytes: 'child' },
  adopt: { subject: 'call', bytes: 'child' },
  cancelChild: { subject: 'call' },
  killChild: { subject: 'call' },
  sent: { subject: 'call' },
  ask: { subject: 'call', number: 'id', bytes: 'ticket' },
  permit: { subject: 'call', number: 'id' },
  release: { subject: 'call', number: 'id' },
  beat: { subject: 'call', number: 'id', time: 'written', bytes: 'checkpoint' },
  wrote: { subject: 'call', number: 'id', time: 'written' },
  watcher: { subject: 'parent' },
  fork: { bytes: 'origin' },
  debt: { subject: 'call', bytes: 'origin' },
  retried: { subject: 'call', number: 'id', bytes: 'error' },
  saved: { number: 'id', bytes: 'record' },
  undone: { subject: 'call' },
  cancel: { bytes: 'error' },
  resume: { number: 'id' },
  recovered: { number: 'id' },
  end: { subject: 'state', bytes: 'value' },
}

export function rowOf(record: HistoryRecord): Row {
  const { type, at, isFormer } = record
  // Most records are results of steps. Looking their fields up by name would take much longer.
  if (type === 'done' && record.large === undefined && record.sentAt === undefined) {
    const { call: subject, attempt: number, began: time = 0, value: bytes } = record
    return { type, subject, number, at, time, nextAt: 0, bytes, isFormer }
  }
  const slots: Slots<string> = SLOTS[type]
  const field = (name = ''): unknown => (record as Readonly<Record<string, unknown>>)[name]
  const row = {
    type: type as string,
    subject: (field(slots.subject) ?? '') as string,
    number: Number(field(slots.number) ?? 0),
    at,
    time: field('sentAt') === undefined ? Number(field(slots.time) ?? 0) : -Number(field('sentAt')),
    nextAt: type === 'retry' ? record.nextAt : 0,
    bytes: (field(slots.bytes) ?? NO_BYTES) as Uint8Array,
    isFormer,
  }
  if (type === 'cancelChild' || type === 'killChild') return { ...row, type: 'release', number: STOPS.indexOf(type) }
  const carrier = CARRIERS[type]
  if (carrier !== undefined) return { ...row, type: carrier, subject: `${type} ${row.subject}` }
  if (type === 'done' && record.large !== undefined) {
    // The zero lets older tools decode these bytes.
    const bytes = new TextEncoder().encode(`\0${record.large.id} ${record.large.bytes}`)
    return { ...row, subject: LARGE + row.subject, bytes }
  }
  // Version 0.4.0 knows only whether a step has written.
  return type === 'wrote' ? { ...row, time: Math.sign(row.time), bytes: new TextEncoder().encode(`${row.time}`) } : row
}

export function readRecords(bytes: Uint8Array): HistoryRecord[] {
  return readRows(bytes).map((row) => {
    const carried = row.subject.slice(0, row.subject.indexOf(' ')) as RecordType
    if (CARRIERS[carried] === row.type) [row.type, row.subject] = [carried, row.subject.slice(carried.length + 1)]
    const isStop = row.type === 'release' && row.subject.startsWith('child ')
    const type = (isStop ? STOPS[row.number] : row.type) as RecordType
    const record: Record<string, unknown> = { type, at: row.at, isFormer: row.isFormer }
    if (row.time < 0 && type !== 'wait') [record.sentAt, row.time] = [-row.time, 0]
    for (const [slot, field] of Object.entries(SLOTS[type] ?? {})) record[field] = row[slot as keyof Row]
    if (type === 'retry') record.nextAt = row.nextAt
    else if (type === 'answer') record.isError = row.time !== 0
    else if (type === 'wrote') record.written = Number(new TextDecoder().decode(row.bytes)) || row.time
    else if (type === 'done' && row.subject.startsWith(LARGE)) {
      const [id, bytes] = new TextDecoder().decode(row.bytes.subarray(1)).split(' ').map(Number)
      Object.assign(record, { call: row.subject.slice(LARGE.length), value: NO_BYTES, large: { id, bytes } })
    }
    return record as HistoryRecord
  })
}

/** The version of the rules for a history that does not name it: 3 if only version 0.3.0 has executed it, or else 4. */
export function unnamedRulesOf(records: readonly HistoryRecord[]): number {
  const executed = records.filter((record) => isOutcome(record) || ['spawn', 'wait', 'update'].includes(record.type))
  return (executed.length > 0 ? executed : records.slice(0, 1)).every(({ isFormer }) => isFormer) ? 3 : 4
}

export function rowOfEntry({ type, call, nonce, value }: StreamEntry, offset: number): Row {
  const stored = type === 'value' ? 'done' : 'retry'
  return { type: stored, subject: call, number: offset, at: 0, time: nonce, nextAt: 0, bytes: value, isFormer: false }
}

export function readEntries(bytes: Uint8Array): (StreamEntry & { readonly offset: number })[] {
  return readRows(bytes).map(({ type, subject: call, number: offset, time: nonce, bytes: value }) => {
    return { type: type === 'done' ? 'value' : 'repeat', call, nonce, value, offset }
  })
}

/** About the stored size of a record. */
export function sizeOf(record: HistoryRecord): number {
  const { subject, bytes } = rowOf(record)
  return ROW_BYTES + subject.length + bytes.length
}

export function entrySize({ call, value }: StreamEntry): number {
  return ROW_BYTES + call.length + value.length
}

export function writeRow(writer: ByteWriter, row: Row): void {
  const number = TYPES.indexOf(row.type)
  writer.u8(number < 0 ? TYPES.indexOf('release') : number)
  writer.text(number < 0 ? `\0${row.type} ${row.subject}` : row.subject)
  writer.u53(row.number)
  writer.f64(row.at)
  writer.f64(number < 0 || row.isFormer ? row.time : marked(row.time))
  if (row.type === 'retry') writer.f64(row.nextAt)
  writer.blob(row.bytes)
}

function readRows(bytes: Uint8Array): Row[] {
  const reader = new ByteReader(bytes)
  const rows: Row[] = []
  while (reader.remaining > 0) {
    const type = TYPES[reader.u8()]
    if (type === undefined) throw malformed('the history of a run has a record of an unknown type')
    const [subject, number, at, time] = [reader.text(), reader.u53(), reader.f64(), reader.f64()]
    const nextAt = type === 'retry' ? reader.f64() : 0
    const row = { type, subject, number, at, time, nextAt, bytes: reader.blob(), isFormer: false }
    const end = type === 'release' && subject.startsWith('\0') ? subject.indexOf(' ') : 0
    if (end > 0) Object.assign(row, { type: subject.slice(1, end), subject: subject.slice(end + 1) })
    else Object.assign(row, { time: Math.floor(time) + 0, isFormer: !Object.is(time, marked(Math.floor(time))) })
    rows.push(row)
  }
  return rows
}

/** Marks a whole number in a way that version 0.3.0 neither writes nor minds. */
function marked(time: number): number {
  return time === 0 ? -0 : time + 0.5
}
