/** `troupe queue work`: prints the messages of a queue, or runs a command for each. */

import type { TroupeQueue } from '../../../../api/message/queue/troupe-queue.ts'
import type { QueueMessage } from '../../../../api/message/queue.ts'
import { forOwnAttempts } from '../../../../api/message/worker/failure-hook.ts'
import type { HandlerContext, Worker } from '../../../../api/message/worker/handler.ts'
import { defined, nearestName } from '../../../../base/argument.ts'
import { DEFAULT_DRAIN_MS } from '../../../../base/time.ts'
import { aborted } from '../../../../call/aborts.ts'
import { queueNamed } from '../../../operation/dataset.ts'
import { childEnvironment, onCluster, UNTIMED_FLAGS } from '../../client/client-command.ts'
import type { Command, Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { EXIT } from '../../line/failure.ts'
import { failed, printResult, type Result } from '../../line/result.ts'
import { CommandNotRunnable, NOT_FOUND, runChild } from '../../terminal/child-process.ts'
import { json, row, show } from '../../terminal/text.ts'

type Environment = Readonly<Record<string, string | undefined>>

export const WORK_COMMAND: Command = {
  name: 'queue work',
  summary: 'take messages: print them, or run a command for each',
  parameters: ['QUEUE'],
  takesCommand: true,
  flags: {
    concurrency: { value: 'N', help: 'handle N messages at once; default 1' },
    limit: { value: 'N', help: 'end after N messages, failed or not' },
    consumer: { value: 'NAME', help: "the name of this worker in 'queue stats'; default troupe@HOST:PID" },
    'attempt-timeout': {
      value: 'DURATION',
      help: 'how long each command may take before it is ended and has failed; default: as the queue says',
    },
    'drain-timeout': {
      value: 'DURATION',
      help: 'how long running commands may take to finish after a signal; default 25s',
    },
    ...UNTIMED_FLAGS,
  },
  examples: [
    ['troupe queue work emails', 'print id, key and value of each message; a printed message is done'],
    ['troupe queue work emails --concurrency 4 -- ./deliver.sh', 'run a command for each message'],
    ['troupe queue work emails --limit 1 -- cat', 'one message'],
  ],
  notes: [
    `The command gets the value on standard input: texts and bytes as they are, other values as JSON. With exit code 0
the message is done. With any other the attempt has failed: the message is tried again after 1, 2, 4 … seconds, and
becomes a dead letter after the queue's maxAttempts. Its error holds the end of the command's standard error. If the
command cannot be run at all, the worker ends and no attempt is counted.`,
    `The environment of the command has MESSAGE_QUEUE, MESSAGE_ID, MESSAGE_KEY, MESSAGE_ATTEMPT, MESSAGE_SENT_AT and
MESSAGE_HEADERS (JSON), and a variable for each header: 'troupe-firing' is MESSAGE_HEADER_TROUPE_FIRING. The header
'traceparent' is also TRACEPARENT. The worker extends the lease of the message while the command runs. If the lease is
lost, or the time limit of the attempt is over, the command gets SIGTERM, and after 5 s SIGKILL.`,
    `After SIGTERM or Ctrl-C the worker takes no new messages and waits for running commands. Other messages go back to
the queue. The worker then prints how many messages were finished, released and abandoned; if a command did not finish
in time, the exit code is 1.`,
  ],
  awaits: async (line, client) => {
    const { leased, isPaused } = await client.queue(queueNamed(line.parameter(0))).stats()
    if (isPaused) return "the end of the queue's pause: run 'troupe queue resume'"
    return leased === 0 ? `a message in ${line.parameter(0)}` : undefined
  },
  run: onCluster(async (client, line, terminal) => {
    const queue = client.queue(queueNamed(line.parameter(0)))
    const names = (await client.cluster.queues()).map(({ name }) => name)
    if (!names.includes(queue.name)) {
      const near = nearestName(queue.name, names)
      const hint = near === undefined ? '' : ` (did you mean '${near}'?)`
      terminal.printError(`there is no queue '${queue.name}' yet${hint}: waiting for its first message`)
    }
    return new TerminalWorker(line, terminal).run(queue)
  }),
}

/** Takes messages from a queue until its limit is reached, a signal arrives, or the command cannot be run. */
class TerminalWorker {
  readonly #line: CommandLine
  readonly #terminal: Terminal
  readonly #stop: AbortSignal
  readonly #finished = new AbortController()
  #left: number
  #notRunnable: CommandNotRunnable | undefined

  constructor(line: CommandLine, terminal: Terminal) {
    this.#line = line
    this.#terminal = terminal
    this.#stop = terminal.interruption()
    this.#left = line.count('limit', 1) ?? Number.POSITIVE_INFINITY
  }

  async run(queue: TroupeQueue<unknown>): Promise<Result> {
    const stop = this.#stop
    const concurrency = Math.min(this.#line.count('concurrency', 1) ?? 1, this.#left)
    const timeout = this.#line.milliseconds('drain-timeout', 0) ?? DEFAULT_DRAIN_MS
    const attemptTimeout = this.#line.milliseconds('attempt-timeout', 1)
    const worker = queue.work((message, context) => this.#handle(queue.name, message, context), {
      concurrency,
      prefetch: Number.isFinite(this.#left) ? 0 : concurrency,
      ...defined({ consumer: this.#line.text('consumer') }),
      ...defined({ attemptTimeout }),
      onFailure: forOwnAttempts((failure, { id, attempt }) => this.#printError(id, attempt, failure.message)),
    })
    await Promise.race([aborted(stop, this.#finished.signal), worker.ended])
    return this.#end(worker, timeout)
  }

  async #end(worker: Worker, timeout: number): Promise<Result> {
    if (this.#notRunnable !== undefined) {
      await worker.close()
      return failed(`troupe: ${this.#notRunnable.message}`, NOT_FOUND)
    }
    const ended = await worker.drain({ timeout })
    const { finished, released, abandoned } = ended
    const text = `drained: ${finished} finished meanwhile, ${released} released, ${abandoned} abandoned`
    const shown = this.#stop.aborted || abandoned > 0 ? text : []
    return { json: { drained: ended }, text: shown, isAside: true, exitCode: abandoned === 0 ? EXIT.done : EXIT.failed }
  }

  async #handle(queue: string, message: QueueMessage<unknown>, context: HandlerContext): Promise<void> {
    this.#left -= 1
    try {
      if (this.#line.command.length === 0) await this.#print(message)
      else await this.#execute(queue, message, context)
    } finally {
      if (this.#left <= 0) this.#finished.abort()
    }
  }

  #print(message: QueueMessage<unknown>): Promise<void> {
    const { id, key, value } = message
    return printResult({ json: message, text: () => row(id, key, show(value)) }, this.#line, this.#terminal)
  }

  async #execute(queue: string, message: QueueMessage<unknown>, { signal }: HandlerContext): Promise<void> {
    const environment = { ...childEnvironment(this.#line, this.#terminal), ...messageEnvironment(queue, message) }
    try {
      const ended = await runChild(this.#line.command, {
        environment,
        input: inputOf(message.value),
        signal,
        isForeground: false,
      })
      if (ended.exitCode === 0) return
      const failure = new Error(ended.errorOutput === '' ? ended.how : `${ended.how}: ${ended.errorOutput}`)
      // Leave out the stack, because the stack of this worker says nothing about the command.
      throw Object.assign(failure, { stack: undefined })
    } catch (error) {
      if (!(error instanceof CommandNotRunnable)) throw error
      this.#notRunnable = error
      this.#finished.abort()
      return waitForTheEnd(signal)
    }
  }

  #printError(id: string, attempt: number, message: string): void {
    const text = `message ${id} failed at attempt ${attempt}: ${message}`
    void printResult({ json: { failed: { id, attempt, message } }, text, isAside: true }, this.#line, this.#terminal)
  }
}

/** Waits for the worker to end, which gives the message back without counting an attempt. */
async function waitForTheEnd(signal: AbortSignal): Promise<never> {
  await aborted(signal)
  throw signal.reason
}

function inputOf(value: unknown): string | Uint8Array {
  if (typeof value === 'string' || value instanceof Uint8Array) return value
  return json(value)
}

function messageEnvironment(queue: string, message: QueueMessage<unknown>): Environment {
  const { id, key, attempt, sentAt, headers } = message
  const each = Object.entries(headers).map(([name, text]) => [
    `MESSAGE_HEADER_${name.toUpperCase().replaceAll(/[^A-Z0-9]/g, '_')}`,
    text,
  ])
  return {
    ...Object.fromEntries(each),
    ...(headers.traceparent === undefined ? {} : { TRACEPARENT: headers.traceparent }),
    MESSAGE_QUEUE: queue,
    MESSAGE_ID: id,
    MESSAGE_KEY: key,
    MESSAGE_ATTEMPT: String(attempt),
    MESSAGE_SENT_AT: new Date(sentAt).toISOString(),
    MESSAGE_HEADERS: JSON.stringify(headers),
  }
}
