/** Passes results of handlers to their callers. */

import type { ValueCodec } from '../../../base/value/codec.ts'
import { copyOf } from '../state/copy.ts'
import type { Request } from './request.ts'

/** A result as its caller gets it. */
export type Reply = { readonly encoded: Uint8Array } | { readonly copy: unknown }

export function copyFor({ origin, step }: Request, result: unknown, codec: ValueCodec): Reply {
  return origin === undefined && step === undefined
    ? { copy: copyOf(result, codec) }
    : { encoded: codec.encode(result) }
}

export function pass(request: Request, reply: Reply): void {
  if ('encoded' in reply) request.answer(reply.encoded)
  else request.resolve(reply.copy)
}
