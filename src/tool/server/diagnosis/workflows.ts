/** Finds the runs of workflows that do not go on by themselves. The cost does not grow with the number of runs. */

import type { RunState, TroupeWorkflows } from '../../../api/workflow/definition/handle.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { NAMESPACE_MARK } from '../../../contract/convention/namespace.ts'
import { UNFINISHED } from '../../operation/run.ts'
import { isWorkflowData } from '../workflow/data.ts'
import { counted, type Found } from './problems.ts'

/** The number at which a count stops. */
const MOST_COUNTED = 100

/** Finds the problems in each namespace that has one of these queues of a workflow. */
export async function findInNamespaces(
  queues: readonly { readonly name: string }[],
  find: (namespace: string) => Promise<readonly Found[]>,
): Promise<readonly Found[]> {
  const names = queues.map(({ name }) => name).filter((name) => isWorkflowData(name) && name.includes(NAMESPACE_MARK))
  const found: Found[] = []
  for (const namespace of new Set(names.map((name) => name.slice(0, name.indexOf(NAMESPACE_MARK))))) {
    for (const problem of await find(namespace))
      found.push({ ...problem, message: `with --namespace ${namespace}, ${problem.message}` })
  }
  return found
}

export async function findRunProblems(workflows: TroupeWorkflows, options: CallOptions): Promise<readonly Found[]> {
  const all = await workflows.summary({ ...options, limit: 0 })
  const checks = all.flatMap(({ workflow, programs }) =>
    (programs === 0 ? [NO_PROGRAM, ...HALTED] : HALTED).map(async ({ code, state, adjective, remedy }) => {
      let count = 0
      for await (const _ of workflows.list({ ...options, workflow, state, limit: MOST_COUNTED })) count++
      if (count === 0 && code === NO_PROGRAM.code) return findWaitingStarts(workflows, workflow, options)
      const runs = `${count === MOST_COUNTED ? 'at least ' : ''}${counted(count, `${adjective} run`)}`
      const list = `\`troupe workflow runs ${workflow} --state ${state.join()}\``
      const message = `the workflow '${workflow}' has ${runs}${remedy} List them with ${list}.`
      return count === 0 ? [] : [{ code, severity: 'warning', message } as const]
    }),
  )
  return (await Promise.all(checks)).flat()
}

/** Children and messages are in no list until a program makes runs of them. */
async function findWaitingStarts(workflows: TroupeWorkflows, workflow: string, options: CallOptions): Promise<Found[]> {
  const [summary] = await workflows.summary({ ...options, workflow, limit: MOST_COUNTED })
  const count = summary?.runs.queued ?? 0
  const starts = `${count === MOST_COUNTED ? 'at least ' : ''}${counted(count, 'waiting start')}`
  const message = `the workflow '${workflow}' has ${starts}, and no running program executes it. Start one that lists it in the option \`workflows\`.`
  return count === 0 ? [] : [{ code: NO_PROGRAM.code, severity: 'warning', message }]
}

interface Check {
  readonly code: string
  readonly state: readonly RunState[]
  readonly adjective: string
  /** The text that follows the number of runs. */
  readonly remedy: string
}

const NO_PROGRAM: Check = {
  code: 'NO_PROGRAM',
  state: UNFINISHED,
  adjective: 'unfinished',
  remedy: ', and no running program executes it. Start one that lists it in the option `workflows`, or kill the runs.',
}

const HALTED: readonly Check[] = [
  {
    code: 'RUNS_PAUSED',
    state: ['paused'],
    adjective: 'paused',
    remedy: ': the code has a bug, or does not fit the history. Deploy mended code, and the runs go on.',
  },
  {
    code: 'RUNS_STUCK',
    state: ['stuck'],
    adjective: 'stuck',
    remedy: '. Remove the cause that the error names and resume the runs, or kill them.',
  },
]
