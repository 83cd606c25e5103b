/** `troupe queue history` and `troupe queue events`: show what became of the messages of a queue with a history. */

import type { FinishedMessage, QueueEvent } from '../../../../api/message/history.ts'
import { defined } from '../../../../base/argument.ts'
import { SEARCH_HISTORY } from '../../../operation/queues.ts'
import { UNTIMED_FLAGS } from '../../client/client-command.ts'
import { commandOf } from '../../client/operation-command.ts'
import type { Command } from '../../line/command.ts'
import { following } from '../../line/result.ts'
import { headersOf } from '../../line/value.ts'
import { row, show } from '../../terminal/text.ts'
import { ON_QUEUE } from './queue-commands.ts'

const SHOWN_MESSAGES = 100
const HISTORY_NOTE = 'The application must define the queue with the option `history`.'

const history = commandOf(SEARCH_HISTORY, ON_QUEUE, {
  name: 'queue history',
  parameters: ['QUEUE'],
  flags: {
    header: { value: 'NAME=TEXT', help: 'only those with this header; may be repeated' },
    limit: { value: 'N', help: `print at most N; default ${SHOWN_MESSAGES}, and with --json all` },
  },
  examples: [
    ['troupe queue history emails', 'time, id, key, state, value, and the result or the error'],
    ['troupe queue history emails --text ann@', 'what became of the mails to Ann'],
  ],
  notes: [HISTORY_NOTE],
  run: async function* ({ perform, line }) {
    const limit = line.count('limit', 1) ?? (line.has('json') ? Number.POSITIVE_INFINITY : SHOWN_MESSAGES)
    let count = 0
    for await (const message of perform(headersOf(line))) {
      if (count++ === limit) return yield { note: `troupe: there are more than ${limit}: raise --limit` }
      yield { json: message, text: () => finishedText(message) }
    }
    if (count === 0) yield { note: 'troupe: the history has no such message' }
  },
})

const events: Command = {
  name: 'queue events',
  summary: 'print the starts, progress and ends of messages, until Ctrl-C',
  parameters: ['QUEUE'],
  flags: {
    from: { value: 'POSITION', help: 'earliest, or the cursor of an event; default: now' },
    limit: { value: 'N', help: 'end after N events' },
    ...UNTIMED_FLAGS,
  },
  examples: [
    ['troupe queue events emails', 'from now on'],
    ['troupe queue events emails --from earliest --json', 'also the events that the queue still keeps'],
  ],
  notes: [HISTORY_NOTE],
  awaits: (line) => `an event of the queue ${line.parameter(0)}`,
  run: ON_QUEUE.open((queue, line, terminal) => {
    const signal = terminal.interruption()
    const all = queue.events({ signal, ...defined({ from: line.text('from') }) })
    return following(line, signal, all, (event) => ({ json: event, text: () => eventText(event) }))
  }),
}

export const HISTORY_COMMANDS: readonly Command[] = [history, events]

function finishedText(message: FinishedMessage): string {
  const { finishedAt, id, key, state, value, result, death, error, isTruncated } = message
  const end = state === 'dead' ? [`${death}: ${error?.message ?? ''}`] : shown(result)
  const content = isTruncated && value === undefined ? '(too large)' : show(value)
  return row(new Date(finishedAt).toISOString(), id, key, state, content, ...end)
}

function eventText(event: QueueEvent): string {
  const { time, id, key, type, attempt } = event
  return row(new Date(time).toISOString(), id, key, type, `attempt ${attempt}`, ...shown(detailOf(event)))
}

function detailOf(event: QueueEvent): unknown {
  if (event.type === 'started') return event.consumer
  if (event.type === 'progress') return event.progress
  if (event.type === 'completed') return event.result
  return event.error?.message ?? (event.type === 'dead' ? event.death : undefined)
}

function shown(value: unknown): readonly string[] {
  return value === undefined ? [] : [show(value)]
}
