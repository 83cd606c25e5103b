/** The option `around`: one function around each handler, step and call of an entity. */

import { invalidArgument } from '../../base/argument.ts'
import type { QueueMessage } from './queue.ts'

/**
 * The work that an `around` function surrounds. `name` is that of its queue, workflow or entity.
 *
 * - `'message'` and `'batch'`: the handler of a worker.
 * - `'dead-letter'`: the handler of `onDeadLetter`.
 * - `'step'` and `'undo'`: an attempt of a step of the run `id`.
 * - `'entity'`: a handler or query of the entity `id`. For a timer, `handler` is the timer's name.
 */
export type HandledWork = { readonly name: string } & (
  | { readonly kind: 'message'; readonly message: QueueMessage<unknown> }
  | { readonly kind: 'batch'; readonly messages: readonly QueueMessage<unknown>[] }
  | { readonly kind: 'dead-letter'; readonly id: string; readonly key: string }
  | {
      readonly kind: 'step' | 'undo'
      readonly id: string
      readonly step: string
      readonly attempt: number
      readonly labels: Readonly<Record<string, string>>
    }
  | { readonly kind: 'entity'; readonly id: string; readonly handler: string }
)

/**
 * A function around each handler, step and call of an entity. `next` does the work, and rejects if that throws or
 * times out. The work keeps its result or error, whatever the function returns. If the function throws, the work has
 * failed. If an attempt fails later, as in its commit, the function is called again, and `next` only rejects.
 *
 * @example
 * await open({ around: (work, next) => tenants.run(work.name, next) })
 */
export type Around = (work: HandledWork, next: () => Promise<unknown>) => unknown

/** Runs code of the application inside its `around`. */
export async function surround(around: Around, work: HandledWork, code: () => unknown): Promise<unknown> {
  let outcome: Promise<unknown> | undefined
  let isOver = false
  const next = async (): Promise<unknown> => {
    if (isOver || outcome !== undefined) throw misuse(work, isOver ? 'after its end' : 'twice')
    outcome = (async () => code())()
    return outcome
  }
  try {
    await around(work, () => {
      const done = next()
      done.catch(() => {})
      return done
    })
  } catch (error) {
    // The next attempt must not begin beside this one.
    await outcome?.catch(() => {})
    throw error
  } finally {
    isOver = true
  }
  if (outcome === undefined) throw misuse(work, 'not at all')
  return outcome
}

/** Shows `around` the error of an attempt that has failed outside of it. */
export function showFailure(around: Around | undefined, work: HandledWork | undefined, error: unknown): void {
  if (around !== undefined && work !== undefined) surround(around, work, () => Promise.reject(error)).catch(() => {})
}

function misuse({ kind, name }: HandledWork, how: string): Error {
  return invalidArgument(
    `\`around\` must call \`next\` once, but for the ${kind} of '${name}' it has done so ${how}: return \`next()\`, or throw`,
  )
}
