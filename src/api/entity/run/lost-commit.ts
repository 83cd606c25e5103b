/** Finds out whether the commit of an entity has happened, after its answer was lost. */

import { TroupeError } from '../../../base/error.ts'
import type { RetryPorts } from '../../../call/retry.ts'
import type { CompleteDriver } from '../../../contract/middleware/complete.ts'
import { retryOutages } from '../../data/waiting.ts'

/**
 * Resolves with undefined if the commit has happened, and otherwise with the error for the caller.
 *
 * @param name the name of the entity with its id
 */
export async function failureOf(
  error: TroupeError,
  name: string,
  parts: RetryPorts & { readonly driver: CompleteDriver },
): Promise<TroupeError | undefined> {
  const { operationId } = error.details
  if (typeof operationId !== 'string') return error
  // Do not pass on an error of the lookup: it would say that the call had no effect.
  const outcome = await retryOutages(parts, {}, (options) => parts.driver.outcome(operationId, options)).catch(() => {})
  if (outcome === 'committed') return undefined
  return outcome === 'not-committed' ? notChanged(name, error) : error
}

export function notChanged(name: string, cause: unknown): TroupeError {
  return new TroupeError('NO_QUORUM', `${name} was not changed, because the commit failed: try again`, { cause })
}
