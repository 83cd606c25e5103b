/** Runs the handlers of entities in the async context of their own callers, or in an empty one. */

import { AsyncResource } from 'node:async_hooks'
import type { AsyncContexts } from '../../entity/run/context.ts'
import { guarded } from './process-context.ts'

const capture = (): AsyncResource => new AsyncResource('troupe', { requireManualDestroy: true })

/** The context in which this module was loaded, before any request. */
const EMPTY = capture()

export const ASYNC_CONTEXTS: AsyncContexts = {
  capture,
  run(context, work, forgotten) {
    // Make a new context each time, because `enterWith` in a handler changes the context in which it runs.
    const resource = (context as AsyncResource | undefined) ?? EMPTY.runInAsyncScope(capture)
    return resource.runInAsyncScope(guarded<ReturnType<typeof work>>, undefined, work, forgotten)
  },
}
