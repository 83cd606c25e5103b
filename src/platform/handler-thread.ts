/** The entry file of a thread that runs a handler, for one message at a time. */

import { parentPort, workerData } from 'node:worker_threads'
import { idempotencyKeyOf } from '../api/message/effects.ts'
import type { QueueMessage } from '../api/message/queue.ts'
import type { Handler } from '../api/message/worker/handler.ts'
import { invalidArgument } from '../base/argument.ts'
import { TroupeError } from '../base/error.ts'
import {
  type ContextCall,
  Exchange,
  type FromThread,
  type HandlerThreadData,
  type Job,
  type Outcome,
  type ToThread,
} from './handler/exchange.ts'
import type { ThreadContext } from './handler/in-thread.ts'

const OUTSIDE = ['emit', 'set', 'delete', 'publish', 'commit', 'extend']

class HandlerHost {
  readonly #handler: Handler<unknown, ThreadContext>
  readonly #exchange = new Exchange()
  readonly #answers = new Map<number, (outcome: Outcome) => void>()
  #calls = 0
  /** Stands for the present attempt, so that the context of an earlier one cannot reach its message. */
  #attempt: AbortController | undefined

  constructor(handler: Handler<unknown, ThreadContext>) {
    this.#handler = handler
  }

  receive(order: ToThread): void {
    if (order.troupe === 'job') void this.#handle(order)
    else if (order.troupe === 'abort') this.#attempt?.abort(this.#exchange.read(order.outcome))
    else {
      this.#answers.get(order.id)?.(order.outcome)
      this.#answers.delete(order.id)
    }
  }

  async #handle({ message: bytes, values, dueAt, key }: Job): Promise<void> {
    const attempt = new AbortController()
    this.#attempt = attempt
    this.#exchange.job = { values }
    const message = this.#exchange.values.decode(bytes) as QueueMessage<unknown>
    const [source = '', ...run] = key.split('/').slice(0, -1)
    const context: ThreadContext = {
      ...Object.fromEntries(OUTSIDE.map((method) => [method, () => refuse(method)])),
      signal: attempt.signal,
      attempt: message.attempt,
      dueAt,
      idempotencyKey: (effect) => idempotencyKeyOf(source, run.join('/'), effect),
      progress: (value) => this.#call(attempt, 'progress', value),
      children: () => this.#call(attempt, 'children'),
      childOutcomes: () => this.#call(attempt, 'childOutcomes'),
      result: (value, options) =>
        this.#post(attempt, { troupe: 'result', outcome: this.#exchange.returned(value), options }),
    }
    const handler = this.#handler
    this.#post(attempt, { troupe: 'end', outcome: await this.#exchange.outcomeOf(() => handler(message, context)) })
    this.#attempt = undefined
  }

  #call<Answer>(attempt: AbortController, method: ContextCall['method'], value?: unknown): Promise<Answer> {
    const id = this.#calls++
    const answer = new Promise<Outcome>((resolve) => {
      this.#post(attempt, {
        troupe: 'call',
        id,
        method,
        value: this.#exchange.values.for(this.#exchange.job).encode(value),
      })
      this.#answers.set(id, resolve)
    }).then((outcome) => this.#exchange.unwrap(outcome) as Answer)
    // A loop that computes does not await its progress. A late failure must not end the attempt of another message.
    answer.catch(() => {})
    return answer
  }

  #post(attempt: AbortController, report: FromThread): void {
    if (attempt !== this.#attempt) throw invalidArgument('the handler has ended: use its context before it returns')
    parentPort?.postMessage(report)
  }
}

function refuse(method: string): never {
  throw new TroupeError(
    'UNSUPPORTED',
    `a handler in a thread has no \`${method}\`: await the thread in an ordinary handler, and call \`${method}\` there`,
  )
}

async function importHandler({ troupeHandler: module }: HandlerThreadData): Promise<Handler<unknown, ThreadContext>> {
  const { default: exported } = await import(/* webpackIgnore: true */ module)
  // TypeScript compiles `export default` to `exports.default`.
  const handler = exported?.default ?? exported
  if (typeof handler === 'function') return handler
  throw invalidArgument(`${module} exports no handler: give it a function as \`export default\` or \`module.exports\``)
}

void importHandler(workerData).then((handler) => {
  const host = new HandlerHost(handler)
  parentPort?.on('message', (order: ToThread) => host.receive(order))
})
