/** Runs work that belongs to no single caller outside of the `AsyncLocalStorage` of the code that has caused it. */

import { AsyncResource } from 'node:async_hooks'

/** The async context in which Troupe was imported. Node cannot make an empty one. */
const ROOT = new AsyncResource('Troupe')

export function detach<Result>(task: () => Result): Result {
  return ROOT.runInAsyncScope(inOwnScope<Result>, undefined, task)
}

/** Each task needs a resource of its own, because `enterWith` changes the present one before Node 24. */
function inOwnScope<Result>(task: () => Result): Result {
  return new AsyncResource('Troupe').runInAsyncScope(task)
}

/** Like {@link detach}, and faster, for a task that only creates a timer or another resource. */
export function createDetached<Result>(create: () => Result): Result {
  return ROOT.runInAsyncScope(create)
}
