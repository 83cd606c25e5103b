/** `troupe queues`, and the commands on whole queues: `stats`, `pause`, `resume`, `purge`, `delete` and `redrive`. */

import type { DeadLetterProgress } from '../../../../api/message/queue/dead-letters.ts'
import type { TroupeQueue } from '../../../../api/message/queue/troupe-queue.ts'
import { defined } from '../../../../base/argument.ts'
import type { NamedQueueStats, QueueStats } from '../../../../contract/contract.ts'
import { queueNamed } from '../../../operation/dataset.ts'
import {
  COUNT_MESSAGES,
  DELETE_QUEUE,
  LIST_QUEUES,
  PAUSE_QUEUE,
  PURGE_QUEUE,
  REDRIVE_QUEUE,
  RESUME_QUEUE,
  type Sweep,
} from '../../../operation/queues.ts'
import { isShownQueue } from '../../../server/workflow/data.ts'
import { callOptions, withClient } from '../../client/client-command.ts'
import { checkQueue } from '../../client/dataset.ts'
import { CONFIRMED, commandOf, ON_CLUSTER, type Target } from '../../client/operation-command.ts'
import type { Command, Terminal } from '../../line/command.ts'
import type { CommandLine, Flags } from '../../line/command-line.ts'
import { EXIT } from '../../line/failure.ts'
import { progressReporter } from '../../line/progress.ts'
import { listing, type Result } from '../../line/result.ts'
import { headersOf } from '../../line/value.ts'
import { elapsed, row } from '../../terminal/text.ts'

/** The queue must exist, and so must that of the option `--to`. */
export const ON_QUEUE: Target<TroupeQueue<unknown>> = {
  open: (use) => (line, terminal) => {
    const queue = queueNamed(line.parameter(0))
    const all = [queue, ...line.texts('to').slice(-1).map(queueNamed)]
    return withClient(line, terminal, async (client) => {
      for (const { name } of all) await checkQueue(client, name, callOptions(line))
      return use(client.queue(queue), line, terminal)
    })
  },
}

const REPORT_MS = 1000

const DEAD_LETTER_FLAGS: Flags = {
  header: { value: 'NAME=TEXT', help: 'only those with this header; may be repeated' },
  'died-after': { value: 'TIME', help: 'only those that died at this time or later, such as 2031-12-24T18:00Z' },
  'died-before': { value: 'TIME', help: 'only those that died before this time' },
  'dry-run': { help: 'change nothing, and print how many dead letters match' },
}

const DEAD_LETTER_NOTE = `Progress is on standard error. Ctrl-C stops the command. Each dead letter is then
either done or unchanged, and the same command continues with the rest.`

const list = commandOf(LIST_QUEUES, ON_CLUSTER, {
  name: 'queues',
  parameters: [],
  flags: {
    own: { help: 'list the queues of workflows too, also if they are not paused and have no dead letters' },
  },
  examples: [['troupe queues', 'one line per queue']],
  notes: [
    `OLDEST is the age of the oldest message that waits or is under way. If it grows, something is stuck: STATE says
if no worker runs, and 'troupe doctor' finds other causes. DELAYED counts messages that are not due yet, or wait for
their next attempt.`,
    'A queue exists after the first message was sent to it, or the first worker has started.',
  ],
  run: async ({ perform, line }) => {
    const found = (await perform()).filter((queue) => line.has('own') || isShownQueue(queue))
    const heads = ['QUEUE', 'WAITING', 'DELAYED', 'UNDER WAY', 'DEAD', 'OLDEST', 'WORKERS', 'STATE']
    return listing(found, 'there are no queues', [heads, ...found.map(rowOf)])
  },
})

const stats = commandOf(COUNT_MESSAGES, ON_QUEUE, {
  name: 'queue stats',
  parameters: ['QUEUE'],
  examples: [
    ['troupe queue stats emails', 'counts and workers'],
    ['troupe queue stats emails --key tenant-7', 'the messages of one key'],
  ],
  notes: ['If the last poll of a worker is long ago, the worker may hang.'],
  run: async ({ perform }) => {
    const found = await perform()
    return { json: found, text: statsText(found) }
  },
})

const pause = commandOf(PAUSE_QUEUE, ON_QUEUE, {
  name: 'queue pause',
  parameters: ['QUEUE'],
  examples: [['troupe queue pause emails --key tenant-7', 'messages can still be sent']],
  notes: ['Handlers that run may finish.'],
  run: async ({ perform, subject: queue, input }) => {
    await perform()
    return { json: { ...input, queue: queue.name, isPaused: true }, text: 'paused' }
  },
})

const resume = commandOf(RESUME_QUEUE, ON_QUEUE, {
  name: 'queue resume',
  parameters: ['QUEUE'],
  examples: [['troupe queue resume emails', 'after a pause']],
  notes: [`Without --key, all holds end, but paused keys stay. 'troupe queue stats' lists them.`],
  run: async ({ perform, subject: queue, input }) => {
    await perform()
    return { json: { ...input, queue: queue.name, isPaused: false }, text: 'resumed' }
  },
})

const purge = commandOf(PURGE_QUEUE, ON_QUEUE, {
  name: 'queue purge',
  parameters: ['QUEUE'],
  flags: DEAD_LETTER_FLAGS,
  examples: [
    ['troupe queue purge emails --key tenant-7', 'cancel the messages of one key'],
    ['troupe queue purge emails --what dead', 'dead letters only'],
    [`troupe queue purge emails --what dead --error 'no such user'`, 'those with this error'],
  ],
  notes: ['Prints the number of removed messages.', DEAD_LETTER_NOTE],
  run: async ({ perform, input: { what, key: _key, ...selection }, line, terminal }) => {
    if (what === 'dead') return workThrough(line, terminal, 'removed', perform)
    const other = [...Object.keys(selection), ...Object.keys(DEAD_LETTER_FLAGS)].find((flag) => line.has(flag))
    if (other !== undefined) throw line.wrong(`--${other} needs --what dead`)
    const count = await perform()
    return { json: { removed: count }, text: `${count} removed` }
  },
})

const remove = commandOf(DELETE_QUEUE, ON_QUEUE, {
  name: 'queue delete',
  parameters: ['QUEUE'],
  ...CONFIRMED,
  examples: [['troupe queue delete emails --yes', 'with its dead letters, results and options']],
  notes: [
    `Fails with CONFLICT while the queue has workers or schedules: end them first. Prints the number of removed
messages.`,
  ],
  run: async ({ perform, subject: queue }) => {
    const removed = await perform()
    return { json: { queue: queue.name, removed }, text: `deleted, ${removed} removed` }
  },
})

const redrive = commandOf(REDRIVE_QUEUE, ON_QUEUE, {
  name: 'queue redrive',
  parameters: ['QUEUE'],
  flags: { ...DEAD_LETTER_FLAGS, rate: { value: 'N', help: 'send at most N per second' } },
  examples: [
    ['troupe queue redrive emails --reason attempts --rate 100', '100 per second'],
    ['troupe queue redrive emails --error ECONNREFUSED --dry-run', 'how many have this error'],
    [`troupe queue redrive emails --error 'no such user' --to bounced`, 'to another queue'],
  ],
  notes: ['The oldest come first, and their attempts start at 0 again. Prints their number.', DEAD_LETTER_NOTE],
  run: ({ perform, input: { to }, line, terminal }) => {
    const limit = line.count('rate', 1)
    const more = limit && { rate: { limit, per: 1000 } }
    return workThrough(line, terminal, to ? 'moved' : 'redriven', (sweep) => perform({ ...sweep, ...more }))
  },
})

export const QUEUE_COMMANDS: readonly Command[] = [list, stats, pause, resume, purge, remove, redrive]

function rowOf(queue: NamedQueueStats): readonly string[] {
  const { name, waiting, delayed, leased, dead, oldestWaitingMs, consumers, unknown = [] } = queue
  const ages = [...(waiting > 0 ? [oldestWaitingMs] : []), ...consumers.map((each) => each.oldestUnsettledMs)]
  const oldest = waiting + leased === 0 || unknown.includes('oldestWaitingMs') ? '-' : elapsed(Math.max(...ages, 0))
  const workers = unknown.includes('consumers') ? '-' : String(consumers.length)
  return [name, ...[waiting, delayed, leased, dead].map(String), oldest, workers, stateOf(queue)]
}

function stateOf({ isPaused, isFull, waiting, consumers, holds, unknown = [] }: NamedQueueStats): string {
  if (isPaused) return 'paused'
  if (holds?.[0]?.key === '') return 'held'
  if (isFull === true) return 'full'
  if (waiting > 0 && consumers.length === 0 && !unknown.includes('consumers')) return 'no workers'
  return holds === undefined ? 'open' : 'keys held'
}

function statsText(found: QueueStats): string[] {
  const { waiting, delayed, leased, dead, isPaused, oldestWaitingMs, consumers, unknown = [] } = found
  const oldest =
    waiting === 0 || unknown.includes('oldestWaitingMs') ? '' : ` (the oldest for ${elapsed(oldestWaitingMs)})`
  const paused = `${found.held === undefined ? '' : `; ${found.held} held`}${isPaused ? ', paused' : ''}`
  const workers = consumers.map(({ consumer, unsettled, lastPollMs, oldestUnsettledMs }) => {
    const held = unsettled === 0 ? '' : `, the oldest for ${elapsed(oldestUnsettledMs)}`
    return row(consumer, `${unsettled} unsettled${held}`, `last poll ${elapsed(lastPollMs)} ago`)
  })
  const head = `${waiting} waiting${oldest}, ${delayed} delayed, ${leased} under way, ${dead} dead${paused}`
  const holds = (found.holds ?? []).map(({ key, until }) =>
    row(
      key === '' ? 'the queue' : `key ${key}`,
      until === undefined ? 'paused' : `held until ${new Date(until).toISOString()}`,
    ),
  )
  if (unknown.includes('consumers')) return [head, ...holds, 'the engine does not tell the workers']
  return [head, ...holds, ...(workers.length === 0 ? ['no workers'] : workers)]
}

/** Runs `work` on dead letters, prints its progress, and returns the number of dead letters that it has changed. */
async function workThrough(
  line: CommandLine,
  terminal: Terminal,
  done: 'redriven' | 'moved' | 'removed',
  work: (sweep: Sweep & { readonly signal: AbortSignal }) => Promise<number>,
): Promise<Result> {
  const signal = terminal.interruption()
  const report = progressReporter(terminal, REPORT_MS)
  let last: DeadLetterProgress | undefined
  const onProgress = (progress: DeadLetterProgress): void => {
    last = progress
    report(`${progress.examined} of ${progress.total} dead letters examined, ${progress.changed} ${done}`, {
      done: progress.examined,
      total: progress.total,
    })
  }
  try {
    const count = await work({ ...selectionOf(line), signal, onProgress })
    const word = line.has('dry-run') ? 'matched' : done
    return { json: { [word]: count }, text: `${count} ${word}` }
  } catch (error) {
    if (!signal.aborted || error !== signal.reason) throw error
    const count = last?.changed ?? 0
    return { json: { [done]: count, isStopped: true }, text: `stopped: ${count} ${done}`, exitCode: EXIT.failed }
  }
}

function selectionOf(line: CommandLine): Sweep {
  return defined({
    ...headersOf(line),
    diedAfter: line.time('died-after'),
    diedBefore: line.time('died-before'),
    dryRun: line.has('dry-run') || undefined,
  })
}
