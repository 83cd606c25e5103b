/** Transactions: several commands of one client that a shard executes together, all or none. */

import { ByteReader, type ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../base/error.ts'
import { TRANSACTION_LIMIT } from '../../../base/limit.ts'
import { COMMAND, COMMAND_HEAD_BYTES } from './command.ts'

/** One part is left for a fence or an acknowledgement. */
export const PARTS_LIMIT: number = TRANSACTION_LIMIT + 1

/**
 * The body of a transaction: `[count u16]`, then for each part `[length u32, kind u8, body]`. The machine checks all
 * parts against the state before the transaction, then applies them in order. If a part fails its check, nothing
 * changes, and the transaction has the status and number of that part. Otherwise it has those of the last part, so
 * `[fence, set]` answers like a `set`. A part with nothing to do (a delete of an absent key, a message that was sent
 * before) passes, so a transaction that answers `absent` or `duplicate` is committed.
 */
export interface Part {
  readonly kind: number
  /** Writes the body of the command, without the head that a command outside a transaction has. */
  readonly encode: (writer: ByteWriter) => void
}

export function encodeTransaction(writer: ByteWriter, parts: readonly Part[]): void {
  writer.u16(parts.length)
  for (const { kind, encode } of parts) {
    const start = beginPart(writer, kind)
    encode(writer)
    endPart(writer, start)
  }
}

/** Begins a part of a transaction, whose body follows. Returns the `start` for `endPart`. */
export function beginPart(writer: ByteWriter, kind: number): number {
  const start = writer.length
  writer.u32(0)
  writer.u8(kind)
  return start
}

export function endPart(writer: ByteWriter, start: number): void {
  writer.patchU32(start, writer.length - start - 4)
}

/** The part of a transaction that lets another shard execute a command afterwards, once and in order. */
export function emitPart(target: number, { kind, encode }: Part): Part {
  return {
    kind: COMMAND.emit,
    encode(writer) {
      writer.u32(target)
      writer.u8(kind)
      encode(writer)
    },
  }
}

/**
 * Calls `visit` with the kind of a command and the offset of its body, or with those of each part of a transaction. Skips
 * the rest of a malformed transaction, which the state machine refuses.
 */
export function forEachBody(command: Uint8Array, visit: (kind: number | undefined, at: number) => void): void {
  if (command[0] !== COMMAND.transaction) {
    visit(command[0], COMMAND_HEAD_BYTES)
    return
  }
  try {
    const reader = new ByteReader(command, COMMAND_HEAD_BYTES)
    forEachPart(reader, command.length, (kind) => visit(kind, reader.at))
  } catch (error) {
    if (!isTroupeError(error, 'DATA_DAMAGED')) throw error
  }
}

/** Calls `visit` for each part of a transaction, with the reader at the part's body. */
export function forEachPart(reader: ByteReader, end: number, visit: (kind: number, end: number) => void): void {
  const count = reader.u16()
  if (count === 0 || count > PARTS_LIMIT)
    throw malformed(`a transaction must have 1 to ${PARTS_LIMIT} parts, got ${count}`)
  for (let left = count; left > 0; left--) {
    const length = reader.u32()
    if (length === 0 || length > end - reader.at)
      throw malformed('a part of a transaction ends after the transaction itself')
    const partEnd = reader.at + length
    visit(reader.u8(), partEnd)
    reader.at = partEnd
  }
  if (reader.at !== end) throw malformed('a transaction has bytes after its last part')
}
