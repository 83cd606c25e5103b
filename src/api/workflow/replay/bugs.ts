/** Tells the mistakes of a workflow's code, which pause its run, from the errors that fail it. */

import { isTroupeError } from '../../../base/error.ts'
import { type HistoryRecord, isOutcome, parseCall } from '../history/record.ts'
import { hasCode, tried } from '../history/values.ts'

const BUGS = ['TypeError', 'ReferenceError', 'SyntaxError', 'RangeError']
const LIMITS = ['TOO_LARGE', 'UNSERIALIZABLE'] as const

/** @param isUnderWay whether the run has something to lose, so that a limit or a wrong argument counts too */
export function isBug(thrown: unknown, isUnderWay: boolean): thrown is Error {
  return (isUnderWay && hasCode(thrown, ...LIMITS, 'INVALID_ARGUMENT')) || isOf(thrown, BUGS)
}

/** The code gets an error of Troupe as a copy with its own stack, and the same `details`. */
export function identityOf(error: Error): object {
  return isTroupeError(error) ? error.details : error
}

/** Whether the last attempt of a step has ended with a mistake. A `TypeError` may come from `fetch`. */
export function isBugOfStep(thrown: unknown, isUnderWay: boolean): boolean {
  return (isUnderWay && hasCode(thrown, ...LIMITS)) || isOf(thrown, ['ReferenceError'])
}

/** Compares the names of classes, because an error may come from another realm, as those of Node.js do under Jest. */
function isOf(thrown: unknown, classes: readonly string[]): boolean {
  const parent: object | undefined = tried(() => Object.getPrototypeOf(thrown))
  return parent !== undefined && (classes.includes(parent?.constructor?.name) || isOf(parent, classes))
}

/** Whether these records, which follow a bug, show that an earlier version has failed the run for it. */
export function showsFailure(later: readonly HistoryRecord[]): boolean {
  const isUndo = (record: HistoryRecord): boolean => isOutcome(record) && parseCall(record.call).kind === 'undo'
  const first = later.find((record) => record.type === 'cancel' || record.type === 'end' || isUndo(record))
  return first?.type === 'end' ? first.state === 'failed' : first !== undefined && isUndo(first)
}
