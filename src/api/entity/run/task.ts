/** Finds the function that an entity runs for a request. */

import { TroupeError } from '../../../base/error.ts'
import type { EntityDefinition } from '../definition/entity.ts'
import { type EntityRecord, firingName } from '../state/record.ts'
import { type Load, load } from './load.ts'
import { answerAgain } from './repeat.ts'
import type { Request } from './request.ts'
import type { EntityRun, RunParts } from './run.ts'

type Callable = (self: unknown, ...input: readonly unknown[]) => unknown

export interface Task {
  readonly handler: Callable
  readonly input: readonly unknown[]
  /** Whether the handler is no code of the application. */
  readonly isBuiltIn?: boolean
}

/** Finds the handler of a request and its input; undefined if the request is answered already. */
export function taskOf(
  request: Request,
  record: EntityRecord,
  { name, version, handlers, onTimerFailed }: EntityDefinition,
  parts: RunParts,
): Task | undefined {
  if (answerAgain(request, record.calls, parts, name)) return undefined
  const { due, handler, order } = request
  if (order !== undefined) {
    const loading: Callable = (run, given) => load(run as EntityRun, given as Load, parts.codec)
    return {
      handler: { delete: destroy, repair: replace, load: loading }[order],
      input: request.input,
      isBuiltIn: true,
    }
  }
  if (due === undefined) return { handler: callable(handlers[handler]), input: request.input }
  const timer = record.timers.get(firingName(record.timers, due) ?? '')
  const isSkipped = due.isSkipped === true
  // Without a timer of this number, it was cleared, set again, or has been handled already.
  if (timer === undefined || (isSkipped && timer.isDead === true)) {
    request.resolve(undefined)
    return undefined
  }
  const input = parts.codec.decode(timer.input) as readonly unknown[]
  if (isSkipped) {
    const [attempts, error] = request.input
    if (onTimerFailed === undefined || error === undefined) return NO_TASK
    return {
      handler: callable(onTimerFailed),
      input: [{ timer: due.timer, handler: timer.handler, input, attempts, error }],
    }
  }
  if (!Object.hasOwn(handlers, timer.handler)) throw unknownHandler(name, version, timer.handler)
  return { handler: callable(handlers[timer.handler]), input }
}

const NO_TASK: Task = Object.freeze({ handler: () => undefined, input: [], isBuiltIn: true })

const destroy: Callable = (run) => {
  const { exists } = run as EntityRun
  if (exists) (run as EntityRun).destroy()
  return exists
}
const replace: Callable = (run, state) => {
  ;(run as EntityRun).replace(state)
}

export function callable(handler: unknown): Callable {
  return handler as Callable
}

export function unknownHandler(entity: string, version: number, handler: string): TroupeError {
  const versions = version > 1 ? ` in version ${version} or higher` : ''
  return new TroupeError(
    'VERSION_SKEW',
    `no running program has the handler '${handler}' of entity '${entity}'${versions}: upgrade the programs that run it, or keep the handler until nothing calls it`,
    { details: { entity, handler } },
  )
}
