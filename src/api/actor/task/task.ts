/** Tasks: actors that compute one result and end. */

import { checkFunction, refuseUnknownOptions } from '../../../base/argument.ts'
import { checkedDuration, type Duration } from '../../../base/duration.ts'
import type { Millis } from '../../../base/time.ts'
import type { Spawnable } from '../process/definition.ts'
import { defineActor } from '../server/definition.ts'
import type { ActorSelf, Caller } from '../server/self.ts'

/** The calls that a task answers. */
export type TaskCalls<Result> = {
  /**
   * Resolves with the task's result when it is done, and rejects with its error. If the task has crashed long before,
   * it rejects with `ACTOR_ENDED`, whose `cause` is the error.
   */
  readonly result: (self: never) => Result
}

/** The definition of a task, made by {@link defineTask}. */
export interface TaskDefinition<Result = unknown, Input = never> extends Spawnable<TaskCalls<Result>, Input> {
  readonly kind: 'task'
}

/** How long a failed task stays, so that a caller that has just started it can ask for its error. */
const KEEP_ERROR_MS: Millis = 1

/** The callers that wait for the result, and the result once it is known. */
interface TaskState {
  readonly waiting: Caller[]
  done: { readonly result: unknown } | undefined
}

const OPTIONS: ReadonlySet<string> = new Set(['retention'])
const KEEP_MS: Millis = 60_000

/**
 * Defines a task: a function that runs once, as an actor that can be supervised, linked and stopped. `self.signal` aborts
 * when the task is stopped.
 *
 * @param options `retention`: how long the result waits for the first call of `result`; default `'1m'`
 * @example
 * const resize = defineTask('resize', async (self, file: string) => shrink(file, { signal: self.signal }))
 * const task = await troupe.spawn(resize, { input: 'a.png' })
 * const small = await task.with({ timeout: '1m' }).call.result()
 */
export function defineTask<Result, Input = undefined>(
  name: string,
  run: (self: ActorSelf, input: Input) => Result | Promise<Result>,
  options: { readonly retention?: Duration } = {},
): TaskDefinition<Result, Input> {
  checkFunction('run', run)
  refuseUnknownOptions('defineTask', options, OPTIONS)
  const { retention = KEEP_MS } = options
  const keepMs = checkedDuration('retention', retention)
  const definition = defineActor(name, {
    state: (input: Input, self: ActorSelf<TaskState>): TaskState => {
      // The task does not wait here for its work, so that it can answer calls meanwhile.
      self.next(() => void perform(self, () => run(self as ActorSelf, input), keepMs))
      return { waiting: [], done: undefined }
    },
    handlers: {
      result: (self) => {
        const { done, waiting } = self.state
        if (done !== undefined) {
          self.stop()
          return done.result
        }
        // Forget the callers that have given up. They are the oldest.
        while (waiting[0]?.isWaiting === false) waiting.shift()
        waiting.push(self.hold())
        return undefined
      },
    },
  })
  return { ...definition, kind: 'task' } as unknown as TaskDefinition<Result, Input>
}

async function perform(self: ActorSelf<TaskState>, run: () => unknown, keepMs: Millis): Promise<void> {
  const { waiting } = self.state
  try {
    const result = await run()
    if (self.signal.aborted) return
    self.state.done = { result }
    const isTaken = waiting.some(({ isWaiting }) => isWaiting)
    for (const caller of waiting) caller.reply(result)
    self.after(isTaken ? 0 : keepMs, () => self.exit('normal'))
  } catch (error) {
    if (self.signal.aborted) return
    const isAwaited = waiting.some(({ isWaiting }) => isWaiting)
    self.after(isAwaited ? 0 : KEEP_ERROR_MS, () => {
      for (const caller of waiting) caller.reject(error)
      throw error
    })
  }
}
