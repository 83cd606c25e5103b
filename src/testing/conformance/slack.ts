/** Fits a conformance case to a real engine on a machine that may stall. */

import { DEFAULT_TIMEOUT_MS, type Millis } from '../../base/time.ts'
import { invoke, wrapDriver } from '../../contract/middleware/wrap.ts'
import type { Operation } from '../../contract/operations.ts'
import { type Case, type CaseContext, limitOf } from './case.ts'
import type { WholeDriver } from './lack.ts'

/** The results whose methods are calls, too. */
const HANDLES: readonly Operation['result'][] = ['hold', 'lease', 'deliveries', 'batches']

/**
 * Runs a case. With `slack`, each call without a `timeout` gets a long one. Calls that the case leaves behind never
 * settle, so a failed case causes no unhandled rejection when its driver closes.
 */
export async function runWithSlack(run: Case['run'], context: CaseContext): Promise<void> {
  if ((context.slack ?? 0) === 0) return run(context)
  const calls = new SlackCalls(limitOf(context, DEFAULT_TIMEOUT_MS))
  try {
    await run({
      ...context,
      driver: calls.driver(context.driver),
      connect: async () => calls.driver(await context.connect()),
      sleep: (duration) => calls.whileRunning(context.sleep(duration)),
    })
  } finally {
    calls.isOver = true
  }
}

/** The calls of one case. */
class SlackCalls {
  isOver = false
  readonly #timeout: Millis

  constructor(timeout: Millis) {
    this.#timeout = timeout
  }

  driver(driver: WholeDriver): WholeDriver {
    return wrapDriver(
      driver,
      () => true,
      (operation, facet) =>
        (...args) => {
          const at = operation.args.findIndex((role) => role === 'options' || role === 'target')
          const result = invoke(operation, facet, this.#timed(args, at))
          return this.#result(result, HANDLES.includes(operation.result))
        },
    ) as WholeDriver
  }

  /** Returns a promise that settles like `call`, but only while the case runs. */
  whileRunning<Result>(call: Promise<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      call.then(
        (result) => this.isOver || resolve(result),
        (error: unknown) => this.isOver || reject(error),
      )
    })
  }

  /** Adds the timeout to the argument at this index, if that argument is an object of options. */
  #timed(args: readonly unknown[], at: number): readonly unknown[] {
    const options = args[at]
    return options?.constructor === Object ? args.with(at, { timeout: this.#timeout, ...options }) : args
  }

  #result(result: unknown, hasHandles: boolean): unknown {
    const adopt = (value: unknown): unknown => (hasHandles ? this.#handle(value as object) : value)
    if (result instanceof Promise) return this.whileRunning(result.then(adopt))
    if (typeof result !== 'object' || result === null || !(Symbol.asyncIterator in result)) return result
    const iterate = (): AsyncIterator<unknown> => {
      const items = (result as AsyncIterable<unknown>)[Symbol.asyncIterator]()
      const step = (next: IteratorResult<unknown>): IteratorResult<unknown> =>
        next.done === true ? next : { done: false, value: adopt(next.value) }
      return {
        next: () => this.whileRunning(items.next().then(step)),
        ...(items.return && { return: items.return.bind(items) }),
      }
    }
    return { [Symbol.asyncIterator]: iterate }
  }

  /** Wraps a delivery, batch, hold or lease. Its methods take their options last. */
  #handle(handle: object): object {
    // The target is not the handle itself, because a proxy must return the members of a frozen target unchanged.
    return new Proxy(Object.create(handle), {
      get: (replaced, name) => {
        // A namespace replaces the `commit` of a delivery.
        if (Object.hasOwn(replaced, name)) return replaced[name]
        const member: unknown = Reflect.get(handle, name)
        if (typeof member !== 'function') return member
        return (...args: unknown[]) =>
          this.#result(Reflect.apply(member, handle, this.#timed(args, args.length - 1)), false)
      },
    })
  }
}
