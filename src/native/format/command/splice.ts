/** The binary format of `splice`, a write that carries only the parts of a value that change. */

import { type ByteReader, type ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { VALUE_LIMIT_BYTES } from '../../../base/limit.ts'
import { expectEnd } from './command.ts'

/** One replaced part of a value (a hunk): `removed` bytes from `at` on, counted in the former value. */
export interface Hunk {
  readonly at: number
  readonly removed: number
  readonly inserted: Uint8Array
}

export interface SpliceCommand {
  readonly map: string
  readonly key: string
  /** The revision that the value must have before the change. */
  readonly ifRevision: number
  /** The replaced parts in the order of the value, without overlaps. */
  readonly hunks: readonly Hunk[]
}

/**
 * The body of `splice`: `[1 u8, revision u53, map text, key text]`, then for each hunk `[at u32, removed u32, inserted
 * blob]`. As a part of a transaction, it does nothing if an earlier part has changed the key.
 */
export function encodeSplice(writer: ByteWriter, { map, key, ifRevision, hunks }: SpliceCommand): void {
  writer.u8(1)
  writer.u53(ifRevision)
  writer.text(map)
  writer.text(key)
  for (const { at, removed, inserted } of hunks) {
    writer.u32(at)
    writer.u32(removed)
    writer.blob(inserted)
  }
}

/**
 * Reads the replaced parts (hunks) up to `end`, and returns the length of the new value. Throws `malformed` if they do
 * not fit the former one.
 */
export function splicedLength(former: number, reader: ByteReader, end: number): number {
  let passed = 0
  let length = former
  while (reader.at < end) {
    const at = reader.u32()
    const removed = reader.u32()
    if (at < passed || at + removed > former)
      throw malformed(
        `a change of a value must replace bytes between ${passed} and ${former}, got ${at} to ${at + removed}`,
      )
    passed = at + removed
    const start = reader.skipBlob()
    length += reader.at - start - removed
  }
  expectEnd(reader, end)
  if (length > VALUE_LIMIT_BYTES) throw malformed(`a value may have at most ${VALUE_LIMIT_BYTES} bytes, got ${length}`)
  return length
}

/** Writes the new value. The replaced parts must fit the former value: see {@link splicedLength}. */
export function writeSpliced(writer: ByteWriter, former: Uint8Array, reader: ByteReader, end: number): void {
  let copied = 0
  while (reader.at < end) {
    const at = reader.u32()
    const removed = reader.u32()
    writer.raw(former.subarray(copied, at))
    writer.raw(reader.blob())
    copied = at + removed
  }
  writer.raw(former.subarray(copied))
}
