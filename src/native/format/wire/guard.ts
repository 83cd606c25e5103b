/** Encodes the requests by which tools write maps without a leader: see docs/decisions/0092-tools-write-under-a-fence.md. */

import { ByteReader, type ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { KEY_LIMIT_BYTES } from '../../../base/limit.ts'
import { OPERATION, type Request } from './request.ts'

/** The eventually consistent map whose keys are the valid guards. No list shows it, so no backup has it. */
export const GUARDS = 'troupe/guards'

const GUARDED: ReadonlySet<number> = new Set([OPERATION.eventual, OPERATION.eventualTimed, OPERATION.register])

/** Writes `[guard text, operation u8]`. The bytes of the inner request follow. */
export function writeGuard(writer: ByteWriter, guard: string, operation: number): void {
  writer.text(guard)
  writer.u8(operation)
}

export function readGuarded(outer: Request): { readonly guard: string; readonly request: Request } {
  const reader = new ByteReader(outer.bytes)
  const [guard, operation] = [reader.text(KEY_LIMIT_BYTES), reader.u8()]
  if (!GUARDED.has(operation)) throw malformed(`a request with the operation ${operation} cannot have a guard`)
  return { guard, request: { ...outer, operation, bytes: reader.raw(reader.remaining) } }
}
