/** The commands on one run of a workflow, such as `show`, `start`, `signal` and `cancel`. */

import type { RunHandle, RunStatus } from '../../../../api/workflow/definition/handle.ts'
import { TroupeError } from '../../../../base/error.ts'
import type { WithValue } from '../../../operation/operation.ts'
import { awaitEnd, existingRun, UNFINISHED } from '../../../operation/run.ts'
import {
  CANCEL_RUN,
  CANCEL_RUNS,
  DELETE_RUN,
  DELETE_RUNS,
  FORK_RUN,
  KILL_RUN,
  KILL_RUNS,
  QUERY_RUN,
  RESUME_RUN,
  RESUME_RUNS,
  SHOW_RUN,
  SIGNAL_RUN,
  START_RUN,
  STREAM_RUN,
  UPDATE_RUN,
} from '../../../operation/workflows.ts'
import { CLIENT_FLAGS, callOptions } from '../../client/client-command.ts'
import { CONFIRMED, commandOf, onSubject, type Use } from '../../client/operation-command.ts'
import type { Client, Command, Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { EXIT } from '../../line/failure.ts'
import type { Result } from '../../line/result.ts'
import { givenValue, VALUE_FLAGS } from '../../line/value.ts'
import { elapsed, row, show, visible } from '../../terminal/text.ts'
import { orByLabel } from './list-commands.ts'
import { stateText, statusText, timelineText } from './run-text.ts'

const SHOWN_EVENTS = 200

const RUN = ['WORKFLOW', 'ID']
const CHECKED_NOTE = 'A running program must execute the workflow, because it checks the value against its schema.'
const ASKED_NOTE = 'A running program must execute the workflow. If its code throws, the exit code is 1.'

/** A run, and the command that names it. */
interface Named {
  readonly workflow: string
  readonly run: RunHandle
  readonly client: Client
  readonly line: CommandLine
}

const ON_WORKFLOW = onSubject((client, line) => ({ workflow: client.workflow(line.parameter(0)), client }))
/** The first two parameters name the run. */
const ON_RUN = onSubject((client, line): Named => {
  const workflow = line.parameter(0)
  return { workflow, run: client.workflow(workflow).run(line.parameter(1)), client, line }
})

const showRun = commandOf(SHOW_RUN, ON_RUN, {
  name: 'workflow show',
  parameters: RUN,
  flags: {
    limit: { value: 'N', help: `only the latest N events; default ${SHOWN_EVENTS}, with --json all` },
    full: { help: 'do not cut long values, and show the stack of the error' },
  },
  leastLimit: 0,
  examples: [
    ['troupe workflow show order order-7', 'its timeline: the input, each attempt, each signal, and the end'],
    ['troupe workflow show order order-7 --json | jq .state', 'for programs'],
  ],
  notes: [
    `The event 'retry' is a failed attempt that is tried again. 'recovered' means that another program has taken the run
over. #2 marks the second step with the same name. An attempt appears when it has ended. The event 'answer' ends an
update, and 'fork' follows the events that a fork has copied. 'race' names a winner, and 'cancelled' ends a stopped call.`,
  ],
  run: async ({ perform, subject: named }) => {
    const { run, line } = named
    const limit = line.count('limit') ?? (line.has('json') ? Number.POSITIVE_INFINITY : SHOWN_EVENTS)
    const status = await perform()
    const all = await run.history(callOptions(line))
    const events = all.slice(Math.max(0, all.length - limit))
    const gap = events.length < all.length ? [`the latest ${events.length} of ${all.length} events:`] : []
    const isFull = line.has('full')
    return {
      json: { ...status, eventCount: all.length, events },
      text: async () => [await statusText(status, isFull), '', ...gap, await timelineText(events, isFull)],
      note: UNFINISHED.includes(status.state) ? await programNote(named) : undefined,
    }
  },
})

const start = commandOf(START_RUN, ON_WORKFLOW, {
  name: 'workflow start',
  parameters: ['WORKFLOW', '[INPUT]'],
  flags: {
    result: { help: `wait for the end, and print the result as 'workflow result' does` },
    ...VALUE_FLAGS,
    'json-value': { help: 'parse INPUT as JSON' },
  },
  examples: [
    [`troupe workflow start order '{"item":"lamp"}' --json-value --id order-7`, 'with an object as its input'],
    ['troupe workflow start report --result', 'without an input; print the result'],
  ],
  notes: [
    `A second start with the same id and input starts nothing, so give --id if you may repeat the command. With another
input it fails with CONFLICT. If INPUT is -, it is read from standard input.`,
    CHECKED_NOTE,
  ],
  awaits: () => "the end of the run: 'troupe workflow show' says what the run waits for",
  run: async ({ perform, subject: { client }, line, terminal }) => {
    const workflow = line.parameter(0)
    const run = await perform({ value: await optionalValue(line, 1, terminal) })
    if (!line.has('result')) return { json: { workflow, id: run.id }, text: visible(run.id) }
    return resultOf({ workflow, run, client, line })
  },
})

const signal = commandOf(SIGNAL_RUN, ON_RUN, {
  name: 'workflow signal',
  parameters: [...RUN, 'SIGNAL', '[VALUE]'],
  names: { name: 'SIGNAL' },
  flags: VALUE_FLAGS,
  examples: [
    ['troupe workflow signal order order-7 confirmed', 'without a value'],
    ['troupe workflow signal order order-7 rated 5 --json-value', 'with a number'],
  ],
  notes: [
    'The run keeps the signal until it asks for it. A run that has ended refuses it with CONFLICT.',
    CHECKED_NOTE,
  ],
  run: async ({ perform, subject: { workflow, run }, input, line, terminal }) => {
    await perform({ value: await optionalValue(line, 3, terminal) })
    return { json: { workflow, id: run.id, signal: input.name }, text: 'sent' }
  },
})

const update = commandOf(UPDATE_RUN, ON_RUN, {
  name: 'workflow update',
  parameters: [...RUN, 'UPDATE', '[VALUE]'],
  names: { name: 'UPDATE' },
  flags: VALUE_FLAGS,
  examples: [['troupe workflow update voucher v-7 withdraw 200 --json-value', 'with a number']],
  notes: [ASKED_NOTE],
  run: ask,
})

const query = commandOf(QUERY_RUN, ON_RUN, {
  name: 'workflow query',
  parameters: [...RUN, 'QUERY', '[VALUE]'],
  names: { name: 'QUERY' },
  flags: VALUE_FLAGS,
  examples: [['troupe workflow query voucher v-7 covers 400 --json-value', 'changes nothing']],
  notes: [ASKED_NOTE],
  run: ask,
})

const stream = commandOf(STREAM_RUN, ON_RUN, {
  name: 'workflow stream',
  parameters: RUN,
  isUntimed: true,
  examples: [['troupe workflow stream chat chat-7', 'the offset, step, type and value of each entry']],
  notes: [
    `An entry of the type "repeat" means that the step begins again: discard its earlier values. With an error, it means
that the step has failed for good.`,
  ],
  awaits: () => 'a step that writes a value',
  run: async function* ({ perform }) {
    for await (const entry of perform()) {
      const { offset, step, type, value, error } = entry
      yield {
        json: entry,
        text: row(`${offset}`, step, type, ...(type === 'value' ? [show(value)] : error ? [error.message] : [])),
      }
    }
  },
})

const result: Command = {
  name: 'workflow result',
  summary: 'wait for the end of a run, and print its result',
  parameters: RUN,
  flags: { ...CLIENT_FLAGS, timeout: { value: 'DURATION', help: 'wait no longer than this; default: no limit' } },
  examples: [['troupe workflow result order order-7 --timeout 1m', 'wait for at most a minute']],
  notes: [
    `The exit code is 1 if the run has failed, was cancelled or killed, or has not ended in time. The run goes on if this
command ends.`,
  ],
  awaits: () => "the end of the run: 'troupe workflow show' says what the run waits for",
  run: ON_RUN.open(resultOf),
}

const cancel = commandOf(CANCEL_RUN, ON_RUN, {
  name: 'workflow cancel',
  parameters: RUN,
  examples: [['troupe workflow cancel order order-7', 'its children are cancelled too']],
  notes: [
    `The command does not wait for the undo steps: 'troupe workflow result' does. If the run has ended otherwise, the exit
code is 1.`,
  ],
  run: async ({ perform, subject }) => orderResult(subject, await perform(), 'cancel', 'cancellation requested'),
})

const KILLING: typeof CONFIRMED = {
  flags: { yes: { help: 'confirm that nothing is undone (required)' } },
  check: (line) => {
    if (!line.has('yes')) throw line.wrong(`'workflow kill' runs no undo steps, and is final: confirm it with --yes`)
  },
}

const kill = commandOf(KILL_RUN, ON_RUN, {
  name: 'workflow kill',
  parameters: RUN,
  ...KILLING,
  examples: [['troupe workflow kill order order-7 --yes', 'also a paused or stuck run']],
  notes: [`Try 'troupe workflow cancel' first. If the run has ended otherwise, the exit code is 1.`],
  run: async ({ perform, subject }) => orderResult(subject, await perform(), 'kill', 'killed'),
})

const resume = commandOf(RESUME_RUN, ON_RUN, {
  name: 'workflow resume',
  parameters: RUN,
  examples: [['troupe workflow resume order order-7', 'after you have removed the cause']],
  notes: ['The run stops again if the cause is still there. If it is in another state, the exit code is 1.'],
  run: async ({ perform, subject }) => orderResult(subject, await perform(), 'resume', 'resumed'),
})

const deletion = commandOf(DELETE_RUN, ON_RUN, {
  name: 'workflow delete',
  parameters: RUN,
  ...CONFIRMED,
  examples: [['troupe workflow delete order order-7 --yes', 'its children stay']],
  notes: ['If a run has not ended, the exit code is 1: cancel or kill it first.'],
  run: async ({ perform, subject }) => orderResult(subject, await perform(), 'delete', 'deleted'),
})

const fork = commandOf(FORK_RUN, ON_RUN, {
  name: 'workflow fork',
  parameters: [...RUN, 'STEP'],
  names: { from: 'STEP', newId: 'id' },
  examples: [['troupe workflow fork order order-7 charge --id order-7b', 'execute charge and all later steps again']],
  notes: [
    `Prints the id of the new run. The first run stays as it is. The new run treats the earlier steps as done. So if a
failed run has undone steps, STEP must not come after the first of them.`,
  ],
  run: async ({ perform, subject: named }) => {
    const { id } = await perform()
    return { json: { workflow: named.workflow, id }, text: visible(id), note: await programNote(named) }
  },
})

export const RUN_COMMANDS: readonly Command[] = [
  showRun,
  start,
  signal,
  update,
  query,
  stream,
  result,
  orByLabel(cancel, CANCEL_RUNS, 'cancelled'),
  orByLabel(kill, KILL_RUNS, 'killed', KILLING),
  orByLabel(resume, RESUME_RUNS, 'resumed'),
  orByLabel(deletion, DELETE_RUNS, 'deleted', CONFIRMED),
  fork,
]

function statusOf({ workflow, run, line }: Named): Promise<RunStatus> {
  return existingRun(workflow, run, callOptions(line))
}

async function ask(use: Use<Named, unknown, (input: WithValue) => Promise<unknown>>): Promise<Result> {
  const { workflow, run, line } = use.subject
  const answer = await use.perform({ value: await optionalValue(line, 3, use.terminal) })
  return { json: { workflow, id: run.id, result: answer }, text: answer === undefined ? [] : show(answer) }
}

async function optionalValue(line: CommandLine, at: number, terminal: Terminal): Promise<unknown> {
  return line.parameters(at).length === 0 ? undefined : givenValue(line, at, terminal)
}

/** Warns if no program executes the workflow. The command has done its work, so a failure here does not count. */
async function programNote({ workflow, client, line }: Named): Promise<string | undefined> {
  const [found] = await client.workflows.summary({ ...callOptions(line), workflow, limit: 0 }).catch(() => [])
  if (found?.programs !== 0) return undefined
  return `troupe: no running program executes workflow '${workflow}', so the run waits for one`
}

async function* resultOf(named: Named): AsyncGenerator<Result> {
  const { workflow, run, line } = named
  const call = callOptions(line)
  let status = await statusOf(named)
  if (UNFINISHED.includes(status.state)) {
    const isHalted = status.state === 'paused' || status.state === 'stuck'
    yield { jsonLines: [], note: isHalted ? `troupe: ${stateText(status)}` : await programNote(named) }
    const failure = await awaitEnd(run, call)
    status = await statusOf(named)
    if (UNFINISHED.includes(status.state)) throw call.timeout === undefined ? failure : tooLate(status, call.timeout)
  }
  const { id, state, error } = status
  if (state === 'completed') {
    const value = await run.result(call)
    yield { json: { workflow, id, state, result: value }, text: value === undefined ? [] : show(value) }
  } else yield { json: { workflow, id, state, error }, text: stateText(status), isAside: true, exitCode: EXIT.failed }
}

function tooLate(status: RunStatus, timeout: number): TroupeError {
  const { workflow, id, state } = status
  const message = `the run has not ended within ${elapsed(timeout)}, and goes on; ${stateText(status)}`
  return new TroupeError('TIMEOUT', message, { details: { workflow, id, state } })
}

async function orderResult(named: Named, isDone: boolean, verb: string, text: string): Promise<Result> {
  const { workflow, run } = named
  const isFinal = verb === 'kill' || verb === 'delete'
  if (isDone) return { json: { workflow, id: run.id }, text, note: isFinal ? undefined : await programNote(named) }
  const status = await statusOf(named)
  const details = { workflow, id: run.id, state: status.state }
  throw new TroupeError('CONFLICT', `there is nothing to ${verb}, because ${stateText(status)}`, { details })
}
