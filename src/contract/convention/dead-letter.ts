/** The errors about messages that are not done, and will not be. */

import { TroupeError } from '../../base/error.ts'
import type { InspectedMessage } from '../contract.ts'

export function deadLetter(queue: string, { id, death, lastError }: InspectedMessage): TroupeError {
  return new TroupeError(
    'DEAD_LETTER',
    `message ${id} of '${queue}' has become a dead letter, for the reason '${death}': see \`details.failure\`, then redrive it or send a new one`,
    {
      details: {
        message: id,
        death,
        failure: lastError === undefined ? undefined : new TextDecoder().decode(lastError),
      },
    },
  )
}

export function removedMessage(queue: string, id: string): TroupeError {
  return new TroupeError(
    'NOT_FOUND',
    `message ${id} of '${queue}' was removed before it was done, so it has no result: send a new one if you still need the work`,
    { details: { message: id } },
  )
}

export function movedBeyondTtl(queue: string, id: string): TroupeError {
  return new TroupeError(
    'INVALID_ARGUMENT',
    `the \`ttl\` of message ${id} of '${queue}' ends before \`at\`, so it would never be delivered: choose an earlier time, or send a new message`,
  )
}
