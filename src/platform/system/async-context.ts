/** Runs work that belongs to no single caller outside of the `AsyncLocalStorage` of the code that has caused it. */

import { AsyncResource } from 'node:async_hooks'

/** The async context in which Troupe was imported. Node cannot make an empty one. */
const ROOT = new AsyncResource('Troupe')

export function detach<Result>(task: () => Result): Result {
  return ROOT.runInAsyncScope(task)
}
