/** Ids of operations whose outcome the caller's own process knows, so that `troupe.outcome` need not ask an engine. */

/** The `operationId` of a call that has sent its message, and has only missed the result. */
export const SENT_OPERATION = 'troupe:sent'
/** The `operationId` of a call about which no engine can tell more, for example because it was done in part. */
export const UNKNOWABLE_OPERATION = 'troupe:unknown'

export function knownOutcome(operationId: string): 'committed' | 'unknown' | undefined {
  if (operationId === SENT_OPERATION) return 'committed'
  return operationId === UNKNOWABLE_OPERATION ? 'unknown' : undefined
}
