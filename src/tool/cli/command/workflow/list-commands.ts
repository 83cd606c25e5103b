/** The commands that count, list, follow and retry runs. Also the option `--label` of orders. */

import type { RunRetryOptions } from '../../../../api/workflow/definition/handle.ts'
import { RUN_STATES } from '../../../../api/workflow/history/head.ts'
import { ALL_NAMESPACES } from '../../../../contract/convention/namespace.ts'
import {
  type ChangedRuns,
  LIST_RUNS,
  LIST_WORKFLOWS,
  RETRY_RUNS,
  type RunsOrder,
  WATCH_RUNS,
} from '../../../operation/workflows.ts'
import { callOptions, clientOptions } from '../../client/client-command.ts'
import { nameHint } from '../../client/dataset.ts'
import { type CONFIRMED, commandOf, ON_CLUSTER } from '../../client/operation-command.ts'
import type { Client, Command, Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { EXIT } from '../../line/failure.ts'
import { progressReporter } from '../../line/progress.ts'
import { following, listing, type Result } from '../../line/result.ts'
import { row } from '../../terminal/text.ts'
import { RUN_HEADS, runRow } from './run-text.ts'

const MOST_COUNTED = 10_000
const SHOWN_RUNS = 100
const REPORT_MS = 1000

const workflows = commandOf(LIST_WORKFLOWS, ON_CLUSTER, {
  name: 'workflows',
  parameters: [],
  flags: { limit: { value: 'N', help: `stop each count at N; default ${MOST_COUNTED}` } },
  check: checkOneNamespace,
  examples: [['troupe workflows', `one line per workflow that has runs; 'troupe workflow runs' lists these`]],
  notes: [
    `PROGRAMS counts the running programs that execute the workflow. Without any, its runs wait. A count with + has reached
the limit.`,
    `A queued run has not begun. A waiting one waits for a time, a signal or a child. The code of a paused run does not fit
its history. A stuck run needs a person, for example because an undo step has failed for good.`,
  ],
  run: async ({ perform, line }) => {
    const limit = line.count('limit', 1) ?? MOST_COUNTED
    const found = await perform({ countLimit: limit })
    const rows = found.map(({ workflow, programs, runs }) => [
      workflow,
      programs === 0 ? 'none' : String(programs),
      ...RUN_STATES.map((state) => `${runs[state]}${runs[state] === limit ? '+' : ''}`),
    ])
    const heads = ['WORKFLOW', 'PROGRAMS', ...RUN_STATES.map((state) => state.toUpperCase())]
    return listing(found, 'no workflow has runs', [heads, ...rows])
  },
})

const runs = commandOf(LIST_RUNS, ON_CLUSTER, {
  name: 'workflow runs',
  parameters: ['[WORKFLOW]'],
  flags: { limit: { value: 'N', help: `at most N runs; default ${SHOWN_RUNS}, with --json all` } },
  check: checkOneNamespace,
  examples: [
    ['troupe workflow runs --state paused,stuck', 'the runs that need a person'],
    ['troupe workflow runs order --from 2031-12-24', 'the runs of one workflow since a day'],
    ['troupe workflow runs --label customer=ann', 'the runs of one customer'],
    ['troupe workflow runs order --json | jq -r .id', 'the ids of all its runs'],
  ],
  notes: [
    `The list is not a snapshot: it may lack or repeat a run whose state changes meanwhile. It is fastest if the first
--label is the rarest.`,
  ],
  run: async function* ({ perform, subject: client, line }) {
    const limit = line.count('limit', 1) ?? (line.has('json') ? Number.POSITIVE_INFINITY : SHOWN_RUNS)
    if (line.has('json')) {
      for await (const run of perform({ limit })) yield { json: run }
      return
    }
    const found = await Array.fromAsync(perform({ limit: limit + 1 }))
    const none = (found.length === 0 ? await unknownNote(client, line) : undefined) ?? 'there are no such runs'
    const note = found.length > limit ? `there are more than ${limit} runs: raise --limit` : undefined
    yield { ...listing(found, none, [RUN_HEADS, ...found.slice(0, limit).map(runRow)]), note }
  },
})

const watch = commandOf(WATCH_RUNS, ON_CLUSTER, {
  name: 'workflow watch',
  parameters: ['[WORKFLOW]'],
  flags: { limit: { value: 'N', help: 'end after N changes' } },
  isUntimed: true,
  check: checkOneNamespace,
  examples: [
    ['troupe workflow watch order', 'until Ctrl-C'],
    ['troupe workflow watch --state failed,stuck --json', 'for a program that raises an alarm'],
  ],
  notes: [`The columns are those of 'troupe workflow runs'.`],
  awaits: () => 'a run that changes its state',
  run: ({ perform, subject: client, line, terminal }) => {
    const signal = terminal.interruption()
    // The watch must not wait for the note, or it would miss changes.
    void unknownNote(client, line).then(
      (note) => note !== undefined && !line.has('json') && terminal.printError(`troupe: ${note}`),
      () => undefined,
    )
    return following(line, signal, perform({ signal }), (run) => ({ json: run, text: row(...runRow(run)).trimEnd() }))
  },
})

const retry = commandOf(RETRY_RUNS, ON_CLUSTER, {
  name: 'workflow retry',
  parameters: ['[WORKFLOW]'],
  check: checkOneNamespace,
  examples: [['troupe workflow retry order --code 503 --rate 100', 'after an outage of a provider']],
  notes: ['Each run keeps its id, and repeats only its failed and undone steps. The command waits for no end.'],
  awaits: () => 'the retry of all these runs',
  run: async ({ perform, subject: client, line, terminal }) => {
    const report = progressReporter(terminal, REPORT_MS)
    const onProgress: RunRetryOptions['onProgress'] = ({ changed: done, total }) =>
      report(`retried ${done} of ${total} runs`, { done, total })
    return changedResult(await perform({ onProgress }), 'retried', client, line)
  },
})

export const WORKFLOW_COMMANDS: readonly Command[] = [workflows, runs, watch, retry]

/** Lets the command for one run also take `--label` instead of the run's id. */
export function orByLabel(one: Command, operation: RunsOrder, done: string, confirmed: typeof CONFIRMED = {}): Command {
  const many = commandOf(operation, ON_CLUSTER, {
    name: one.name,
    parameters: ['[WORKFLOW]', '[ID]'],
    flags: confirmed.flags ?? {},
    check: (line, terminal) => [confirmed.check?.(line, terminal), checkOneNamespace(line, terminal)],
    examples: [
      ...one.examples,
      [`troupe ${one.name} --label customer=ann${confirmed.check ? ' --yes' : ''}`, 'the runs of one customer'],
    ],
    notes: [...one.notes, `With --label instead of ID: ${operation.summary}. If the command fails, repeat it.`],
    awaits: (line) => (line.has('label') ? 'the change of all these runs' : undefined),
    run: async ({ perform, subject: client, line }) => changedResult(await perform(), done, client, line),
  })
  const run: Command['run'] = (line, terminal) => {
    const hasId = line.parameters(1).length > 0
    if (hasId === line.has('label')) throw line.wrong(`'${one.name}' needs either WORKFLOW and ID, or --label`)
    const filter = ['state', 'from', 'until'].find((flag) => line.has(flag))
    if (hasId && filter !== undefined) throw line.wrong(`--${filter} needs --label instead of ID`)
    return (hasId ? one : many).run(line, terminal)
  }
  return { ...many, summary: one.summary, operations: [...(one.operations ?? []), operation], run }
}

async function changedResult(json: ChangedRuns, done: string, client: Client, line: CommandLine): Promise<Result> {
  const { changed, remaining = 0 } = json
  const text = `${done} ${changed} run${changed === 1 ? '' : 's'}`
  if (remaining > 0) return { json, text: `${text}; ${remaining} had not ended, and stay`, exitCode: EXIT.failed }
  const note = changed === 0 ? await unknownNote(client, line) : undefined
  return { json, text, note: note && `troupe: ${note}` }
}

/** Each namespace has its own index of runs, so a list for all of them would lack their runs. */
function checkOneNamespace(line: CommandLine, terminal: Terminal): void {
  if (clientOptions(line, terminal).namespace === ALL_NAMESPACES)
    throw line.wrong(`runs are listed for one namespace at a time: give its name to --namespace, not '*'`)
}

/** Reports a workflow that has neither runs nor a program. */
async function unknownNote(client: Client, line: CommandLine): Promise<string | undefined> {
  const [given] = line.parameters(0)
  if (given === undefined) return undefined
  const names = (await client.workflows.summary({ ...callOptions(line), limit: 0 })).map(({ workflow }) => workflow)
  return names.includes(given) ? undefined : `there is no workflow '${given}'; ${nameHint('workflow', given, names)}`
}
