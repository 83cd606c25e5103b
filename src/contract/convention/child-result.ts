/** Refuses results of children that are too large for their flow, in the same words for every driver. */

import { TroupeError } from '../../base/error.ts'
import { CHILD_RESULT_LIMIT_BYTES } from '../../base/limit.ts'

export function checkChildResult({ length }: Uint8Array): void {
  if (length <= CHILD_RESULT_LIMIT_BYTES) return
  const message = `the result of a child must have at most ${CHILD_RESULT_LIMIT_BYTES} bytes, got ${length}`
  throw new TroupeError('TOO_LARGE', message)
}
