/** The run of a batch handler: its messages, and what the handler can do with them. */

import { badArgument } from '../../base/argument.ts'
import type { BatchContext } from './handler.ts'
import type { HandlerRun } from './handler-run.ts'
import type { QueueMessage } from './queue.ts'

export class BatchRun<Value> implements BatchContext<Value> {
  readonly messages: readonly QueueMessage<Value>[]
  readonly #runs: ReadonlyMap<QueueMessage<Value>, HandlerRun>
  readonly #failures = new Map<HandlerRun, unknown>()
  #signal: AbortSignal | undefined

  constructor(runs: ReadonlyMap<QueueMessage<Value>, HandlerRun>) {
    this.messages = [...runs.keys()]
    this.#runs = runs
  }

  get signal(): AbortSignal {
    this.#signal ??= AbortSignal.any([...this.#runs.values()].map((run) => run.signal))
    return this.#signal
  }

  get of(): BatchContext<Value>['of'] {
    return (message) => this.#runOf(message)
  }

  get fail(): BatchContext<Value>['fail'] {
    return (message, error) => {
      this.#failures.set(this.#runOf(message), error)
    }
  }

  /** Returns the error that the handler passed to `fail`, wrapped because the error may be undefined. */
  failureOf(run: HandlerRun): { readonly error: unknown } | undefined {
    return this.#failures.has(run) ? { error: this.#failures.get(run) } : undefined
  }

  #runOf(message: QueueMessage<Value>): HandlerRun {
    const run = this.#runs.get(message)
    if (run === undefined) throw badArgument('message', 'one of the messages of this batch', message)
    return run
  }
}
