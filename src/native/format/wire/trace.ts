/** Encodes the question that follows a traced write, and the durations with which the shard's leader answers. */

import { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import { HEADERS_LIMIT_BYTES } from '../../../base/binary/headers.ts'
import { KEY_LIMIT_BYTES } from '../../../base/limit.ts'
import type { StageTimes } from '../../../telemetry/span.ts'

/** The longest report of spans that a node accepts. */
export const REPORT_LIMIT_BYTES: number = 1024 * 1024

/** A traced write of a key. Its watches get the headers. */
export interface TracedKey {
  readonly key: string
  /** The encoded headers with the trace. */
  readonly headers: Uint8Array
}

/** Writes the question after the write of a key: `[key text, headers blob]`. That after other writes is empty. */
export function writeTracedKey(writer: ByteWriter, { key, headers }: TracedKey): void {
  writer.text(key)
  writer.blob(headers)
}

export function readTracedKey(bytes: Uint8Array): TracedKey | undefined {
  if (bytes.length === 0) return undefined
  const reader = new ByteReader(bytes)
  return { key: reader.text(KEY_LIMIT_BYTES), headers: reader.blob(HEADERS_LIMIT_BYTES).slice() }
}

/** Writes the durations of the stages of a write: `[gather f64, sync f64, replicate f64, execute f64]`. */
export function writeStageTimes({ gatherMs, syncMs, replicateMs, executeMs }: StageTimes): Uint8Array {
  const writer = new ByteWriter(32)
  for (const time of [gatherMs, syncMs, replicateMs, executeMs]) writer.f64(time)
  return writer.take()
}

/**
 * Reads the durations of the stages of a write. Undefined if the request was no write, or its leader could not follow
 * it.
 */
export function readStageTimes(reader: ByteReader): StageTimes | undefined {
  if (reader.remaining === 0) return undefined
  return { gatherMs: reader.f64(), syncMs: reader.f64(), replicateMs: reader.f64(), executeMs: reader.f64() }
}
