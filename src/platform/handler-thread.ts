/** The entry file of a thread that runs a handler, for one message at a time. */

import { createRequire } from 'node:module'
import { performance } from 'node:perf_hooks'
import { fileURLToPath } from 'node:url'
import { parentPort, workerData } from 'node:worker_threads'
import { idempotencyKeyOf } from '../api/message/effects.ts'
import { lostResult } from '../api/message/lost-result.ts'
import type { QueueMessage } from '../api/message/queue.ts'
import type { Handler } from '../api/message/worker/handler.ts'
import { invalidArgument } from '../base/argument.ts'
import { messageOf, TroupeError } from '../base/error.ts'
import { redactError } from '../telemetry/log/redact.ts'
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
import { optional, PacedProgress } from './handler/paced-progress.ts'

const OUTSIDE = ['emit', 'set', 'delete', 'publish', 'signalRun', 'commit', 'extend']

class HandlerHost {
  readonly #handler: Handler<unknown, ThreadContext>
  readonly #exchange = new Exchange()
  readonly #answers = new Map<number, (outcome: Outcome) => void>()
  #calls = 0
  #hasWarned = false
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
    const progress = new PacedProgress((value) => this.#call(attempt, 'progress', value))
    const context: ThreadContext = {
      ...Object.fromEntries(OUTSIDE.map((method) => [method, () => refuse(method)])),
      signal: attempt.signal,
      attempt: message.attempt,
      dueAt,
      idempotencyKey: (effect) => idempotencyKeyOf(source, run.join('/'), effect),
      progress: (value) => progress.report(this.#exchange.values.for({ values }).encode(value), performance.now()),
      children: () => this.#call(attempt, 'children'),
      childOutcomes: () => this.#call(attempt, 'childOutcomes'),
      result: (value, options) =>
        this.#post(attempt, { troupe: 'result', outcome: this.#exchange.returned(value), options }),
    }
    const handler = this.#handler
    const outcome = await new Promise((resolve) => resolve(handler(message, context))).then(
      (value) => this.#returned(value),
      (error: unknown) => this.#exchange.thrown(error),
    )
    await Promise.allSettled([progress.waiting, flushOutput()])
    this.#post(attempt, { troupe: 'end', outcome })
    this.#attempt = undefined
  }

  /** Many handlers return a value by chance, such as a `Response`. Failing the attempt would repeat work that is done. */
  #returned(value: unknown): Outcome {
    const outcome = this.#exchange.returned(value)
    if (outcome.thrown === undefined) return outcome
    const reason = this.#exchange.read(outcome)
    if (!this.#hasWarned)
      process.emitWarning(`a handler in a thread returns an error in place of its value: ${redactError(reason)}`, {
        code: 'CONTENT_DROPPED',
      })
    this.#hasWarned = true
    return { bytes: this.#exchange.values.encode(lostResult(reason)) }
  }

  #call<Answer>(attempt: AbortController, method: ContextCall['method'], value?: Uint8Array): Promise<Answer> {
    const id = this.#calls++
    const answer = new Promise<Outcome>((resolve) => {
      this.#post(attempt, { troupe: 'call', id, method, value })
      this.#answers.set(id, resolve)
    })
    return optional(answer.then((outcome) => this.#exchange.unwrap(outcome) as Answer))
  }

  #post(attempt: AbortController, report: FromThread): void {
    if (attempt !== this.#attempt) throw invalidArgument('the handler has ended: use its context before it returns')
    parentPort?.postMessage(report)
  }
}

/** The output of a thread goes through the main thread, which does not wait for an idle thread when it exits. */
async function flushOutput(): Promise<void> {
  // Warnings are written in the next tick.
  await new Promise((resolve) => process.nextTick(resolve))
  for (const stream of [process.stdout, process.stderr])
    if (stream.writableLength > 0) await new Promise((resolve) => stream.write('', resolve))
}

function refuse(method: string): never {
  throw new TroupeError(
    'UNSUPPORTED',
    `a handler in a thread has no \`${method}\`: await the thread in an ordinary handler, and call \`${method}\` there`,
  )
}

async function exportOf(module: string): Promise<{ readonly default?: unknown } | undefined> {
  try {
    return (await import(/* webpackIgnore: true */ module)).default
  } catch (error) {
    if (Object(error).code !== 'ERR_UNKNOWN_FILE_EXTENSION') throw error
    // In a thread, tsx and ts-node may only have their hooks for `require`.
    const load = createRequire(module)
    if ('.ts' in Reflect.get(load, 'extensions')) return load(fileURLToPath(module))
    throw invalidArgument(
      `a thread cannot import ${module} (${messageOf(error)}): name the compiled file, or start Node with \`--require tsx/cjs\``,
    )
  }
}

async function importHandler({ troupeHandler: module }: HandlerThreadData): Promise<Handler<unknown, ThreadContext>> {
  const exported = await exportOf(module)
  // TypeScript compiles `export default` to `exports.default`.
  const handler = exported?.default ?? exported
  if (typeof handler === 'function') return handler as Handler<unknown, ThreadContext>
  throw invalidArgument(`${module} exports no handler: give it a function as \`export default\` or \`module.exports\``)
}

void importHandler(workerData).then((handler) => {
  const host = new HandlerHost(handler)
  parentPort?.on('message', (order: ToThread) => host.receive(order))
})
