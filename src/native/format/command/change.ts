/** Encodes the changes of maps that watches report. */

import { ByteReader, ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { COMMAND } from './command.ts'
import { KEY_COMMAND } from './key.ts'

/** A range of keys of one map in [from, until); an empty `until` means the end of the map. */
export interface Selection {
  readonly map: string
  readonly from: string
  readonly until: string
}

export interface MapChange {
  readonly type: 'set' | 'delete' | 'expired'
  readonly key: string
  readonly revision: number
  /** The new value, as a view into the encoded changes; empty unless the type is `'set'`. */
  readonly value: Uint8Array
  /** The encoded headers with the trace of the write, if they came with the change. */
  readonly trace?: Uint8Array
}

/**
 * The kind of `[TRACE u8, headers blob]`, which precedes the change of a traced write in the events of a watch. With empty
 * headers, it marks the deletion of a key that has expired. Clients of version 0.2.0 see a plain deletion then.
 */
const TRACE = 0

export function encodeChangeTrace(headers: Uint8Array): Uint8Array {
  const writer = new ByteWriter(5 + headers.length)
  writer.u8(TRACE)
  writer.blob(headers)
  return writer.take(0)
}

const EXPIRED: Uint8Array = encodeChangeTrace(new Uint8Array(0))

/** `[kind u8, revision u53]`, with which an encoded change begins. */
export const CHANGE_HEAD_BYTES = 9

/**
 * Writes a change of a key.
 *
 * @param kind `COMMAND.set`, `COMMAND.delete`, or `KEY_COMMAND.evict` for a key that has expired
 * @param body `[key text, value blob]` of a set, `[key text]` of a delete
 */
export function encodeChange(writer: ByteWriter, kind: number, revision: number, body: Uint8Array): void {
  if (kind === KEY_COMMAND.evict) writer.raw(EXPIRED)
  writer.u8(kind === KEY_COMMAND.evict ? COMMAND.delete : kind)
  writer.u53(revision)
  writer.raw(body)
}

export function decodeChanges(changes: Uint8Array): readonly MapChange[] {
  const reader = new ByteReader(changes)
  const decoded: MapChange[] = []
  while (reader.remaining > 0) {
    const kind = reader.u8()
    const trace = kind === TRACE ? reader.blob() : undefined
    const change = readChange(reader, trace === undefined ? kind : reader.u8())
    if (trace === undefined) decoded.push(change)
    else if (trace.length === 0 && change.type === 'delete') decoded.push({ ...change, type: 'expired' })
    else decoded.push({ trace, ...change })
  }
  return decoded
}

/** Whether an encoded change begins with the mark of an expired key, which leaves no place for a trace. */
export function isMarked(change: Uint8Array): boolean {
  return change[0] === TRACE
}

function readChange(reader: ByteReader, kind: number): MapChange {
  if (kind !== COMMAND.set && kind !== COMMAND.delete)
    throw malformed(`a change must be a set or a delete, got kind ${kind}`)
  const revision = reader.u53()
  const key = reader.text()
  if (kind === COMMAND.delete) return { type: 'delete', key, revision, value: new Uint8Array(0) }
  return { type: 'set', key, revision, value: reader.blob() }
}
