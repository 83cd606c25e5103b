/** Routes that list, count and watch the runs of workflows. */

import type { Troupe } from '../../../api/runtime/troupe.ts'
import type { RunListOptions, RunSummary } from '../../../api/workflow/definition/handle.ts'
import { RUN_STATES } from '../../../api/workflow/history/head.ts'
import { badArgument, defined } from '../../../base/argument.ts'
import { compareKeys } from '../../../base/key/key-order.ts'
import type { RunItem } from '../schema/answer/workflows.ts'
import { choices, integer, optionalInteger, optionalText } from '../schema/field.ts'
import { runItem } from '../schema/run.ts'
import { PAYLOADS } from '../service/dataset.ts'
import { labelsField } from '../workflow/labels.ts'
import { isListed, listFields, pageOf } from './list.ts'
import { type Routes, route } from './route.ts'

const READ = { right: 'read', kind: 'workflow', name: 'workflow' } as const
const FILTER = {
  workflow: optionalText('Only the runs of this workflow. Default: of all that the token may read.'),
  state: choices('Only the runs in this state. It can be repeated.', RUN_STATES),
}
const CURSOR = /^(\d{1,15}),([^,]+),(.+)$/s

type MayRead = (workflow: string) => boolean

export const WORKFLOW_ROUTES: Routes = {
  'GET /api/workflows': route({
    summary: 'Lists the workflows that have runs, and counts these by state.',
    access: { right: 'read', kind: 'workflow' },
    query: {
      ...listFields('workflow', 'programs'),
      countLimit: integer('The number at which the count of a state stops.', 0, 10_000, 1_000),
    },
    answer: async ({ troupe: { workflows } }, { query, options, may }) => {
      const { filter, countLimit } = query
      const all = await workflows.summary({ ...options, limit: 0 })
      const shown = all.filter(({ workflow }) => isListed(workflow, filter) && may('read', 'workflow', workflow))
      const { items, total } = pageOf(shown, query)
      const counted = items.map(({ workflow }) => workflows.summary({ ...options, workflow, limit: countLimit }))
      return { items: (await Promise.all(counted)).flat().map((item) => ({ ...item, countLimit })), total }
    },
  }),
  'GET /api/runs': route({
    summary: 'Lists runs, the newest first.',
    access: READ,
    query: {
      ...FILTER,
      label: labelsField('Only the runs with this label'),
      from: optionalInteger('Only the runs that were started at this time or later.', 0),
      until: optionalInteger('Only the runs that were started before this time.', 0),
      after: optionalText('Only the runs after this one: `next` of the previous page.'),
      limit: integer('The most runs to return.', 1, 1_000, 100),
      payloads: PAYLOADS,
    },
    answer: async ({ troupe }, { query: { after, label: labels, limit, payloads, ...filter }, options, may }) => {
      const wanted = { ...options, ...defined({ ...filter, after: positionOf(after) }), labels, limit: limit + 1 }
      const found = await readableRuns(troupe, wanted, (workflow) => may('read', 'workflow', workflow))
      const items = found.slice(0, limit).map((run) => runItem(run, payloads))
      const last = found.length > limit ? items.at(-1) : undefined
      return { items, ...(last && { next: `${last.startedAt},${last.workflow},${last.id}` }) }
    },
  }),
  'GET /api/runs/watch': route({
    summary: 'Streams a run whenever its state or its error changes, from now on.',
    access: READ,
    query: { ...FILTER, payloads: PAYLOADS },
    answer: ({ troupe }, { query: { payloads, ...filter }, lasting, may }) => {
      const runs = troupe.workflows.watch({ ...defined(filter), signal: lasting })
      return changes(runs, payloads, (workflow) => may('read', 'workflow', workflow))
    },
  }),
}

function positionOf(after: string | undefined): RunListOptions['after'] {
  if (after === undefined) return undefined
  const [, time, workflow = '', id] = CURSOR.exec(after) ?? []
  if (id === undefined) throw badArgument('after', '`next` of the previous answer', after)
  return { startedAt: Number(time), workflow, id }
}

/** A token for some workflows gets a list of each, so that the runs of the others cost it nothing. */
async function readableRuns(
  { workflows }: Troupe,
  wanted: RunListOptions,
  mayRead: MayRead,
): Promise<readonly RunSummary[]> {
  // Only a grant for all workflows fits the empty name.
  if (wanted.workflow !== undefined || mayRead('')) return collect(workflows.list(wanted))
  const all = await workflows.summary({ ...defined({ signal: wanted.signal, timeout: wanted.timeout }), limit: 0 })
  const names = all.map(({ workflow }) => workflow).filter(mayRead)
  const lists = await Promise.all(names.map((workflow) => collect(workflows.list({ ...wanted, workflow }))))
  return lists.flat().sort(newestFirst)
}

async function collect(runs: AsyncIterable<RunSummary>): Promise<RunSummary[]> {
  const found: RunSummary[] = []
  for await (const run of runs) found.push(run)
  return found
}

/** The order of `workflows.list`. */
function newestFirst(one: RunSummary, other: RunSummary): number {
  return other.startedAt - one.startedAt || compareKeys(other.id, one.id) || compareKeys(other.workflow, one.workflow)
}

async function* changes(runs: AsyncIterable<RunSummary>, payloads: boolean, mayRead: MayRead): AsyncGenerator<RunItem> {
  for await (const run of runs) if (mayRead(run.workflow)) yield runItem(run, payloads)
}
