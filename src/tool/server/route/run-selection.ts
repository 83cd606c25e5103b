/** Counts the runs that an action would change. */

import type { Troupe } from '../../../api/runtime/troupe.ts'
import { ACTION_STATES, type Action, fitsSince } from '../../../api/workflow/call/many-runs.ts'
import type { RunListOptions, RunState, RunSummary } from '../../../api/workflow/definition/handle.ts'
import { badArgument, defined } from '../../../base/argument.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { LIST_RUNS } from '../../operation/workflows.ts'

const CURSOR = /^(\d{1,15}),([^,]+),(.+)$/s

export interface RunSearch extends Pick<RunListOptions, 'after'> {
  readonly workflow?: string | undefined
  readonly state?: readonly RunState[] | undefined
  readonly label: NonNullable<RunListOptions['labels']>
  readonly from?: number | undefined
  readonly until?: number | undefined
  readonly code?: string | undefined
  readonly fitBefore?: number | undefined
}

/** Leaves out the parameters of a request that select no runs. */
export function searchOf({
  workflow,
  state,
  label,
  from,
  until,
  after,
}: RunSearch): Parameters<typeof LIST_RUNS.call>[1] {
  return { label, ...defined({ workflow, state, from, until, after }) }
}

/** Yields the runs that an action would change, the newest first. */
export async function* selectedRuns(
  troupe: Troupe,
  action: Action,
  search: RunSearch,
  options: CallOptions,
): AsyncGenerator<RunSummary> {
  const state = ACTION_STATES[action].filter((one) => search.state?.includes(one) !== false)
  if (state.length === 0) return
  for await (const run of LIST_RUNS.call(troupe, { ...options, ...searchOf(search), state })) {
    const { error } = run
    if (fitsSince(action, run) >= (search.fitBefore ?? Number.POSITIVE_INFINITY)) continue
    if (action !== 'retry' || (error && [undefined, error.code, error.status?.toString()].includes(search.code)))
      yield run
  }
}

export async function countOf(runs: AsyncIterable<RunSummary>): Promise<number> {
  let count = 0
  for await (const _ of runs) count++
  return count
}

export function cursorOf({ startedAt, workflow, id }: RunSummary): string {
  return `${startedAt},${workflow},${id}`
}

export function positionOf(after: string | undefined): Pick<RunListOptions, 'after'> {
  if (after === undefined) return {}
  const [, time, workflow = '', id] = CURSOR.exec(after) ?? []
  if (id === undefined) throw badArgument('after', '`next` of the previous answer', after)
  return { after: { startedAt: Number(time), workflow, id } }
}
