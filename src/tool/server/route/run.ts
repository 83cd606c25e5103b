/** Routes that start, read and operate one run of a workflow. */

import { storageOf } from '../../../api/runtime/open-troupe.ts'
import type { WorkflowHandle } from '../../../api/workflow/call/handle.ts'
import type { RunHandle, TroupeWorkflow } from '../../../api/workflow/definition/handle.ts'
import { invalidArgument, refuseUnknownOptions } from '../../../base/argument.ts'
import { streamIds } from '../../../platform/system/stream-ids.ts'
import { readTraceparent, writeTraceparent } from '../../../telemetry/span.ts'
import { PAYLOADS } from '../../operation/dataset.ts'
import { choice, flag, integer, text, type ValuesOf } from '../../operation/field.ts'
import { awaitEnd, existingRun } from '../../operation/run.ts'
import {
  CANCEL_RUN,
  DELETE_RUN,
  FORK_RUN,
  KILL_RUN,
  QUERY_RUN,
  RESUME_RUN,
  SHOW_RUN,
  SIGNAL_RUN,
  START_RUN,
  STREAM_RUN,
  UPDATE_RUN,
} from '../../operation/workflows.ts'
import type { Right } from '../access/grant.ts'
import type { JsonValue } from '../schema/answer/basic.ts'
import { fromJson, toJson } from '../schema/json-value.ts'
import { cutValue, eventItem, runAnswer } from '../schema/run.ts'
import type { Services } from '../service/services.ts'
import { largeValue, openCalls } from '../workflow/calls.ts'
import { offsetAfter, streamEvents } from '../workflow/stream.ts'
import { changedOne, routeOf, type Target } from './operation-route.ts'
import { pageOf } from './page.ts'
import { members, type Routes, route } from './route.ts'
import { replyAnswer } from './sent.ts'
import { waitField } from './wait.ts'

const READ = { right: 'read', kind: 'workflow', name: 'workflow' } as const
const RUN = { workflow: text('The name of the workflow.'), id: text('The id of the run.') }
const SIGNAL_MEMBERS = ['name', 'value', 'deduplicate'] as const
const NEEDS_PROGRAM = 'A running program must execute the workflow.'
const WAIT = waitField('How long to wait for the answer.', 1, 10_000)
const VALUE_LIMIT = integer('A value whose JSON has more characters is cut.', 0, 16 * 2 ** 20, 4_096)
const WORKFLOW: Target<Pick<typeof RUN, 'workflow'>, { readonly workflow: TroupeWorkflow }> = {
  access: { ...READ, right: 'write' },
  query: { workflow: RUN.workflow },
  open: ({ troupe }, { query, header }) => ({
    workflow: inTrace(troupe.workflow(query.workflow), header('traceparent')),
  }),
}

export const RUN_ROUTES: Routes = {
  'POST /api/runs': routeOf(START_RUN, WORKFLOW, {
    note: `A repeat with the same id and input starts nothing. ${NEEDS_PROGRAM}`,
    body: members<'POST /api/runs'>('input', 'signal'),
    answer: async ({ perform, subject: { workflow }, query: { id, label }, body: { input, signal }, options }) => {
      if (signal === undefined) return { id: (await perform({ value: given(input) })).id }
      if (id === undefined) throw invalidArgument('a start with `signal` needs the query parameter `id`')
      if (Object.keys(label).length > 0)
        throw invalidArgument('a start with `signal` takes no `label`: send the signal after the start')
      refuseUnknownOptions('`signal`', signal, new Set(SIGNAL_MEMBERS))
      const { name, value, ...more } = signal
      await workflow.startAndSignal(id, given(input), name, given(value), { ...options, ...more })
      return { id }
    },
  }),
  'GET /api/run': routeOf(SHOW_RUN, onRun('read'), {
    note: 'A completed run has its result.',
    query: {
      wait: waitField('How long to wait for the end of the run. `state` tells if it came.', 0, 0),
      payloads: PAYLOADS,
      brief: flag('Whether to leave out the result, which may be large.'),
    },
    answer: async ({ perform, subject: { run }, query: { wait, payloads, brief }, options, lasting }) => {
      if (wait > 0) {
        await awaitEnd(run, { timeout: wait, signal: lasting() })
        lasting().throwIfAborted()
      }
      const answer = runAnswer(await perform(), payloads)
      return payloads && !brief && answer.state === 'completed'
        ? { ...answer, result: toJson(await run.result(options)) }
        : answer
    },
  }),
  'GET /api/run/history': route({
    summary: 'List the events of a run: its start, the attempts of its steps, its signals and its end.',
    access: READ,
    query: {
      ...RUN,
      order: choice('The oldest or the newest event first.', 'asc', 'desc'),
      offset: integer('How many events to skip.', 0, Number.MAX_SAFE_INTEGER, 0),
      limit: integer('The most events to return.', 1, 10_000, 1_000),
      valueLimit: VALUE_LIMIT,
      payloads: PAYLOADS,
    },
    answer: async (services, { query, options }) => {
      const { workflow, order, offset, limit } = query
      const events = [...(await services.histories.read(workflow, runOf(services, query), options)).entries()]
      const page = await pageOf((order === 'asc' ? events : events.toReversed()).slice(offset), {
        limit,
        itemOf: ([index, event]) => eventItem(event, index, query),
        cursorOf: (_last, [index]) => (order === 'asc' ? index : events.length - 1 - index),
      })
      return { ...page, total: events.length }
    },
  }),
  'GET /api/run/calls': route({
    summary: 'Tell which steps of a run execute, and when its waits and its pauses between attempts end.',
    access: READ,
    query: RUN,
    answer: ({ troupe }, { query, options }) => openCalls(troupe, query, options),
  }),
  'GET /api/run/value': route({
    summary: 'Show the beginning of a value whose event has only `valueBytes`.',
    access: READ,
    query: {
      ...RUN,
      of: text('`start`, `end`, or the `kind`, `count` and `name` of the event, as in `step 1 charge`.'),
      valueLimit: VALUE_LIMIT,
    },
    answer: async ({ troupe }, { query, options }) =>
      cutValue(await largeValue(troupe, query, options), query.valueLimit),
  }),
  'GET /api/run/stream': routeOf(STREAM_RUN, onRun('read'), {
    note: 'The header `Last-Event-ID` replaces `from`. The last event is `end`, with the `state` of the run.',
    answer: async ({ perform, subject: { run }, query, header, options, lasting }, { troupe }) => {
      await existingRun(query.workflow, run, options)
      const ids = await streamIds(storageOf(troupe), ['run', query.workflow, run.id], lasting())
      const from = offsetAfter(ids, header('last-event-id')) ?? query.from
      return streamEvents(run, perform({ from, signal: lasting() }), ids, lasting())
    },
  }),
  'POST /api/run/update': routeOf(UPDATE_RUN, onRun('write'), {
    note: NEEDS_PROGRAM,
    query: { wait: WAIT },
    body: members<'POST /api/run/update'>('name', 'input', 'deduplicate'),
    answer: ({ perform, query, body: { input, ...more } }) =>
      perform({ ...more, value: given(input), timeout: query.wait }).then(replyAnswer),
  }),
  'POST /api/run/query': routeOf(QUERY_RUN, onRun('read'), {
    note: NEEDS_PROGRAM,
    query: { wait: WAIT },
    body: members<'POST /api/run/query'>('name', 'input'),
    answer: ({ perform, query, body: { input, ...more } }) =>
      perform({ ...more, value: given(input), timeout: query.wait }).then(replyAnswer),
  }),
  'POST /api/run/signal': routeOf(SIGNAL_RUN, onRun('write'), {
    note: `The run keeps it until it asks for it. ${NEEDS_PROGRAM}`,
    body: members<'POST /api/run/signal'>(...SIGNAL_MEMBERS),
    answer: async ({ perform, body }) => {
      await perform({ ...body, value: given(body.value) })
      return { changed: 1 }
    },
  }),
  'POST /api/run/cancel': routeOf(CANCEL_RUN, onRun('admin'), {
    note: '`changed` is 0 if that is too late.',
    answer: changedOne,
  }),
  'POST /api/run/kill': routeOf(KILL_RUN, onRun('admin'), {
    note: '`changed` is 0 if it has ended otherwise.',
    answer: changedOne,
  }),
  'POST /api/run/resume': routeOf(RESUME_RUN, onRun('admin'), {
    note: '`changed` is 0 in other states.',
    answer: changedOne,
  }),
  'POST /api/run/delete': routeOf(DELETE_RUN, onRun('admin'), {
    note: '`changed` is 0 if it has not ended.',
    answer: changedOne,
  }),
  'POST /api/run/fork': routeOf(FORK_RUN, onRun('admin'), {
    answer: async ({ perform }) => ({ id: (await perform()).id }),
  }),
}

function onRun(right: Right): Target<typeof RUN, { readonly workflow: string; readonly run: RunHandle }> {
  return {
    access: { ...READ, right },
    query: RUN,
    open: (services, { query }) => ({ workflow: query.workflow, run: runOf(services, query) }),
  }
}

function runOf({ troupe }: Services, { workflow, id }: ValuesOf<typeof RUN>): RunHandle {
  return troupe.workflow(workflow).run(id)
}

function inTrace(workflow: TroupeWorkflow, traceparent: string | undefined): TroupeWorkflow {
  const context = readTraceparent(traceparent)
  return context?.isSampled === true ? (workflow as WorkflowHandle).inTrace(writeTraceparent(context)) : workflow
}

function given(json: JsonValue | undefined): unknown {
  return json === undefined ? undefined : fromJson(json)
}
