/** Tells the mistakes of a workflow's code, which pause its run, from the errors that fail it. */

import { isTroupeError } from '../../../base/error.ts'
import { type HistoryRecord, isOutcome, parseCall } from '../history/record.ts'
import { hasCode, tried } from '../history/values.ts'

const BUGS = [TypeError, ReferenceError, SyntaxError, RangeError]
const LIMITS = ['TOO_LARGE', 'UNSERIALIZABLE'] as const

/** Stands for the result of a step that has not run. Code that looks at it throws an error that is no bug. */
export const NO_RESULT: unknown = new Proxy(
  {},
  {
    get(_, name): undefined {
      if (name !== 'then') throw new Error('the step has no result')
    },
  },
)

/** @param isUnderWay whether the run has something to lose, so that a limit or a wrong argument counts too */
export function isBug(thrown: unknown, isUnderWay: boolean): thrown is Error {
  const isRefusal = isUnderWay && hasCode(thrown, ...LIMITS, 'INVALID_ARGUMENT')
  return isRefusal || BUGS.some((bug) => tried(() => thrown instanceof bug))
}

/** The code gets an error of Troupe as a copy with its own stack, and the same `details`. */
export function identityOf(error: Error): object {
  return isTroupeError(error) ? error.details : error
}

/** Whether the last attempt of a step has ended with a mistake. A `TypeError` may come from `fetch`. */
export function isBugOfStep(thrown: unknown, isUnderWay: boolean): boolean {
  return (isUnderWay && hasCode(thrown, ...LIMITS)) || tried(() => thrown instanceof ReferenceError) === true
}

/** Whether these records, which follow a bug, show that an earlier version has failed the run for it. */
export function showsFailure(later: readonly HistoryRecord[]): boolean {
  const isUndo = (record: HistoryRecord): boolean => isOutcome(record) && parseCall(record.call).kind === 'undo'
  const first = later.find((record) => record.type === 'cancel' || record.type === 'end' || isUndo(record))
  return first?.type === 'end' ? first.state === 'failed' : first !== undefined && isUndo(first)
}
