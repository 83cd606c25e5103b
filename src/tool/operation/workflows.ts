/** The operations on workflows and their runs. */

import { handlerFailure } from '../../api/message/failure-record.ts'
import type { Troupe } from '../../api/runtime/troupe.ts'
import type { RunAction, ToolOptions } from '../../api/workflow/call/many-runs.ts'
import type {
  RunHandle,
  RunListOptions,
  RunRetryOptions,
  RunState,
  RunStatus,
  RunStreamEntry,
  RunSummary,
  TroupeWorkflow,
  WorkflowSummary,
} from '../../api/workflow/definition/handle.ts'
import type { RunLabels } from '../../api/workflow/definition/workflow.ts'
import { RUN_STATES } from '../../api/workflow/history/head.ts'
import { badArgument, defined } from '../../base/argument.ts'
import { isTroupeError } from '../../base/error.ts'
import type { CallOptions } from '../../contract/contract.ts'
import {
  type Field,
  type FieldsOf,
  filled,
  type Given,
  integer,
  optionalInteger,
  optionalText,
  splitList,
  text,
  texts,
} from './field.ts'
import type { Operation, WithValue } from './operation.ts'
import { existingRun } from './run.ts'
import { time } from './time-field.ts'

type OnWorkflow = { readonly workflow: TroupeWorkflow }
type OnRun = { readonly run: RunHandle }
type Lister = Pick<Troupe, 'workflows'>
type Labelled = { readonly label: RunLabels }
type Filter = { readonly workflow?: string; readonly state?: readonly RunState[] }
type Search = Filter & Labelled & Pick<RunListOptions, 'from' | 'until'>
type Forking = Labelled & { readonly from: string; readonly count?: number; readonly newId?: string }
type Starting = Labelled & { readonly id?: string; readonly priority?: number }
type Named = { readonly name: string }
type Retry = Search & { readonly code?: string; readonly rate?: number }
type Repeatable = Named & { readonly deduplicate?: string }

/** Resolves with false if the state of the run leaves nothing to do. */
export type RunOrder = Operation<OnRun, object, Promise<boolean>>

export type ChangedRuns = { readonly changed: number; readonly remaining?: number }
export type RunsOrder = Operation<Lister, Search, Promise<ChangedRuns>, ToolOptions>

const NEW_ID = optionalText('The id of the new run. Default: a random one.', 'ID')
const FILTER: FieldsOf<Filter> = {
  workflow: optionalText('Only the runs of this workflow. Default: of all that the token may read.'),
  state: {
    help: `Only runs in these states: ${RUN_STATES.join(', ')}.`,
    placeholder: 'STATE,…',
    schema: { type: 'array', items: { type: 'string', enum: RUN_STATES } },
    read: readStates,
  },
}

export const LIST_WORKFLOWS: Operation<
  Lister,
  object,
  Promise<readonly (WorkflowSummary & { readonly countLimit: number })[]>,
  { readonly countLimit: number; readonly workflow?: string }
> = {
  summary: 'list the workflows, and count their runs by state',
  fields: {},
  call: async ({ workflows }, { countLimit, ...options }) =>
    (await workflows.summary({ ...options, limit: countLimit })).map((each) => ({ ...each, countLimit })),
}

export const LIST_RUNS: Operation<
  Lister,
  Search,
  AsyncIterable<RunSummary>,
  Pick<RunListOptions, 'after' | 'limit'>
> = {
  summary: 'list runs, the newest first',
  fields: {
    ...FILTER,
    label: labels('Only runs with this label'),
    from: time('Only runs that were started at this time or later.'),
    until: time('Only runs that were started before this time.'),
  },
  call: ({ workflows }, { label, ...options }) => workflows.list({ ...options, labels: label }),
}

export const WATCH_RUNS: Operation<Lister, Filter, AsyncIterable<RunSummary>> = {
  summary: 'show a run whenever its state or error changes, from now on',
  fields: FILTER,
  call: ({ workflows }, { timeout: _timeout, ...options }) => workflows.watch(options),
}

export const SHOW_RUN: Operation<OnRun & { readonly workflow: string }, object, Promise<RunStatus>> = {
  summary: 'show the state of a run',
  fields: {},
  call: ({ workflow, run }, options) => existingRun(workflow, run, options),
}

export const START_RUN: Operation<OnWorkflow, Starting, Promise<RunHandle>, WithValue> = {
  summary: 'start a run, and show its id',
  fields: {
    id: NEW_ID,
    label: labels('A label of the new run'),
    priority: optionalInteger('0 (default) to 9. Higher ones pass the limits of the workflow first.', 0, 9),
  },
  call: ({ workflow }, { value, label, ...options }) => workflow.start(value, { ...options, labels: label }),
}

export const FORK_RUN: Operation<OnRun, Forking, Promise<RunHandle>> = {
  summary: 'start a new run with the history of a run up to a step',
  fields: {
    from: text('The name of the first step that the new run executes again.'),
    count: optionalInteger('If the run has several steps with this name: which one. Default: 1.', 1),
    newId: NEW_ID,
    label: labels('A label to add to those of the original run'),
  },
  call: ({ run }, { newId, label, ...options }) => run.fork({ ...options, ...defined({ id: newId }), labels: label }),
}

export const SIGNAL_RUN: Operation<OnRun, Repeatable, Promise<unknown>, WithValue> = {
  summary: 'send a signal to a run',
  fields: {
    name: text('The name of the signal.'),
    deduplicate: optionalText('The run takes only one of the signals with this name and this id.', 'ID'),
  },
  call: ({ run }, { name, value, ...options }) => run.signal(name, value, options),
}

export const UPDATE_RUN: Operation<OnRun, Repeatable, Promise<unknown>, WithValue> = {
  summary: 'send an update to a run, and show its answer',
  fields: {
    name: text('The name of the update.'),
    deduplicate: optionalText('A repeat with this id changes nothing, and gets the first answer.', 'ID'),
  },
  call: ({ run }, input) => ask(run, 'update', input),
}

export const QUERY_RUN: Operation<OnRun, Named, Promise<unknown>, WithValue> = {
  summary: 'send a query to a run, and show its answer',
  fields: { name: text('The name of the query.') },
  call: ({ run }, input) => ask(run, 'query', input),
}

export const STREAM_RUN: Operation<OnRun, { readonly from: number }, AsyncIterable<RunStreamEntry>> = {
  summary: 'show the values that the steps of a run write, until its end',
  fields: { from: integer('Begin at this offset.', 0, Number.MAX_SAFE_INTEGER, 0) },
  call: ({ run }, { timeout: _timeout, ...options }) => run.stream(options),
}

export const CANCEL_RUN: RunOrder = order('cancel', 'tell a run to stop and to undo its steps')
export const KILL_RUN: RunOrder = order('kill', 'end a run and its children at once, and undo nothing')
export const RESUME_RUN: RunOrder = order('resume', 'let a paused or stuck run try again')
export const DELETE_RUN: RunOrder = order('delete', 'delete a finished run with its history')

export const CANCEL_RUNS: RunsOrder = orderAll('cancel', 'cancel the unfinished runs that have some labels')
export const KILL_RUNS: RunsOrder = orderAll('kill', 'kill the unfinished runs that have some labels')
export const RESUME_RUNS: RunsOrder = orderAll('resume', 'resume the paused and stuck runs that have some labels')
export const DELETE_RUNS: RunsOrder = orderAll('delete', 'delete the finished runs that have some labels')

export const RETRY_RUNS: Operation<
  Lister,
  Retry,
  Promise<ChangedRuns>,
  ToolOptions & Pick<RunRetryOptions, 'onProgress'>
> = {
  summary: 'let failed runs go on from their failed step, and let waiting steps try now',
  fields: {
    ...CANCEL_RUNS.fields,
    code: filled(optionalText('Only runs whose error has this code or status, such as ECONNRESET or 503.', 'CODE')),
    rate: optionalInteger('Retry at most so many runs per second.', 1),
  },
  call: async ({ workflows }, { label, rate: limit, ...options }) => ({
    changed: await workflows.retry({ ...options, labels: label, ...(limit && { rate: { limit, per: 1000 } }) }),
  }),
}

function orderAll(method: RunAction, summary: string): RunsOrder {
  return {
    summary,
    fields: {
      ...LIST_RUNS.fields,
      workflow: optionalText('Only the runs of this workflow. Default: of all.'),
      label: labels('Change the runs with this label'),
    },
    call: async ({ workflows }, { label, ...options }) => {
      const result = await workflows[method]({ ...options, labels: label })
      return typeof result === 'number' ? { changed: result } : { changed: result.deleted, remaining: result.remaining }
    },
  }
}

function order(method: RunAction, summary: string): RunOrder {
  return { summary, fields: {}, call: ({ run }, options) => run[method](options) }
}

/** An error of the application gets the code `HANDLER_FAILED`. */
function ask(run: RunHandle, kind: 'update' | 'query', input: Named & WithValue & CallOptions): Promise<unknown> {
  const { name, value, ...options } = input
  if (typeof name !== 'string') throw badArgument('name', `the name of the ${kind}`, name)
  const answer = kind === 'update' ? run.update(name, value, options) : run.query(name, value, options)
  return answer.catch((error: unknown) => {
    if (isTroupeError(error) || options.signal?.aborted === true) throw error
    throw handlerFailure(`${kind} '${name}' of run '${run.id}'`, error)
  })
}

function readStates(given: Given): readonly RunState[] | undefined {
  if (given.texts.length === 0) return undefined
  const words = new Set(given.texts.flatMap(splitList))
  const states = RUN_STATES.filter((state) => words.has(state))
  if (states.length > 0 && states.length === words.size) return states
  throw given.wrong(`some of ${RUN_STATES.join(', ')}`, given.texts.join())
}

function labels(help: string): Field<RunLabels> {
  const read = (given: Given): RunLabels => {
    const found = new Map<string, string>()
    for (const pair of given.texts) {
      const [name = '', value] = pair.split(/=(.*)/s)
      if (value === undefined) throw badArgument(given.name, 'NAME=VALUE', pair)
      if (found.has(name)) throw badArgument(given.name, 'given once for each name', pair)
      found.set(name, value)
    }
    return Object.fromEntries(found)
  }
  return { ...texts(`${help}, such as customer=ann. It can be repeated.`, 'NAME=VALUE'), read }
}
