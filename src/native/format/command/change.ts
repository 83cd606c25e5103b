/** Encodes the changes of maps that watches report. */

import { ByteReader, ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { COMMAND } from './command.ts'

/** A range of keys of one map in [from, until); an empty `until` means the end of the map. */
export interface Selection {
  readonly map: string
  readonly from: string
  readonly until: string
}

export interface MapChange {
  readonly type: 'set' | 'delete'
  readonly key: string
  readonly revision: number
  /** The new value, as a view into the encoded changes; empty for `'delete'`. */
  readonly value: Uint8Array
  /** The encoded headers with the trace of the write, if they came with the change. */
  readonly trace?: Uint8Array
}

/** The kind of `[TRACE u8, headers blob]`, which precedes the change of a traced write in the events of a watch. */
const TRACE = 0

export function encodeChangeTrace(headers: Uint8Array): Uint8Array {
  const writer = new ByteWriter(5 + headers.length)
  writer.u8(TRACE)
  writer.blob(headers)
  return writer.take(0)
}

/** `[kind u8, revision u53]`, with which an encoded change begins. */
export const CHANGE_HEAD_BYTES = 9

/**
 * Writes a change of a key.
 *
 * @param kind `COMMAND.set` or `COMMAND.delete`
 * @param body `[key text, value blob]` of a set, `[key text]` of a delete
 */
export function encodeChange(writer: ByteWriter, kind: number, revision: number, body: Uint8Array): void {
  writer.u8(kind)
  writer.u53(revision)
  writer.raw(body)
}

export function decodeChanges(changes: Uint8Array): readonly MapChange[] {
  const reader = new ByteReader(changes)
  const decoded: MapChange[] = []
  while (reader.remaining > 0) {
    const kind = reader.u8()
    if (kind !== TRACE) decoded.push(readChange(reader, kind))
    else decoded.push({ trace: reader.blob(), ...readChange(reader, reader.u8()) })
  }
  return decoded
}

function readChange(reader: ByteReader, kind: number): MapChange {
  if (kind !== COMMAND.set && kind !== COMMAND.delete)
    throw malformed(`a change must be a set or a delete, got kind ${kind}`)
  const revision = reader.u53()
  const key = reader.text()
  if (kind === COMMAND.delete) return { type: 'delete', key, revision, value: new Uint8Array(0) }
  return { type: 'set', key, revision, value: reader.blob() }
}
