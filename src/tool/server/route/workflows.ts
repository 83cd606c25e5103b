/** Routes that list, count and watch the runs of workflows, and change many at once. */

import type { Troupe } from '../../../api/runtime/troupe.ts'
import { type Action, fitsSince, OF_TOOL } from '../../../api/workflow/call/many-runs.ts'
import type { RunRetryOptions, RunSummary } from '../../../api/workflow/definition/handle.ts'
import { defined, invalidArgument } from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'
import { compareKeys } from '../../../base/key/key-order.ts'
import type { Millis } from '../../../base/time.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { ALL_NAMESPACES } from '../../../contract/convention/namespace.ts'
import { PAYLOADS } from '../../operation/dataset.ts'
import { integer, optionalChoice, optionalInteger, optionalText, required } from '../../operation/field.ts'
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
import type { ChangedRunsAnswer, RunItem } from '../schema/answer/workflows.ts'
import { runItem } from '../schema/run.ts'
import { listed, listFields, sortedSlice } from './list.ts'
import { routeOf } from './operation-route.ts'
import { pageOf } from './page.ts'
import { type Route, type Routes, route } from './route.ts'
import { countOf, cursorOf, positionOf, searchOf, selectedRuns } from './run-selection.ts'
import { onAll, onTroupe } from './targets.ts'
import { BACKGROUND, inBackground } from './tasks.ts'

const COUNT_MS: Millis = 2000
const MOST = optionalInteger('Fail with CONFLICT, and change nothing, if more runs fit. Give it the counted number.', 0)
const SHOWN = optionalInteger(
  'Leave the runs that have come to fit after the count of `GET /api/runs/selection`: `shown` of its last answer.',
  0,
)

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
      const page = { ...positionOf(after), limit: limit + 1 }
      const mayRead: MayRead = (name) => may('read', 'workflow', name)
      // Only a grant for all workflows fits the empty name.
      const found =
        workflow !== undefined || mayRead('')
          ? perform(page)
          : await readableRuns(troupe, (name) => perform({ ...page, workflow: name }), mayRead, options)
      return pageOf(found, {
        limit,
        itemOf: (run) => runItem(run, payloads),
        cursorOf,
      })
    },
  }),
  'GET /api/runs/watch': routeOf(WATCH_RUNS, onTroupe('read', 'workflow'), {
    query: { payloads: PAYLOADS },
    answer: ({ perform, query, lasting, may }) =>
      changes(perform({ signal: lasting() }), query.payloads, (workflow) => may('read', 'workflow', workflow)),
  }),
  'GET /api/runs/selection': route({
    summary: 'Count the runs that an action would change. Give the action `shown`, so that it leaves later runs alone.',
    access: onTroupe('read', 'workflow').access,
    query: {
      ...LIST_RUNS.fields,
      action: required(optionalChoice('The action.', ['cancel', 'kill', 'resume', 'delete', 'retry'])),
      code: RETRY_RUNS.fields.code,
      after: optionalText('Continue behind this run: `next` of the previous answer.'),
      shown: integer('`shown` of the previous answer.', 0, Number.MAX_SAFE_INTEGER, 0),
    },
    answer: async ({ troupe, clock }, { query: { action, after, shown, ...search }, options, may }) => {
      if (!may('read', 'workflow', search.workflow ?? '')) throw new MissingGrants(['read:workflow'])
      const end = clock.now() + COUNT_MS
      const [newest] =
        shown > 0 ? [] : await Array.fromAsync(LIST_RUNS.call(troupe, { ...options, ...searchOf(search), limit: 1 }))
      let until = newest === undefined ? shown : Math.floor(newest.startedAt) + 1
      let total = 0
      for await (const run of selectedRuns(
        troupe,
        action,
        { ...before(search, until), ...positionOf(after) },
        options,
      )) {
        total++
        until = Math.max(until, Math.floor(fitsSince(action, run)) + 1)
        if (clock.now() >= end) return { total, shown: `${until}`, next: cursorOf(run) }
      }
      return { total, shown: `${until}` }
    },
  }),
  'POST /api/runs/cancel': byLabel('cancel', CANCEL_RUNS),
  'POST /api/runs/kill': byLabel('kill', KILL_RUNS),
  'POST /api/runs/resume': byLabel('resume', RESUME_RUNS),
  'POST /api/runs/delete': byLabel('delete', DELETE_RUNS),
  'POST /api/runs/retry': byLabel('retry', RETRY_RUNS),
}

function before<Search extends { readonly until?: number | undefined }>(search: Search, time = Infinity): Search {
  return time < (search.until ?? Infinity) ? { ...search, until: time } : search
}

/** A token for only some workflows is refused, because it would change only a part of the runs. */
function byLabel(action: Action, operation: RunsOrder): Route<ChangedRunsAnswer> {
  return routeOf(operation, onTroupe('admin', 'workflow'), {
    note: `${operation === RETRY_RUNS ? '' : 'It needs a `label`. '}Without \`workflow\`, the token needs the right for all workflows.`,
    query: { background: BACKGROUND, shown: SHOWN, most: MOST },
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
      const { most = Infinity, shown } = query
      const search = before(query, shown)
      const fitting =
        most === Infinity ? 0 : await countOf(selectedRuns(troupe, action, { ...search, fitBefore: shown }, options))
      if (fitting > most)
        throw new TroupeError('CONFLICT', `${fitting} runs fit now, and \`most\` is ${most}: count them again`)
      const change = async (
        signal: AbortSignal,
        progress?: Pick<RunRetryOptions, 'onProgress'>,
      ): Promise<ChangedRunsAnswer> => {
        const ofTool = { ...progress, fitBefore: shown }
        const result = await perform({ ...defined({ until: search.until }), signal, [OF_TOOL]: ofTool })
        const halted =
          action === 'cancel' && (await countOf(selectedRuns(troupe, 'resume', search, { ...options, signal })))
        return halted ? { ...result, halted } : result
      }
      return query.background
        ? inBackground(services, { workflow: query.workflow ?? '', action }, change)
        : change(lasting())
    },
  })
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
