/** Encodes the requests by which tools write maps without a leader: see docs/decisions/0092-tools-write-under-a-fence.md. */

import { ByteReader, type ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { KEY_LIMIT_BYTES } from '../../../base/limit.ts'
import { OPERATION, type Request } from './request.ts'

/** The eventually consistent map whose keys are the valid tokens. No list shows it, so no backup has it. */
export const FENCING_TOKENS = 'troupe/warrants'

const FENCEABLE: ReadonlySet<number> = new Set([OPERATION.eventual, OPERATION.eventualTimed, OPERATION.register])

/** Writes `[token text, operation u8]`. The bytes of the inner request follow. */
export function writeFencingToken(writer: ByteWriter, token: string, operation: number): void {
  writer.text(token)
  writer.u8(operation)
}

export function readFenced(outer: Request): { readonly token: string; readonly request: Request } {
  const reader = new ByteReader(outer.bytes)
  const [token, operation] = [reader.text(KEY_LIMIT_BYTES), reader.u8()]
  if (!FENCEABLE.has(operation))
    throw malformed(`a request with the operation ${operation} cannot have a fencing token`)
  return { token, request: { ...outer, operation, bytes: reader.raw(reader.remaining) } }
}
