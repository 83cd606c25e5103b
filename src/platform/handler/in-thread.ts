/** Runs a handler in worker threads, so that it can compute while its program extends leases and serves requests. */

import { on } from 'node:events'
import { statSync } from 'node:fs'
import { isAbsolute } from 'node:path'
import { clearTimeout, setTimeout } from 'node:timers'
import { pathToFileURL } from 'node:url'
import { type Worker, workerData } from 'node:worker_threads'
import type { ValuesOption } from '../../api/data/values.ts'
import { lostResult } from '../../api/message/lost-result.ts'
import type { QueueMessage } from '../../api/message/queue.ts'
import type { HandlerContext } from '../../api/message/worker/handler.ts'
import { badArgument, invalidArgument } from '../../base/argument.ts'
import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { redactError } from '../../telemetry/log/redact.ts'
import { startApplicationThread, threadFile } from '../thread/thread-file.ts'
import {
  type ContextCall,
  Exchange,
  type FromThread,
  type HandlerThreadData,
  type Outcome,
  type ToThread,
} from './exchange.ts'

/** How long a thread waits for its next message. */
const IDLE_MS: Millis = 30_000
/** How long a handler may clean up after its signal has aborted. */
const GRACE_MS: Millis = 1000

/** The context of a handler that runs in a thread. */
export type ThreadContext<Result = unknown> = Pick<
  HandlerContext<Result>,
  'signal' | 'attempt' | 'dueAt' | 'idempotencyKey' | 'progress' | 'result' | 'children' | 'childOutcomes'
>

/** Handles a message in a thread, and resolves with the value that the module's function returns. */
export type ThreadHandler<Returned = unknown> = (
  message: QueueMessage<unknown>,
  context: Pick<HandlerContext, 'signal' | 'dueAt' | 'idempotencyKey'>,
) => Promise<Returned>

/**
 * Returns a handler that runs the default export of a module in worker threads. Each running call has a thread, and later
 * calls reuse it. A thread is ended one second after the signal of its handler aborts, even in an endless loop.
 *
 * @param module the absolute path or the `file:` URL of the module
 * @throws TroupeError `INVALID_ARGUMENT` if there is no such file
 * @example
 * queue.work(inThread(new URL('./resize.js', import.meta.url)), { concurrency: 4 })
 */
export function inThread<Returned = unknown>(module: string | URL): ThreadHandler<Returned> {
  const importer = (workerData as Partial<HandlerThreadData> | undefined)?.troupeHandler
  if (importer !== undefined)
    throw invalidArgument(`${importer} calls \`inThread\` in its own thread: put the handler into a module of its own`)
  const threads = new HandlerThreads(urlOf(module))
  return async (message, context) => {
    if (typeof context?.idempotencyKey !== 'function')
      throw invalidArgument('a handler of `inThread` needs one message and its context: pass it to `queue.work`')
    return (await threads.run(message, context as HandlerContext)) as Returned
  }
}

function urlOf(module: string | URL): string {
  const text = String(module)
  if (!isAbsolute(text) && !(text.startsWith('file:') && URL.canParse(text)))
    throw badArgument(
      'module',
      "an absolute path or a file URL, such as `new URL('./job.js', import.meta.url)`",
      module,
    )
  const url = isAbsolute(text) ? pathToFileURL(text) : new URL(text)
  if (statSync(url, { throwIfNoEntry: false })?.isFile() !== true)
    throw invalidArgument(`the module ${text} is no file: name the compiled file, with its extension`)
  return url.href
}

class HandlerThreads {
  readonly #module: string
  readonly #entry = threadFile('handler-thread')
  readonly #exchange = new Exchange()
  /** The threads without a message, each with the timer that ends it. */
  readonly #idle = new Map<Worker, NodeJS.Timeout>()

  constructor(module: string) {
    this.#module = module
  }

  async run(message: QueueMessage<unknown>, context: HandlerContext & ValuesOption): Promise<unknown> {
    const { signal, dueAt, values } = context
    signal.throwIfAborted()
    const bytes = this.#exchange.values.encode(message)
    const thread = this.#take()
    post(thread, { troupe: 'job', message: bytes, values, dueAt, key: context.idempotencyKey('any') })
    const outcome = await this.#follow(thread, context).catch((error: unknown) => {
      const reason: unknown = signal.aborted ? signal.reason : error
      post(thread, { troupe: 'abort', outcome: this.#exchange.thrown(reason) })
      this.#endAfter(thread, GRACE_MS)
      throw reason
    })
    // A thread that has exited has the id -1.
    if (thread.threadId !== -1) this.#idle.set(thread, this.#endAfter(thread, IDLE_MS))
    return this.#exchange.unwrap(outcome)
  }

  async #follow(thread: Worker, context: HandlerContext): Promise<Outcome> {
    for await (const [sent] of on(thread, 'message', { signal: context.signal, close: ['exit'] })) {
      const report: FromThread | undefined = sent
      if (report?.troupe === 'end') return report.outcome
      if (report?.troupe === 'result') context.result(this.#resultOf(report.outcome), report.options)
      if (report?.troupe === 'call') void this.#answer(thread, report, context)
    }
    throw new TroupeError(
      'HANDLER_FAILED',
      `the thread of ${this.#module} has ended before its handler: throw an error instead of calling \`process.exit\``,
    )
  }

  #resultOf(outcome: Outcome): unknown {
    const value = this.#exchange.read(outcome)
    return outcome.thrown === undefined ? value : lostResult(value)
  }

  async #answer(thread: Worker, { id, method, value }: ContextCall, context: HandlerContext): Promise<void> {
    const outcome = await this.#exchange.outcomeOf(() => context[method](value && this.#exchange.values.decode(value)))
    post(thread, { troupe: 'answer', id, outcome })
  }

  /** Takes the thread that has worked last, so that a small load lets the others end. */
  #take(): Worker {
    const thread = [...this.#idle.keys()].at(-1) ?? this.#start()
    this.#forget(thread)
    thread.ref()
    return thread
  }

  #start(): Worker {
    const thread = startApplicationThread(this.#entry, {
      workerData: { troupeHandler: this.#module } satisfies HandlerThreadData,
    })
    thread.on('error', (error) => {
      if (this.#forget(thread))
        process.emitWarning(`the thread of ${this.#module} has failed between two messages: ${redactError(error)}`)
    })
    return thread.once('exit', () => this.#forget(thread))
  }

  #endAfter(thread: Worker, delay: Millis): NodeJS.Timeout {
    thread.unref()
    return setTimeout(() => {
      this.#forget(thread)
      void thread.terminate()
    }, delay).unref()
  }

  #forget(thread: Worker): boolean {
    clearTimeout(this.#idle.get(thread))
    return this.#idle.delete(thread)
  }
}

function post(thread: Worker, order: ToThread): void {
  thread.postMessage(order)
}
