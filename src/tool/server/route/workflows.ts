/** Routes that list, count and watch the runs of workflows, and change many at once. */

import type { Troupe } from '../../../api/runtime/troupe.ts'
import type { RunListOptions, RunSummary } from '../../../api/workflow/definition/handle.ts'
import { badArgument, defined, invalidArgument } from '../../../base/argument.ts'
import { compareKeys } from '../../../base/key/key-order.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { ALL_NAMESPACES } from '../../../contract/convention/namespace.ts'
import { PAYLOADS } from '../../operation/dataset.ts'
import { type Fields, integer, optionalText } from '../../operation/field.ts'
import {
  CANCEL_RUNS,
  DELETE_RUNS,
  KILL_RUNS,
  LIST_RUNS,
  LIST_WORKFLOWS,
  RESUME_RUNS,
  RETRY_RUNS,
  type RunsOrder,
  WATCH_RUNS,
} from '../../operation/workflows.ts'
import { MissingGrants } from '../access/grant.ts'
import type { DeletedRunsAnswer, RunItem } from '../schema/answer/workflows.ts'
import { runItem } from '../schema/run.ts'
import { listed, listFields, sortedSlice } from './list.ts'
import { routeOf } from './operation-route.ts'
import { pageOf } from './page.ts'
import type { Route, Routes } from './route.ts'
import { onAll, onTroupe } from './targets.ts'
import { BACKGROUND, retryInBackground } from './tasks.ts'

const CURSOR = /^(\d{1,15}),([^,]+),(.+)$/s

type MayRead = (workflow: string) => boolean

export const WORKFLOW_ROUTES: Routes = {
  'GET /api/workflows': routeOf(LIST_WORKFLOWS, onAll('workflow'), {
    query: {
      ...listFields('workflow', 'programs'),
      countLimit: integer('The number at which the count of a state stops.', 0, 10_000, 1_000),
    },
    answer: async ({ perform, query, may }) => {
      const all = (await perform({ countLimit: 0 })).map((each) => ({ ...each, name: each.workflow }))
      const { items, total } = sortedSlice(listed('workflow', all, { query, may }), query)
      const counted = items.map(({ workflow }) => perform({ workflow, countLimit: query.countLimit }))
      return { items: (await Promise.all(counted)).flat(), total }
    },
  }),
  'GET /api/runs': routeOf(LIST_RUNS, onTroupe('read', 'workflow'), {
    query: {
      after: optionalText('Only the runs after this one: `next` of the previous page.'),
      limit: integer('The most runs to return.', 1, 1_000, 100),
      payloads: PAYLOADS,
    },
    answer: async ({ perform, query: { workflow, after, limit, payloads }, options, may }, { troupe }) => {
      const page = defined({ after: positionOf(after), limit: limit + 1 })
      const mayRead: MayRead = (name) => may('read', 'workflow', name)
      // Only a grant for all workflows fits the empty name.
      const found =
        workflow !== undefined || mayRead('')
          ? perform(page)
          : await readableRuns(troupe, (name) => perform({ ...page, workflow: name }), mayRead, options)
      return pageOf(found, {
        limit,
        itemOf: (run) => runItem(run, payloads),
        cursorOf: (last) => `${last.startedAt},${last.workflow},${last.id}`,
      })
    },
  }),
  'GET /api/runs/watch': routeOf(WATCH_RUNS, onTroupe('read', 'workflow'), {
    query: { payloads: PAYLOADS },
    answer: ({ perform, query, lasting, may }) =>
      changes(perform({ signal: lasting() }), query.payloads, (workflow) => may('read', 'workflow', workflow)),
  }),
  'POST /api/runs/cancel': byLabel(CANCEL_RUNS),
  'POST /api/runs/kill': byLabel(KILL_RUNS),
  'POST /api/runs/resume': byLabel(RESUME_RUNS),
  'POST /api/runs/delete': byLabel(DELETE_RUNS),
  'POST /api/runs/retry': byLabel(RETRY_RUNS, { background: BACKGROUND }),
}

/** A token for only some workflows is refused, because it would change only a part of the runs. */
function byLabel(operation: RunsOrder, own: Fields = {}): Route<DeletedRunsAnswer> {
  return routeOf(operation, onTroupe('admin', 'workflow'), {
    note: `${operation === RETRY_RUNS ? '' : 'It needs a `label`. '}Without \`workflow\`, the token needs the right for all workflows.`,
    query: own,
    answer: async ({ perform, query, options, lasting, may }, services) => {
      const { troupe, namespace } = services
      if (query.workflow === undefined) {
        if (namespace === ALL_NAMESPACES)
          throw invalidArgument(
            "runs are changed in one namespace at a time, and the token is for '*': use a token for that namespace, or give `workflow` for the runs without one",
          )
        if (!may('admin', 'workflow', '')) throw new MissingGrants(['admin:workflow'])
        const all = await troupe.workflows.summary({ ...options, limit: 0 })
        if (!all.every(({ workflow }) => may('admin', 'workflow', workflow))) throw new MissingGrants(['admin:cluster'])
      }
      return query.background ? retryInBackground(services, query.workflow, perform) : perform({ signal: lasting() })
    },
  })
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
  list: (workflow: string) => AsyncIterable<RunSummary>,
  mayRead: MayRead,
  options: CallOptions,
): Promise<readonly RunSummary[]> {
  const all = await workflows.summary({ ...options, limit: 0 })
  const names = all.map(({ workflow }) => workflow).filter(mayRead)
  const lists = await Promise.all(names.map((workflow) => Array.fromAsync(list(workflow))))
  return lists.flat().sort(newestFirst)
}

/** The order of `workflows.list`. */
function newestFirst(one: RunSummary, other: RunSummary): number {
  return other.startedAt - one.startedAt || compareKeys(other.id, one.id) || compareKeys(other.workflow, one.workflow)
}

async function* changes(runs: AsyncIterable<RunSummary>, payloads: boolean, mayRead: MayRead): AsyncGenerator<RunItem> {
  for await (const run of runs) if (mayRead(run.workflow)) yield runItem(run, payloads)
}
