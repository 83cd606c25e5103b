/**
 * The query by which a cache asks which keys of a map have changed in a shard. The leader answers it, not the state
 * machine. Earlier versions answer `unsupported`.
 *
 * Query: `[kind u8, map text, epoch text, revision u53, wait u32]`.
 * Answer: `[status u8, revision u53, epoch text]`, then `[key text, revision u53]` for each changed key. The status is
 * `ok`, or `absent` if any key may have changed.
 */

import { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import { KEY_LIMIT_BYTES } from '../../../base/limit.ts'
import type { Millis } from '../../../base/time.ts'
import { expectQueryEnd, STATUS } from './command.ts'

export const CHANGED_KEYS_QUERY = 36

/** A point in the changes of a shard. */
export interface ChangePosition {
  /** Names a period in which the shard had one leader and the same keys. `''` is no such period. */
  readonly epoch: string
  readonly revision: number
}

export interface ChangedKeysQuery extends ChangePosition {
  readonly map: string
  /** How long the leader holds the query while no key changes. */
  readonly wait: Millis
}

export interface ChangedKeysAnswer extends ChangePosition {
  /** The newest revision of each changed key, or 0 if it is absent. Undefined if any key may have changed. */
  readonly keys: ReadonlyMap<string, number> | undefined
}

export function writeChangedKeysQuery(writer: ByteWriter, query: ChangedKeysQuery): void {
  writer.u8(CHANGED_KEYS_QUERY)
  writer.text(query.map)
  writer.text(query.epoch)
  writer.u53(query.revision)
  writer.u32(query.wait)
}

export function readChangedKeysQuery(bytes: Uint8Array): ChangedKeysQuery {
  const reader = new ByteReader(bytes, 1)
  const map = reader.text(KEY_LIMIT_BYTES)
  const query = { map, epoch: reader.text(KEY_LIMIT_BYTES), revision: reader.u53(), wait: reader.u32() }
  expectQueryEnd(reader)
  return query
}

export function encodeChangedKeys({ epoch, revision, keys }: ChangedKeysAnswer): Uint8Array {
  const writer = new ByteWriter()
  writer.u8(keys === undefined ? STATUS.absent : STATUS.ok)
  writer.u53(revision)
  writer.text(epoch)
  for (const [key, newest] of keys ?? []) {
    writer.text(key)
    writer.u53(newest)
  }
  return writer.take(0)
}

export function decodeChangedKeys(bytes: Uint8Array): ChangedKeysAnswer {
  const reader = new ByteReader(bytes)
  const isKnown = reader.u8() === STATUS.ok
  const position = { revision: reader.u53(), epoch: reader.text() }
  const keys = new Map<string, number>()
  while (reader.remaining > 0) keys.set(reader.text(), reader.u53())
  return { ...position, keys: isKnown ? keys : undefined }
}
