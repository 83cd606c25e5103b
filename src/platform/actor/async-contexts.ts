/** Runs the handlers of entities in the async context of their own callers, or in an empty one. */

import { AsyncResource } from 'node:async_hooks'
import { type AsyncContexts, PRESENT } from '../../api/entity/run/context.ts'
import { createDetached } from '../system/async-context.ts'
import { guarded } from './process-context.ts'

const capture = (): AsyncResource => new AsyncResource('Troupe')

export const ASYNC_CONTEXTS: AsyncContexts = {
  capture,
  run(context, work, forgotten) {
    if (context === PRESENT) return guarded(work, forgotten)
    const resource = (context as AsyncResource | undefined) ?? createDetached(capture)
    return resource.runInAsyncScope(guarded<ReturnType<typeof work>>, undefined, work, forgotten)
  },
}
