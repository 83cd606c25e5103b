/** `troupe workflows`, `troupe workflow runs` and `troupe workflow watch`: count, list and follow runs. */

import type { RunFilter, RunSummary } from '../../../../api/workflow/definition/handle.ts'
import { RUN_STATES } from '../../../../api/workflow/history/head.ts'
import { defined } from '../../../../base/argument.ts'
import { ALL_NAMESPACES } from '../../../../contract/convention/namespace.ts'
import { readLabels } from '../../../server/workflow/labels.ts'
import {
  CLIENT_FLAGS,
  callOptions,
  clientOptions,
  onCluster,
  UNTIMED_FLAGS,
  withClient,
} from '../../client/client-command.ts'
import { nameHint } from '../../client/dataset.ts'
import type { Client, Command, Terminal } from '../../line/command.ts'
import { type CommandLine, type Flags, splitList } from '../../line/command-line.ts'
import { listing } from '../../line/result.ts'
import { row } from '../../terminal/text.ts'
import { RUN_HEADS, runRow } from './run-text.ts'

const MOST_COUNTED = 10_000
const SHOWN_RUNS = 100

const STATE_FLAG: Flags = { state: { value: 'STATE,…', help: `only runs in these states: ${RUN_STATES.join(', ')}` } }

const workflows: Command = {
  name: 'workflows',
  summary: 'list the workflows, and count their runs by state',
  parameters: [],
  flags: { limit: { value: 'N', help: `stop each count at N; default ${MOST_COUNTED}` }, ...CLIENT_FLAGS },
  examples: [['troupe workflows', `one line per workflow that has runs; 'troupe workflow runs' lists these`]],
  notes: [
    `PROGRAMS counts the running programs that execute the workflow. Without any, its runs wait. A count with + has reached
the limit.`,
    `A queued run has not begun. A waiting one waits for a time, a signal or a child. The code of a paused run does not fit
its history. A stuck run needs a person, for example because an undo step has failed for good.`,
  ],
  run: onCluster(async (client, line, terminal) => {
    checkOneNamespace(line, terminal)
    const limit = line.count('limit', 1) ?? MOST_COUNTED
    const found = await client.workflows.summary({ ...callOptions(line), limit })
    const rows = found.map(({ workflow, programs, runs }) => [
      workflow,
      programs === 0 ? 'none' : String(programs),
      ...RUN_STATES.map((state) => `${runs[state]}${runs[state] === limit ? '+' : ''}`),
    ])
    const heads = ['WORKFLOW', 'PROGRAMS', ...RUN_STATES.map((state) => state.toUpperCase())]
    const items = found.map((each) => ({ ...each, countLimit: limit }))
    return listing(items, 'no workflow has runs', [heads, ...rows])
  }),
}

const runs: Command = {
  name: 'workflow runs',
  summary: 'list runs, the newest first',
  parameters: ['[WORKFLOW]'],
  flags: {
    ...STATE_FLAG,
    label: { value: 'NAME=VALUE', help: 'only runs with this label; can be repeated, the rarest first' },
    from: { value: 'TIME', help: 'only runs that were started at this time or later, such as 2031-12-24T18:00Z' },
    until: { value: 'TIME', help: 'only runs that were started before this time' },
    limit: { value: 'N', help: `at most N runs; default ${SHOWN_RUNS}, with --json all` },
    ...CLIENT_FLAGS,
  },
  examples: [
    ['troupe workflow runs --state paused,stuck', 'the runs that need a person'],
    ['troupe workflow runs order --from 2031-12-24', 'the runs of one workflow since a day'],
    ['troupe workflow runs --label customer=ann', 'the runs of one customer'],
    ['troupe workflow runs order --json | jq -r .id', 'the ids of all its runs'],
  ],
  notes: ['The list is no snapshot: it may lack or repeat a run whose state changes meanwhile.'],
  run: (line, terminal) => {
    checkOneNamespace(line, terminal)
    const times = defined({ from: line.time('from'), until: line.time('until') })
    const wanted = {
      ...callOptions(line),
      ...filterOf(line),
      ...times,
      labels: readLabels('--label', line.texts('label')),
    }
    const limit = line.count('limit', 1) ?? (line.has('json') ? Number.POSITIVE_INFINITY : SHOWN_RUNS)
    return withClient(line, terminal, async function* (client) {
      if (line.has('json')) {
        for await (const run of client.workflows.list({ ...wanted, limit })) yield { json: run }
        return
      }
      const found: RunSummary[] = []
      for await (const run of client.workflows.list({ ...wanted, limit: limit + 1 })) found.push(run)
      const none = (found.length === 0 ? await unknownNote(client, line) : undefined) ?? 'there are no such runs'
      const note = found.length > limit ? `there are more than ${limit} runs: raise --limit` : undefined
      yield { ...listing(found, none, [RUN_HEADS, ...found.slice(0, limit).map(runRow)]), note }
    })
  },
}

const watch: Command = {
  name: 'workflow watch',
  summary: 'print a run whenever its state or error changes, until Ctrl-C',
  parameters: ['[WORKFLOW]'],
  flags: { ...STATE_FLAG, limit: { value: 'N', help: 'end after N changes' }, ...UNTIMED_FLAGS },
  examples: [
    ['troupe workflow watch order', 'from now on'],
    ['troupe workflow watch --state failed,stuck --json', 'for a program that raises an alarm'],
  ],
  notes: [`The columns are those of 'troupe workflow runs'.`],
  awaits: () => 'a run that changes its state',
  run: (line, terminal) => {
    checkOneNamespace(line, terminal)
    const filter = filterOf(line)
    let left = line.count('limit', 1) ?? Number.POSITIVE_INFINITY
    return withClient(line, terminal, async function* (client) {
      const signal = terminal.interruption()
      // The watch must not wait for the note, or it would miss changes.
      void unknownNote(client, line).then(
        (note) => note !== undefined && !line.has('json') && terminal.printError(`troupe: ${note}`),
        () => undefined,
      )
      try {
        for await (const run of client.workflows.watch({ ...filter, signal })) {
          yield { json: run, text: row(...runRow(run)).trimEnd() }
          if (--left === 0) break
        }
      } catch (error) {
        if (!signal.aborted) throw error
      }
    })
  },
}

export const WORKFLOW_COMMANDS: readonly Command[] = [workflows, runs, watch]

/** Each namespace has its own index of runs, so a list for all of them would lack their runs. */
function checkOneNamespace(line: CommandLine, terminal: Terminal): void {
  if (clientOptions(line, terminal).namespace === ALL_NAMESPACES)
    throw line.wrong(`runs are listed for one namespace at a time: give its name to --namespace, not '*'`)
}

function filterOf(line: CommandLine): RunFilter {
  const states = line.texts('state').flatMap(splitList)
  const state = RUN_STATES.filter((each) => states.includes(each))
  if (line.has('state') && state.length < Math.max(1, new Set(states).size))
    throw line.wrong(`--state must be some of ${RUN_STATES.join(', ')}, got '${line.texts('state').join()}'`)
  return { ...defined({ workflow: line.parameters(0)[0] }), ...(line.has('state') && { state }) }
}

/** Reports a workflow that has neither runs nor a program. */
async function unknownNote(client: Client, line: CommandLine): Promise<string | undefined> {
  const [given] = line.parameters(0)
  if (given === undefined) return undefined
  const names = (await client.workflows.summary({ ...callOptions(line), limit: 0 })).map(({ workflow }) => workflow)
  return names.includes(given) ? undefined : `there is no workflow '${given}'; ${nameHint('workflow', given, names)}`
}
