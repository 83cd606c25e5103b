/** Ids of operations whose outcome the caller's own process knows, so that `troupe.outcome` need not ask an engine. */

import { UNKNOWABLE_OPERATION } from '../../base/error-details.ts'
/** The `operationId` of a call that has sent its message, and has only missed the result. */
export const SENT_OPERATION = 'troupe:sent'

export function knownOutcome(operationId: string): 'committed' | 'unknown' | undefined {
  if (operationId === SENT_OPERATION) return 'committed'
  return operationId === UNKNOWABLE_OPERATION ? 'unknown' : undefined
}

export { UNKNOWABLE_OPERATION }
