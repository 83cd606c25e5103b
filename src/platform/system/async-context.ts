/** Runs work that belongs to no single caller outside of the `AsyncLocalStorage` of the code that has caused it. */

import { AsyncLocalStorage, AsyncResource, executionAsyncId } from 'node:async_hooks'

/** The async context in which Troupe was imported. Node cannot make an empty one. */
const ROOT = new AsyncResource('Troupe')

/** Before Node 24, a store is a property of the present resource, which `enterWith` and `run` change. */
const STORES_ARE_PROPERTIES = '_propagate' in AsyncLocalStorage.prototype

/** Tasks share one resource until one of them changes it, because a new resource costs half as much as a cast. */
let isSharing = true
const SHARED = new AsyncResource('Troupe')
const SHARED_ID = SHARED.asyncId()
const inSharedScope = SHARED.runInAsyncScope.bind(SHARED)
if (STORES_ARE_PROPERTIES) watchStores(SHARED)

export function detach<Result>(task: () => Result): Result {
  if (!STORES_ARE_PROPERTIES) return ROOT.runInAsyncScope(task)
  if (!isSharing) return ROOT.runInAsyncScope(inOwnScope<Result>, undefined, task)
  return executionAsyncId() === SHARED_ID ? task() : inSharedScope(task)
}

/** Removes the stores of a resource, so that each later store passes its prototype, which ends the sharing. */
function watchStores(resource: AsyncResource): void {
  for (const key of Object.getOwnPropertySymbols(resource))
    if (key.description === 'kResourceStore') Reflect.deleteProperty(resource, key)
  const set = (prototype: object, key: PropertyKey, store: unknown): boolean => {
    isSharing = false
    return Reflect.set(prototype, key, store, resource)
  }
  Object.setPrototypeOf(resource, new Proxy(AsyncResource.prototype, { set }))
}

function inOwnScope<Result>(task: () => Result): Result {
  return new AsyncResource('Troupe').runInAsyncScope(task)
}

/** Like {@link detach}, and faster, for a task that only creates a timer or another resource. */
export function createDetached<Result>(create: () => Result): Result {
  return ROOT.runInAsyncScope(create)
}
