/** Each reply begins with a status and a number, which is mostly a revision. */

import type { ByteWriter } from '../../../../base/binary/bytes.ts'
import type { Outcome } from '../../../format/command/command.ts'

export function setOutcome(outcome: Outcome, status: number, revision = 0): Outcome {
  outcome.status = status
  outcome.revision = revision
  return outcome
}

/** Writes the head of the answer to a query. */
export function beginAnswer(reply: ByteWriter, status: number, revision = 0): void {
  reply.u8(status)
  reply.u53(revision)
}
