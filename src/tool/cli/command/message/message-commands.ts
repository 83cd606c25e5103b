/** `troupe queue send`, `peek`, `inspect`, `move` and `remove`: work with single messages. */

import type { InspectedQueueMessage, MessageName } from '../../../../api/message/queue/inspected-message.ts'
import type { TroupeQueue } from '../../../../api/message/queue/troupe-queue.ts'
import { LATEST_MS } from '../../../../base/argument.ts'
import type { MessageHolder } from '../../../../contract/contract.ts'
import { queueNamed } from '../../../operation/dataset.ts'
import {
  INSPECT_MESSAGE,
  MESSAGE_NAME,
  PEEK_MESSAGES,
  REMOVE_MESSAGE,
  SEND_MESSAGE,
} from '../../../operation/queues.ts'
import { peekListed } from '../../../server/service/messages.ts'
import { CLIENT_FLAGS, callOptions } from '../../client/client-command.ts'
import { commandOf, onSubject } from '../../client/operation-command.ts'
import type { Command } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { flagsOf } from '../../line/option-flag.ts'
import { failed, type Result } from '../../line/result.ts'
import { givenValue, lineValues, VALUE_FLAGS } from '../../line/value.ts'
import { columns } from '../../terminal/layout.ts'
import { elapsed, row, show } from '../../terminal/text.ts'
import { ON_QUEUE } from './queue-commands.ts'
import { sendLines } from './send-lines.ts'

const STATES = ['waiting', 'delayed', 'leased', 'dead'] as const
const OPEN_STATES = ['leased', 'waiting', 'delayed'] as const
const PEEK_LIMIT = 100

/** The queue need not exist. */
const ON_ANY_QUEUE = onSubject((client, line) => client.queue(queueNamed(line.parameter(0))))

const send = commandOf(SEND_MESSAGE, ON_ANY_QUEUE, {
  name: 'queue send',
  parameters: ['QUEUE', '[VALUE]'],
  names: { headers: 'header' },
  flags: { ...VALUE_FLAGS, lines: { help: 'send each line of standard input as a message' } },
  check: (line) => {
    if (line.has('lines') === line.parameters(1).length > 0)
      throw line.wrong(`'queue send' needs either VALUE ('-' for standard input) or --lines`)
    if (line.has('delay') && line.has('at')) throw line.wrong('--delay and --at exclude each other')
    if (line.has('lines') && line.has('deduplicate'))
      throw line.wrong('--lines and --deduplicate exclude each other: all lines would count as one message')
  },
  examples: [
    ['troupe queue send emails hello', 'a text'],
    [`troupe queue send emails '{"to":"ann"}' --json-value --key ann --delay 30s`, 'an object, after 30 seconds'],
    ['troupe queue send emails - < mail.txt', 'the text from standard input'],
    ['troupe queue send emails --lines --json-value < mails.ndjson', 'a message for each line'],
  ],
  notes: [
    `Prints the id of the message when a majority has it on disk (or as the durability of the cluster says). The
commands inspect, move and remove take this id. An existing queue keeps its options; a new one gets the defaults.`,
    `With --lines, messages are sent while the lines arrive, and blank lines are skipped. If a line is invalid, the error
names it, and says from which line on nothing was sent.`,
  ],
  run: async ({ perform, subject: queue, input, line, terminal }) => {
    if (!line.has('lines')) {
      const sent = await perform({ value: await givenValue(line, 1, terminal) })
      return { json: { queue: queue.name, ...sent }, text: sent.isDuplicate ? `${sent.id} (sent before)` : sent.id }
    }
    const sent = await sendLines({ unit: 'line', batches: lineValues(line, terminal) }, (lines) =>
      queue.sendAll(
        lines.map(({ value }) => value),
        { ...input, ...callOptions(line) },
      ),
    )
    return { json: { queue: queue.name, sent }, text: `${sent} sent` }
  },
})

const peek = commandOf(PEEK_MESSAGES, ON_QUEUE, {
  name: 'queue peek',
  parameters: ['QUEUE'],
  flags: {
    state: { value: 'STATE', help: 'only waiting, delayed, leased or dead messages; default: all but dead letters' },
  },
  examples: [
    ['troupe queue peek emails --limit 10', 'ten waiting messages, oldest first in each shard'],
    ['troupe queue peek emails --state leased', 'which worker has which message, and since when'],
    ['troupe queue peek emails --state dead --json', 'dead letters with their errors'],
  ],
  notes: [
    `Each line has id, key, failed attempts and value. Before the value, a dead letter has the reason and the last error,
and a message that a worker has ('leased') has the worker's name, the attempt, and how long that has taken so far.
Messages that are not due yet come last, with the time of their next attempt.`,
  ],
  run: async function* ({ perform, subject: queue, input: { key, limit = PEEK_LIMIT }, line, terminal }) {
    const wanted = line.choice('state', STATES)
    // Read one more message, to learn whether the list is whole.
    let left = limit + 1
    const unlisted = (refusal: Error): void => {
      if (wanted !== undefined) throw refusal
      terminal.printError('troupe: this engine cannot list the messages that workers have')
    }
    for (const state of wanted === undefined ? OPEN_STATES : [wanted]) {
      if (left === 0) break
      for await (const message of peekListed({ peek: perform }, { state, limit: left }, unlisted)) {
        left -= 1
        if (left > 0) yield { json: message, text: () => messageText(message) }
      }
    }
    if (left === 0 && !line.has('limit'))
      terminal.printError(`troupe: these are only the first ${limit} messages. Pass --limit N to see more`)
    const { dead } = (wanted ?? key) === undefined ? await queue.stats(callOptions(line)) : { dead: 0 }
    if (dead > 0)
      terminal.printError(`troupe: dead letters: ${dead}. See 'troupe queue peek ${queue.name} --state dead'`)
  },
})

const inspect = commandOf(INSPECT_MESSAGE, ON_QUEUE, {
  name: 'queue inspect',
  parameters: ['QUEUE', '[ID]'],
  check: nameOf,
  examples: [['troupe queue inspect emails 3.1700000000000000', 'all that is known about the message']],
  notes: ['If there is no such message, the exit code is 1.'],
  run: async ({ perform, subject: queue, line }) => {
    const found = await perform()
    return found === undefined ? missing(queue, line) : { json: found, text: () => columns(factsOf(found)) }
  },
})

const move: Command = {
  name: 'queue move',
  summary: 'change the time at which a message is delivered',
  parameters: ['QUEUE', '[ID]'],
  flags: {
    ...flagsOf({ deduplicate: MESSAGE_NAME.deduplicate }),
    at: { value: 'TIME', help: 'deliver at this time, such as 2031-12-24T18:00Z; a time in the past means now' },
    delay: { value: 'DURATION', help: 'deliver after this long; 0 means now' },
    ...CLIENT_FLAGS,
  },
  examples: [
    ['troupe queue move emails 3.1700000000000000 --delay 0', 'deliver now'],
    ['troupe queue move emails 3.1700000000000000 --at 2031-12-24T18:00Z', 'deliver later'],
  ],
  notes: ['If there is no such message, or it is a dead letter, the exit code is 1.'],
  run: ON_QUEUE.open(async (queue, line) => {
    const delay = line.milliseconds('delay', 0)
    const at = line.time('at') ?? (delay === undefined ? undefined : Date.now() + delay)
    if (at === undefined || (delay !== undefined && line.has('at'))) {
      throw line.wrong(`'queue move' needs either --at or --delay`)
    }
    const name = nameOf(line)
    if (!(await queue.move(name, { at }, callOptions(line)))) return missing(queue, line)
    const facts = { ...(typeof name === 'string' ? { id: name } : name), dueAt: at }
    return { json: facts, text: `due at ${new Date(at).toISOString()}` }
  }),
}

const remove = commandOf(REMOVE_MESSAGE, ON_QUEUE, {
  name: 'queue remove',
  parameters: ['QUEUE', '[ID]'],
  check: nameOf,
  examples: [
    ['troupe queue remove emails 3.1700000000000000', 'whether it waits, is being handled, or is dead'],
    ['troupe queue remove emails --deduplicate welcome-ann', 'by the id that its sender chose'],
  ],
  notes: ['If there is no such message, the exit code is 1.'],
  run: async ({ perform, subject: queue, line }) =>
    (await perform()) ? { json: { removed: 1 }, text: '1 removed' } : missing(queue, line),
})

export const MESSAGE_COMMANDS: readonly Command[] = [send, peek, inspect, move, remove]

function nameOf(line: CommandLine): MessageName {
  const [id, deduplicate] = [line.parameter(1), line.text('deduplicate')]
  if ((id === '') === (deduplicate === undefined)) throw line.wrong('name the message by either ID or --deduplicate')
  return deduplicate === undefined ? id : { deduplicate }
}

function missing(queue: TroupeQueue<unknown>, line: CommandLine): Result {
  const name = line.text('deduplicate') ?? line.parameter(1)
  return failed(`there is no message '${name}' in ${queue.name}: it is done, was removed, or never existed`)
}

function messageText(message: InspectedQueueMessage): string {
  const { id, key, value, state, attempts, death, lastError, holder } = message
  const due = state === 'delayed' ? `, due ${dueText(message)}` : ''
  const died = death === undefined ? [] : [`${death}: ${lastError?.message ?? ''}`]
  const held = holder === undefined ? [] : [holderText(holder)]
  return row(id, key, `${attempts} failed${due}`, ...died, ...held, show(value))
}

/** Shows when a message is due. A flow that waits for its children is due at a later time than any call accepts. */
function dueText({ dueAt }: InspectedQueueMessage): string {
  return dueAt > LATEST_MS ? 'when its children are done' : new Date(dueAt).toISOString()
}

function holderText({ consumer, attempt, startedAt }: MessageHolder): string {
  const since = startedAt === undefined ? 'not begun' : `for ${elapsed(Math.max(0, Date.now() - startedAt))}`
  return `${consumer}, attempt ${attempt}, ${since}`
}

function factsOf(message: InspectedQueueMessage): readonly string[][] {
  const { id, key, state, value, headers, attempts, priority, death, firstError, lastError } = message
  const result = message.result === undefined ? undefined : show(message.result)
  if (state === 'done') return [['id', id], ['state', state], ...(result === undefined ? [] : [['result', result]])]
  const rows: readonly (readonly [string, string | undefined])[] = [
    ['id', id],
    ['state', state],
    ['key', key === '' ? undefined : key],
    ['value', show(value)],
    ['sent', new Date(message.sentAt).toISOString()],
    ['due', dueText(message)],
    ['priority', String(priority)],
    ['attempts', `${attempts} failed`],
    ['worker', message.holder === undefined ? undefined : holderText(message.holder)],
    ['died of', death],
    ['first error', firstError?.message],
    ['last error', lastError?.message],
    ['stack', lastError?.stack],
    ['progress', message.progress === undefined ? undefined : show(message.progress)],
    ['result', result],
    ...Object.entries(headers).map(([name, text]) => [name, text] as const),
  ]
  // Indent the further lines of a text, so that they stay below the first one.
  return rows.flatMap(([name, text]) => text?.split('\n').map((part, at) => [at === 0 ? name : '', part]) ?? [])
}
