/** The head of a run: the one key that each change of the run writes. It has the status and the latest records. */

import { ByteReader, type ByteWriter, malformed, viewOf } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { lossOf } from '../../../base/value/lost-value.ts'
import type { RunState } from '../definition/handle.ts'
import { readRecords, rowOf, writeRow } from './codec.ts'
import type { Label } from './labels.ts'
import type { Note } from './record.ts'

/** The position in this list is the stored number of a state. */
export const RUN_STATES: readonly RunState[] = [
  'queued',
  'running',
  'waiting',
  'paused',
  'stuck',
  'completed',
  'failed',
  'cancelled',
  'killed',
]

/** The first byte says that the value consists of plain bytes, so that tools can export it like any other. */
const PLAIN_BYTES = 0
const FORMAT = 1

/** The call of another run that has started this one. */
export interface Parent {
  readonly workflow: string
  readonly id: string
  readonly nonce: number
  readonly call: string
}

/** Records in pages that never change, and the latest ones in the head. */
export interface PagedLog {
  readonly nonce: number
  readonly pages: number
  readonly tail: Uint8Array
}

export interface Stream extends PagedLog {
  readonly length: number
  readonly bytes: number
}

/** How many signals of each name the code has not read. */
export type Unread = readonly (readonly [name: string, count: number])[]

export const NONE: readonly never[] = Object.freeze([])

export interface Head {
  readonly state: RunState
  /** The version of the code with which the run began; 0 until a program has taken the run. */
  readonly version: number
  /** Tells this history from all others, also from those with the same id. */
  readonly nonce: number
  /** The seed of the run's random numbers. */
  readonly seed: number
  /** Recognises a repeated start. */
  readonly inputHash: number
  readonly startedAt: WallMillis
  readonly changedAt: WallMillis
  readonly keep: Millis
  /** The time of the message that will wake the run; 0 for none. */
  readonly alarm: WallMillis
  /** The end of the run's key in the index. */
  readonly salt: number
  /** How many pages have the records before `tail`. */
  readonly pages: number
  readonly steps: number
  readonly parent: Parent | undefined
  /** The W3C `traceparent` of the run; `''` for none. */
  readonly trace: string
  readonly waitsFor: readonly string[]
  /** An encoded `FailureRecord`; empty for none. */
  readonly error: Uint8Array
  /** The encoded progress; empty for none. */
  readonly progress: Uint8Array
  /** The latest records, encoded. */
  readonly tail: Uint8Array
  /** The `timeout` with which the run began; 0 while it is unknown. */
  readonly timeout: Millis
  /** Like `inputHash`, for the input before its schema; 0 for none. */
  readonly givenHash: number
  readonly unread: Unread
  readonly labels: readonly Label[]
  readonly stream: Stream | undefined
  /** Records of unfinished steps, which the next one of their type replaces. The code never sees their order. */
  readonly notes: readonly Note[]
  /** How many notes the run has had. */
  readonly noted: number
}

export type OpenHead = { -readonly [Field in keyof Head]: Head[Field] }

/** Returns a copy that may be changed. It names each field, because a spread takes up to twice as long. */
export function copyOf(head: Head): OpenHead {
  return {
    state: head.state,
    version: head.version,
    salt: head.salt,
    pages: head.pages,
    steps: head.steps,
    nonce: head.nonce,
    seed: head.seed,
    inputHash: head.inputHash,
    startedAt: head.startedAt,
    changedAt: head.changedAt,
    keep: head.keep,
    alarm: head.alarm,
    parent: head.parent,
    trace: head.trace,
    waitsFor: head.waitsFor,
    error: head.error,
    progress: head.progress,
    tail: head.tail,
    timeout: head.timeout,
    givenHash: head.givenHash,
    unread: head.unread,
    labels: head.labels,
    stream: head.stream,
    notes: head.notes,
    noted: head.noted,
  }
}

export function hasEnded({ state }: Pick<Head, 'state'>): boolean {
  return state === 'completed' || state === 'failed' || state === 'cancelled' || state === 'killed'
}

/** Whether the head only marks a deleted run. Older programs take it for a killed run, so they too start no second one. */
export function isTombstone(head: Head): boolean {
  return head.keep === 0 && hasEnded(head)
}

/** The records come first, so that the value changes only near its end. Its last four bytes say where they end. */
export function encodeHead(head: Head, writer: ByteWriter): Uint8Array {
  writer.u8(PLAIN_BYTES)
  writer.u8(FORMAT)
  writer.raw(head.tail)
  const end = writer.length
  writer.u8(RUN_STATES.indexOf(head.state))
  writer.u32(head.version)
  writer.u32(head.salt)
  writer.u32(head.pages)
  writer.u32(head.steps)
  writer.f64(head.nonce)
  writer.f64(head.seed)
  writer.f64(head.inputHash)
  writer.f64(head.startedAt)
  writer.f64(head.changedAt)
  writer.f64(head.keep)
  writer.f64(head.alarm)
  writer.text(head.parent === undefined ? '' : JSON.stringify(head.parent))
  writer.text(head.trace)
  writer.u8(head.waitsFor.length)
  for (const wait of head.waitsFor) writer.text(wait)
  writer.blob(head.error)
  writer.blob(head.progress)
  writeAdditions(head, writer)
  writer.u32(end)
  return writer.copy()
}

/** Version 0.3.0 neither reads nor writes these fields. */
function writeAdditions({ timeout, givenHash, noted, unread, labels, stream, notes }: Head, writer: ByteWriter): void {
  writer.f64(timeout)
  writer.f64(givenHash)
  writer.f64(noted)
  writer.u8(unread.length)
  for (const [name, count] of unread) {
    writer.text(name)
    writer.u32(count)
  }
  writer.u8(labels.length)
  for (const { name, value, salt } of labels) {
    writer.text(name)
    writer.text(value)
    writer.u32(salt)
  }
  writer.u8(stream === undefined ? 0 : 1)
  if (stream !== undefined) {
    for (const number of [stream.nonce, stream.pages, stream.length, stream.bytes]) writer.f64(number)
    writer.blob(stream.tail)
  }
  for (const note of notes) writeRow(writer, rowOf(note))
}

function readStream(reader: ByteReader): Stream {
  return { nonce: reader.f64(), pages: reader.f64(), length: reader.f64(), bytes: reader.f64(), tail: reader.blob() }
}

/** Returns the records in the encoded head, as a view. */
export function tailOf(bytes: Uint8Array, length: number): Uint8Array {
  return bytes.subarray(2, 2 + length)
}

export function decodeHead(bytes: Uint8Array): Head {
  if (bytes.length < 6 || bytes[0] !== PLAIN_BYTES) throw lossOf(bytes) ?? malformed('a value is not the head of a run')
  if (bytes[1] !== FORMAT)
    throw new TroupeError('VERSION_SKEW', `a newer Troupe has stored a run in format ${bytes[1]}: upgrade this program`)
  const end = viewOf(bytes).getUint32(bytes.length - 4, true)
  const reader = new ByteReader(bytes, end)
  const state = RUN_STATES[reader.u8()]
  if (state === undefined) throw malformed('a run has an unknown state')
  const has = (): boolean => reader.remaining > 4
  const list = <Item>(read: () => Item): Item[] => Array.from({ length: has() ? reader.u8() : 0 }, read)
  // Read the fields in this order, which is that of the format.
  return {
    state,
    version: reader.u32(),
    salt: reader.u32(),
    pages: reader.u32(),
    steps: reader.u32(),
    nonce: reader.f64(),
    seed: reader.f64(),
    inputHash: reader.f64(),
    startedAt: reader.f64(),
    changedAt: reader.f64(),
    keep: reader.f64(),
    alarm: reader.f64(),
    parent: parentOf(reader.text()),
    trace: reader.text(),
    waitsFor: list(() => reader.text()),
    error: reader.blob(),
    progress: reader.blob(),
    tail: tailOf(bytes, end - 2),
    timeout: has() ? reader.f64() : 0,
    givenHash: has() ? reader.f64() : 0,
    noted: has() ? reader.f64() : 0,
    unread: list(() => [reader.text(), reader.u32()]),
    labels: list(() => ({ name: reader.text(), value: reader.text(), salt: reader.u32() })),
    stream: has() && reader.u8() === 1 ? readStream(reader) : undefined,
    notes: has() ? (readRecords(reader.raw(reader.remaining - 4)) as Note[]) : NONE,
  }
}

function parentOf(text: string): Parent | undefined {
  return text === '' ? undefined : (JSON.parse(text) as Parent)
}
