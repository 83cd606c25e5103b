/** Looks up the outcome of a commit whose answer was lost. */

import { TroupeError } from '../../../base/error.ts'
import type { CompleteDriver } from '../../../contract/middleware/complete.ts'
import { retryOutages, type WaitingParts } from '../../data/waiting.ts'

/**
 * Resolves with undefined if the commit has happened, and otherwise with the error for the caller.
 *
 * @param name the name of the entity with its id
 */
export async function failureOf(
  error: TroupeError,
  name: string,
  parts: WaitingParts & { readonly driver: CompleteDriver },
): Promise<TroupeError | undefined> {
  const { operationId } = error.details
  if (typeof operationId !== 'string') return error
  // Do not pass on an error of the lookup: it would say that the call had no effect.
  const outcome = await retryOutages(parts, {}, (options) => parts.driver.outcome(operationId, options)).catch(() => {})
  if (outcome === 'committed') return undefined
  if (outcome !== 'not-committed') return error
  return new TroupeError('NO_QUORUM', `${name} was not changed, because the commit failed: try again`, { cause: error })
}
