/**
 * Gives the right outcome to changes that a driver repeats like reads, because they do no harm twice. If such a call
 * gives up, one of its attempts may have arrived.
 */

import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { FacetName, Facets } from '../../contract/contract.ts'
import { operationsOf } from '../../contract/operations.ts'

const NO_ANSWER: readonly string[] = ['TIMEOUT', 'UNREACHABLE', 'NO_QUORUM', 'CLOSED']

type Methods = Record<string, (...args: unknown[]) => Promise<unknown>>

const REQUESTS = Symbol('requests')

/** Knows the requests that have met it, and for each whether any of its attempts so far may have had an effect. */
type Watched = TroupeError & { readonly [REQUESTS]?: readonly { readonly isInDoubt: boolean }[] }

/** Wraps the attempts of one request, so that `inDoubt` trusts a refusal only if all attempts were refused. */
export function watchingLosses<Answer>(
  attempt: () => Promise<Answer>,
  mayHaveArrived: (error: TroupeError) => boolean,
): () => Promise<Answer> {
  const request = { isInDoubt: false }
  return () => {
    const wasLost = request.isInDoubt
    request.isInDoubt = true
    return attempt().catch((error: unknown) => {
      if (!isTroupeError(error)) throw error
      const isRefused = !wasLost && !mayHaveArrived(error) && !isTroupeError(error, 'TIMEOUT', 'CLOSED')
      request.isInDoubt = !isRefused
      const value = [...((error as Watched)[REQUESTS] ?? []), request]
      throw Object.defineProperty(error, REQUESTS, { value, configurable: true })
    })
  }
}

/** Returns the error with an unknown outcome, unless it is a refusal. It keeps its code, so callers still try again. */
export function inDoubt(error: unknown): unknown {
  if (!isTroupeError(error) || error.outcome === 'unknown') return error
  if (!((error as Watched)[REQUESTS]?.some(({ isInDoubt }) => isInDoubt) ?? NO_ANSWER.includes(error.code)))
    return error
  const { code, message, details } = error
  const doubt = `${message} (the call may have had its effect, and a repetition does no harm)`
  return new TroupeError(code, doubt, { cause: error.cause, details, outcome: 'unknown' })
}

export function throwInDoubt(error: unknown): never {
  throw inDoubt(error)
}

/** Applies `inDoubt` to each method of a facet that changes something. The facet is an instance of a class. */
export function doubting<Name extends FacetName, Facet extends Facets[Name]>(name: Name, facet: Facet): Facet {
  const methods: Methods = Object.getPrototypeOf(facet)
  for (const { method, within } of operationsOf(name)) {
    if (within !== undefined || methods[method] === undefined) continue
    const call = async (...args: unknown[]): Promise<unknown> => methods[method]?.apply(facet, args).catch(throwInDoubt)
    Object.assign(facet, { [method]: call })
  }
  return facet
}
