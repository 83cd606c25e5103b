/** Encodes the requests by which tools write maps without a leader: see docs/decisions/0092-tools-write-under-a-fence.md. */

import { ByteReader, type ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { KEY_LIMIT_BYTES } from '../../../base/limit.ts'
import { OPERATION, type Request } from './request.ts'

/** The eventually consistent map whose keys are the valid warrants. No list shows it, so no backup has it. */
export const WARRANTS = 'troupe/warrants'

const WARRANTED: ReadonlySet<number> = new Set([OPERATION.eventual, OPERATION.eventualTimed, OPERATION.register])

/** Writes `[warrant text, operation u8]`. The bytes of the inner request follow. */
export function writeWarrant(writer: ByteWriter, warrant: string, operation: number): void {
  writer.text(warrant)
  writer.u8(operation)
}

export function readWarranted(outer: Request): { readonly warrant: string; readonly request: Request } {
  const reader = new ByteReader(outer.bytes)
  const [warrant, operation] = [reader.text(KEY_LIMIT_BYTES), reader.u8()]
  if (!WARRANTED.has(operation)) throw malformed(`a request with the operation ${operation} cannot have a warrant`)
  return { warrant, request: { ...outer, operation, bytes: reader.raw(reader.remaining) } }
}
