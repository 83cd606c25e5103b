/** The commands on one run of a workflow, such as `show`, `start`, `signal` and `cancel`. */

import type { RunHandle, RunStatus, StartOptions } from '../../../../api/workflow/definition/handle.ts'
import { defined } from '../../../../base/argument.ts'
import { TroupeError } from '../../../../base/error.ts'
import { readLabels } from '../../../server/workflow/labels.ts'
import { askRun, awaitEnd, existingRun, UNFINISHED } from '../../../server/workflow/runs.ts'
import { CLIENT_FLAGS, callOptions, onCluster, UNTIMED_FLAGS } from '../../client/client-command.ts'
import type { Client, Command, Terminal } from '../../line/command.ts'
import type { CommandLine, Flags } from '../../line/command-line.ts'
import { EXIT } from '../../line/failure.ts'
import type { Result, Results } from '../../line/result.ts'
import { givenValue, VALUE_FLAGS } from '../../line/value.ts'
import { elapsed, row, show, visible } from '../../terminal/text.ts'
import { stateText, statusText, timelineText } from './run-text.ts'

const SHOWN_EVENTS = 200

const RUN = ['WORKFLOW', 'ID']
const NEW_RUN_FLAGS: Flags = {
  id: { value: 'ID', help: 'the id of the new run; default: a random one' },
  label: { value: 'NAME=VALUE', help: 'a label of the new run; can be repeated' },
}
const CHECKED_NOTE = 'A running program must execute the workflow, because it checks the value against its schema.'
const ASKED_NOTE = 'A running program must execute the workflow. If its code throws, the exit code is 1.'

/** A run, and the command that names it. */
interface Named {
  readonly workflow: string
  readonly run: RunHandle
  readonly client: Client
  readonly line: CommandLine
  readonly terminal: Terminal
}

const showRun: Command = {
  name: 'workflow show',
  summary: 'show the state and the timeline of a run',
  parameters: RUN,
  flags: {
    limit: { value: 'N', help: `only the latest N events; default ${SHOWN_EVENTS}, with --json all` },
    full: { help: 'do not cut long values, and show the stack of the error' },
    ...CLIENT_FLAGS,
  },
  examples: [
    ['troupe workflow show order order-7', 'the input, each attempt, each signal, and the end'],
    ['troupe workflow show order order-7 --json | jq .state', 'for programs'],
  ],
  notes: [
    `The event retry is a failed attempt that another one follows. With recovered, another program has taken the run over.
#2 is the second use of a name. An attempt appears when it has ended. The event answer ends an update, and fork follows
the events that a fork has copied.`,
  ],
  run: onRun(async (named) => {
    const { run, line } = named
    const limit = line.count('limit') ?? (line.has('json') ? Number.POSITIVE_INFINITY : SHOWN_EVENTS)
    const status = await statusOf(named)
    const all = await run.history(callOptions(line))
    const events = all.slice(Math.max(0, all.length - limit))
    const gap = events.length < all.length ? [`the latest ${events.length} of ${all.length} events:`] : []
    const isFull = line.has('full')
    return {
      json: { ...status, eventCount: all.length, events },
      text: async () => [await statusText(status, isFull), '', ...gap, await timelineText(events, isFull)],
      note: UNFINISHED.includes(status.state) ? await programNote(named) : undefined,
    }
  }),
}

const start: Command = {
  name: 'workflow start',
  summary: 'start a run, and print its id',
  parameters: ['WORKFLOW', '[INPUT]'],
  flags: {
    ...NEW_RUN_FLAGS,
    result: { help: `wait for the end, and print the result as 'workflow result' does` },
    ...VALUE_FLAGS,
    'json-value': { help: 'parse INPUT as JSON' },
    ...CLIENT_FLAGS,
  },
  examples: [
    [`troupe workflow start order '{"item":"lamp"}' --json-value --id order-7`, 'with an object as its input'],
    ['troupe workflow start report --result', 'without an input; print the result'],
  ],
  notes: [
    `A second start with the same id and input starts nothing, so give --id if you may repeat the command. With another
input it fails with CONFLICT. The INPUT - reads standard input.`,
    CHECKED_NOTE,
  ],
  awaits: () => "the end of the run: 'troupe workflow show' says what the run waits for",
  run: onCluster(async (client, line, terminal) => {
    const workflow = line.parameter(0)
    const options = startOptions(line)
    const run = await client.workflow(workflow).start(await optionalValue(line, 1, terminal), options)
    if (!line.has('result')) return { json: { workflow, id: run.id }, text: visible(run.id) }
    return resultOf({ workflow, run, client, line, terminal })
  }),
}

const signal: Command = {
  name: 'workflow signal',
  summary: 'send a signal to a run',
  parameters: [...RUN, 'SIGNAL', '[VALUE]'],
  flags: {
    deduplicate: { value: 'ID', help: 'the run takes only one of the signals with this name and this id' },
    ...VALUE_FLAGS,
    ...CLIENT_FLAGS,
  },
  examples: [
    ['troupe workflow signal order order-7 confirmed', 'without a value'],
    ['troupe workflow signal order order-7 rated 5 --json-value', 'with a number'],
  ],
  notes: [
    'The run keeps the signal until it asks for it. A run that has ended refuses it with CONFLICT.',
    CHECKED_NOTE,
  ],
  run: onRun(async ({ workflow, run, line, terminal }) => {
    const options = { ...callOptions(line), ...defined({ deduplicate: line.text('deduplicate') }) }
    await run.signal(line.parameter(2), await optionalValue(line, 3, terminal), options)
    return { json: { workflow, id: run.id, signal: line.parameter(2) }, text: 'sent' }
  }),
}

const update: Command = {
  name: 'workflow update',
  summary: 'send an update to a run, and print its answer',
  parameters: [...RUN, 'UPDATE', '[VALUE]'],
  flags: {
    deduplicate: { value: 'ID', help: 'a repeat with this id changes nothing, and gets the first answer' },
    ...VALUE_FLAGS,
    ...CLIENT_FLAGS,
  },
  examples: [['troupe workflow update voucher v-7 withdraw 200 --json-value', 'with a number']],
  notes: [ASKED_NOTE],
  run: onRun((named) => ask(named, 'update')),
}

const query: Command = {
  name: 'workflow query',
  summary: 'send a query to a run, and print its answer',
  parameters: [...RUN, 'QUERY', '[VALUE]'],
  flags: { ...VALUE_FLAGS, ...CLIENT_FLAGS },
  examples: [['troupe workflow query voucher v-7 covers 400 --json-value', 'changes nothing']],
  notes: [ASKED_NOTE],
  run: onRun((named) => ask(named, 'query')),
}

const stream: Command = {
  name: 'workflow stream',
  summary: 'print the values that the steps of a run write, until its end',
  parameters: RUN,
  flags: { from: { value: 'OFFSET', help: 'begin at this offset; default 0' }, ...UNTIMED_FLAGS },
  examples: [['troupe workflow stream chat chat-7', 'the offset, step, type and value of each entry']],
  notes: ['The type repeat says that the step begins again: discard its earlier values.'],
  awaits: () => 'a step that writes a value',
  run: onRun(async function* ({ run, line }) {
    for await (const entry of run.stream({ from: line.count('from') ?? 0 })) {
      const { offset, step, type, value } = entry
      yield { json: entry, text: row(`${offset}`, step, type, ...(type === 'value' ? [show(value)] : [])) }
    }
  }),
}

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
  run: onRun(resultOf),
}

const cancel: Command = {
  name: 'workflow cancel',
  summary: 'tell a run to stop and to undo its steps',
  parameters: RUN,
  flags: CLIENT_FLAGS,
  examples: [['troupe workflow cancel order order-7', 'its children are cancelled too']],
  notes: [
    `The command does not wait for the undo steps: 'troupe workflow result' does. If the run has ended otherwise, the exit
code is 1.`,
  ],
  run: onRun((named) => order(named, 'cancel', 'cancellation requested')),
}

const kill: Command = {
  name: 'workflow kill',
  summary: 'end a run and its children at once, and undo nothing',
  parameters: RUN,
  flags: { yes: { help: 'confirm that nothing is undone (required)' }, ...CLIENT_FLAGS },
  examples: [['troupe workflow kill order order-7 --yes', 'also a paused or stuck run']],
  notes: [`Try 'troupe workflow cancel' first. If the run has ended otherwise, the exit code is 1.`],
  run: onRun((named) => {
    const { line } = named
    if (!line.has('yes')) throw line.wrong(`'workflow kill' runs no undo steps, and is final: confirm it with --yes`)
    return order(named, 'kill', 'killed')
  }),
}

const resume: Command = {
  name: 'workflow resume',
  summary: 'let a paused or stuck run try again',
  parameters: RUN,
  flags: CLIENT_FLAGS,
  examples: [['troupe workflow resume order order-7', 'after you have removed the cause']],
  notes: ['The run stops again if the cause is still there. If it is in another state, the exit code is 1.'],
  run: onRun((named) => order(named, 'resume', 'resumed')),
}

const fork: Command = {
  name: 'workflow fork',
  summary: 'start a new run with the history of a run up to a step',
  parameters: [...RUN, 'STEP'],
  flags: {
    count: { value: 'N', help: 'which use of the name STEP it is; default 1' },
    ...NEW_RUN_FLAGS,
    ...CLIENT_FLAGS,
  },
  examples: [['troupe workflow fork order order-7 charge --id order-7b', 'execute charge and all later steps again']],
  notes: [
    `Prints the id of the new run. The first run stays as it is. The new one takes the earlier steps for done, so fork a
failed saga from its first undone step: a later one is refused.`,
  ],
  run: onRun(async (named) => {
    const { workflow, run, line } = named
    const more = defined({ count: line.count('count', 1) })
    const { id } = await run.fork({ ...startOptions(line), from: line.parameter(2), ...more })
    return { json: { workflow, id }, text: visible(id), note: await programNote(named) }
  }),
}

export const RUN_COMMANDS: readonly Command[] = [
  showRun,
  start,
  signal,
  update,
  query,
  stream,
  result,
  cancel,
  kill,
  resume,
  fork,
]

/** Runs a command on the run that its first two parameters name. */
function onRun(use: (named: Named) => Results): Command['run'] {
  return onCluster((client, line, terminal) => {
    const workflow = line.parameter(0)
    return use({ workflow, run: client.workflow(workflow).run(line.parameter(1)), client, line, terminal })
  })
}

function statusOf({ workflow, run, line }: Named): Promise<RunStatus> {
  return existingRun(workflow, run, callOptions(line))
}

function startOptions(line: CommandLine): StartOptions {
  const labels = readLabels('--label', line.texts('label'))
  return { ...callOptions(line), ...defined({ id: line.text('id') }), labels }
}

async function ask({ workflow, run, line, terminal }: Named, kind: 'update' | 'query'): Promise<Result> {
  const request = { kind, name: line.parameter(2), input: await optionalValue(line, 3, terminal) }
  const options = { ...callOptions(line), ...defined({ deduplicate: line.text('deduplicate') }) }
  const answer = await askRun(run, request, options)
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

async function order(named: Named, verb: 'cancel' | 'kill' | 'resume', text: string): Promise<Result> {
  const { workflow, run, line } = named
  if (await run[verb](callOptions(line)))
    return { json: { workflow, id: run.id }, text, note: verb === 'kill' ? undefined : await programNote(named) }
  const status = await statusOf(named)
  const details = { workflow, id: run.id, state: status.state }
  throw new TroupeError('CONFLICT', `there is nothing to ${verb}, because ${stateText(status)}`, { details })
}
