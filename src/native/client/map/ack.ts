/** The writes of maps that are answered earlier or later than at their commit. */

import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Accepted, AckOptions } from '../../../contract/contract.ts'
import { OPERATION } from '../../format/wire/request.ts'
import type { Verb } from '../route/operation.ts'

/** The same write, answered once the leader has it. The leader may wait for the commit instead. */
export function onLeader(verb: Verb<Accepted>): Verb<Accepted> {
  return {
    ...verb,
    operation: OPERATION.commandOnLeader,
    decode: (bytes, operation) =>
      bytes.length > 0
        ? verb.decode(bytes, operation)
        : { receipt: { ...operation.receipt, guarantee: 'leader', copies: 1 } },
  }
}

/** The same write, answered once all replicas have it. */
export function onAll<Answer extends Accepted>(verb: Verb<Answer>): Verb<Answer> {
  return {
    ...verb,
    operation: OPERATION.commandOnAll,
    decode(bytes, operation) {
      const answer = verb.decode(bytes, operation)
      return { ...answer, receipt: { ...answer.receipt, copies: bytes.at(-1) ?? 1 } }
    },
  }
}

/** Adds the remedy to the refusal of a node of version 0.1.0, which names only the number of the operation. */
export function explained(error: unknown, { ack }: AckOptions): unknown {
  if (!isTroupeError(error, 'UNSUPPORTED')) return error
  const message = `a node runs an older version, which does not know \`ack: '${ack}'\`: upgrade all nodes, or write without \`ack\``
  return new TroupeError('UNSUPPORTED', message, { cause: error })
}
