/**
 * Knows at each moment which actor's code runs, even after an `await`. So a promise that an actor forgot ends this
 * actor, and not the program, when it rejects. The handlers of entities have the same protection.
 */

import { AsyncResource } from 'node:async_hooks'
import v8 from 'node:v8'
import { Process } from '../../api/actor/process/process.ts'
import type { ProcessContext } from '../../api/actor/process/program.ts'
import type { Target } from '../../api/actor/process/target.ts'
import { type AsyncContexts, type Forgotten, PRESENT } from '../../api/entity/run/context.ts'
import { detach } from '../system/async-context.ts'
import { RUNTIME } from '../system/runtime.ts'

const OWNER = Symbol('actor')

/** A promise that an actor or the handler of an entity has made. */
type Owned = Promise<unknown> & { [OWNER]?: Target | Forgotten | undefined }

export const CONTEXT: ProcessContext = { current: undefined }
/** Gets the forgotten promises of the entity whose code runs. */
let guard: Forgotten | undefined
let isTracking = false

/**
 * Begins to track promises, at the first actor or entity of the program. An `AsyncLocalStorage` would need a new
 * context for each message.
 */
export function trackProcesses(): ProcessContext {
  // Bun has no hooks for promises.
  if (isTracking || RUNTIME === 'Bun') return CONTEXT
  isTracking = true
  v8.promiseHooks.createHook({
    init(promise: Owned) {
      const owner = CONTEXT.current ?? guard
      if (owner !== undefined) promise[OWNER] = owner
    },
    before(promise: Owned) {
      const owner = promise[OWNER]
      CONTEXT.current = typeof owner === 'function' ? undefined : owner
      guard = typeof owner === 'function' ? owner : undefined
    },
    after() {
      CONTEXT.current = undefined
      guard = undefined
    },
  })
  process.on('unhandledRejection', handleRejection)
  return CONTEXT
}

/** Runs work whose promises belong to no actor. `forgotten` gets their unhandled rejections. */
function guarded<Result>(work: () => Result, forgotten: Forgotten | undefined): Result {
  const { current } = trackProcesses()
  const outer = guard
  CONTEXT.current = undefined
  guard = forgotten
  try {
    return work()
  } finally {
    CONTEXT.current = current
    guard = outer
  }
}

function handleRejection(reason: unknown, promise: Owned): void {
  const owner = promise[OWNER]
  if (owner instanceof Process) owner.end(reason)
  else if (typeof owner === 'function') owner(reason)
  else if (process.listenerCount('unhandledRejection') === 1 && !isTolerant()) throw asError(reason)
}

/** Whether Node was told to continue after a rejected promise that nobody handles. */
function isTolerant(): boolean {
  const options = [...process.execArgv, process.env.NODE_OPTIONS ?? ''].join(' ')
  return /--unhandled-rejections[= ](?:none|warn)\b/.test(options)
}

/** Like Node.js, returns an error as it is, and wraps any other value in one. */
function asError(reason: unknown): Error {
  if (reason instanceof Error) return reason
  return new Error(`a promise was rejected, and nobody handled it: ${String(reason)}`, { cause: reason })
}

const capture = (): AsyncResource => new AsyncResource('Troupe')

/** Runs the handlers of entities in the async context of their own callers, or in an empty one. */
export const ASYNC_CONTEXTS: AsyncContexts = {
  capture,
  run(context, work, forgotten) {
    if (context === PRESENT) return guarded(work, forgotten)
    const resource = (context as AsyncResource | undefined) ?? detach(capture)
    return resource.runInAsyncScope(guarded<ReturnType<typeof work>>, undefined, work, forgotten)
  },
}
