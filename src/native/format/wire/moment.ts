/**
 * The answer to a `markedQuery` may begin with a *moment*: `[255 u8, moment u53]`. All answers with one moment, of
 * whatever shard, were true at the same time (decision 126).
 */

import { ByteReader, ByteWriter, writerFor } from '../../../base/binary/bytes.ts'
import { STATUS } from '../command/command.ts'

/** No status of a machine has this number. */
const MARKED = 255
const MARK_BYTES = 9
/** Short answers share a writer, because a new one costs more than a read. */
const SHORT = new ByteWriter(1024)

/** A refusal stays as it is. The result is valid until the next call. */
export function withMoment(moment: number, answer: Uint8Array): Uint8Array {
  if (answer[0] !== STATUS.ok && answer[0] !== STATUS.absent && answer[0] !== STATUS.expiring) return answer
  const writer = writerFor(MARK_BYTES + answer.length, SHORT)
  writer.u8(MARKED)
  writer.u53(moment)
  writer.raw(answer)
  return writer.lend()
}

export function readMarked(bytes: Uint8Array): { readonly moment?: number; readonly answer: Uint8Array } {
  if (bytes[0] !== MARKED) return { answer: bytes }
  return { moment: new ByteReader(bytes, 1).u53(), answer: bytes.subarray(MARK_BYTES) }
}
