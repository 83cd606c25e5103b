/** Routes that start, read and operate one run of a workflow. */

import type { WorkflowHandle } from '../../../api/workflow/call/handle.ts'
import type { RunHandle, RunSignalOptions, TroupeWorkflow } from '../../../api/workflow/definition/handle.ts'
import { badArgument, defined, invalidArgument, refuseUnknownOptions } from '../../../base/argument.ts'
import { readTraceparent, writeTraceparent } from '../../../telemetry/span.ts'
import type { Changed, JsonValue } from '../schema/answer/basic.ts'
import type { ReplyAnswer } from '../schema/answer/work.ts'
import type { RunEventItem } from '../schema/answer/workflows.ts'
import type { SignalBody, UpdateBody } from '../schema/body.ts'
import { choice, integer, optionalInteger, optionalText, text, type ValuesOf } from '../schema/field.ts'
import { fromJson, toJson } from '../schema/json-value.ts'
import { eventItem, runAnswer } from '../schema/run.ts'
import { PAYLOADS } from '../service/dataset.ts'
import type { Services } from '../service/services.ts'
import { labelsField } from '../workflow/labels.ts'
import { askRun, awaitEnd, existingRun } from '../workflow/runs.ts'
import { offsetAfter, streamEvents } from '../workflow/stream.ts'
import { PageBuilder } from './list.ts'
import { members, type Route, type Routes, route } from './route.ts'
import { replyAnswer } from './sent.ts'
import { waitField } from './wait.ts'

const READ = { right: 'read', kind: 'workflow', name: 'workflow' } as const
const WRITE = { ...READ, right: 'write' } as const
const ADMIN = { ...READ, right: 'admin' } as const
const RUN = { workflow: text('The name of the workflow.'), id: text('The id of the run.') }
const SIGNAL_MEMBERS = ['name', 'value', 'deduplicate'] as const

export const RUN_ROUTES: Routes = {
  'POST /api/runs': route({
    summary: 'Starts a run. A running program must execute the workflow, because it checks the input.',
    access: WRITE,
    query: {
      workflow: RUN.workflow,
      id: optionalText('The id of the run. A repeat with the same id and input starts nothing. Default: a random id.'),
      label: labelsField('A label of the run'),
    },
    body: members<'POST /api/runs'>('input', 'signal'),
    isAction: true,
    answer: async (
      { troupe },
      { query: { workflow: name, id, label: labels }, body: { input, signal }, options, header },
    ) => {
      const workflow = inTrace(troupe.workflow(name), header('traceparent'))
      if (signal === undefined)
        return { id: (await workflow.start(given(input), { ...options, labels, ...defined({ id }) })).id }
      if (id === undefined) throw invalidArgument('a start with `signal` needs the query parameter `id`')
      if (Object.keys(labels).length > 0)
        throw invalidArgument('a start with `signal` takes no `label`: send the signal after the start')
      refuseUnknownOptions('`signal`', signal, new Set(SIGNAL_MEMBERS))
      await workflow.startAndSignal(id, given(input), ...signalArguments(signal, options))
      return { id }
    },
  }),
  'GET /api/run': route({
    summary: 'Describes a run, with its result if it has completed.',
    access: READ,
    query: {
      ...RUN,
      wait: integer('How many milliseconds to wait for the end of the run. `state` tells if it came.', 0, 25_000, 0),
      payloads: PAYLOADS,
    },
    answer: async (services, { query, options, lasting }) => {
      const { workflow, wait, payloads } = query
      const run = runOf(services, query)
      if (wait > 0) {
        await awaitEnd(run, { timeout: wait, signal: lasting })
        lasting.throwIfAborted()
      }
      const answer = runAnswer(await existingRun(workflow, run, options), payloads)
      return payloads && answer.state === 'completed'
        ? { ...answer, result: toJson(await run.result(options)) }
        : answer
    },
  }),
  'GET /api/run/history': route({
    summary: 'Lists the events of a run: its start, the attempts of its steps, its signals and its end.',
    access: READ,
    query: {
      ...RUN,
      order: choice('The oldest or the newest event first.', 'asc', 'desc'),
      offset: integer('How many events to skip.', 0, Number.MAX_SAFE_INTEGER, 0),
      limit: integer('The most events to return.', 1, 10_000, 1_000),
      valueLimit: integer('A value whose JSON has more characters is cut.', 0, 16 * 2 ** 20, 4_096),
      payloads: PAYLOADS,
    },
    answer: async (services, { query, options }) => {
      const { workflow, order, offset, limit } = query
      const events = [...(await services.histories.read(workflow, runOf(services, query), options)).entries()]
      const page = new PageBuilder<RunEventItem>(limit)
      for (const [index, event] of (order === 'asc' ? events : events.toReversed()).slice(offset)) {
        if (page.isFull) return { items: page.items, total: events.length, next: offset + page.items.length }
        page.add(eventItem(event, index, query))
      }
      return { items: page.items, total: events.length }
    },
  }),
  'GET /api/run/stream': route({
    summary: 'Streams the values that the steps of a run write. The last event is `end`, with the `state` of the run.',
    access: READ,
    query: {
      ...RUN,
      from: integer(
        'The first offset, unless the request has the header `Last-Event-ID`.',
        0,
        Number.MAX_SAFE_INTEGER,
        0,
      ),
    },
    answer: async (services, { query, header, options, lasting }) => {
      const from = offsetAfter(header('last-event-id')) ?? query.from
      const run = runOf(services, query)
      await existingRun(query.workflow, run, options)
      return streamEvents(run, from, lasting)
    },
  }),
  'POST /api/run/update': requestRoute('update', 'Sends an update to a run, and waits for its answer.'),
  'POST /api/run/query': requestRoute('query', 'Asks the code of a run for its present state, and changes nothing.'),
  'POST /api/run/signal': route({
    summary: 'Sends a signal, which the run keeps until it asks for it. A running program must execute the workflow.',
    access: WRITE,
    query: RUN,
    body: members<'POST /api/run/signal'>(...SIGNAL_MEMBERS),
    isAction: true,
    answer: async (services, { query, body, options }) => {
      await runOf(services, query).signal(...signalArguments(body, options))
      return { changed: 1 }
    },
  }),
  'POST /api/run/cancel': orderRoute(
    'cancel',
    'Tells a run to stop and undo its steps. `changed` is 0 if that is too late.',
  ),
  'POST /api/run/kill': orderRoute(
    'kill',
    'Ends a run and its children at once. `changed` is 0 if it has ended otherwise.',
  ),
  'POST /api/run/resume': orderRoute('resume', 'Lets a paused or stuck run try again. `changed` is 0 in other states.'),
  'POST /api/run/fork': route({
    summary: 'Starts a new run with the history of this one up to a step.',
    access: ADMIN,
    query: {
      ...RUN,
      from: text('The name of the first step that the new run executes again.'),
      count: optionalInteger('Which use of this name it is. Default: 1.', 1),
      newId: optionalText('The id of the new run. Default: a random id.'),
      label: labelsField('A label that the new run has beside those of its origin'),
    },
    isAction: true,
    answer: async (services, { query, options }) => {
      const { from, count, newId: id, label: labels } = query
      return { id: (await runOf(services, query).fork({ ...options, from, labels, ...defined({ count, id }) })).id }
    },
  }),
}

function requestRoute(kind: 'update' | 'query', summary: string): Route<ReplyAnswer> {
  const isUpdate = kind === 'update'
  const known: (keyof UpdateBody)[] = isUpdate ? ['name', 'input', 'deduplicate'] : ['name', 'input']
  return route({
    summary: `${summary} A running program must execute the workflow.`,
    access: isUpdate ? WRITE : READ,
    query: { ...RUN, wait: waitField('How many milliseconds to wait for the answer.', 1, 10_000) },
    body: members<'POST /api/run/update'>(...known),
    ...(isUpdate && { isAction: true }),
    answer: async (services, { query, body: { name, input, ...more }, options }) => {
      if (typeof name !== 'string') throw badArgument('name', `the name of the ${kind}`, name)
      const call = { ...options, ...more, timeout: query.wait }
      return replyAnswer(await askRun(runOf(services, query), { kind, name, input: given(input) }, call))
    },
  })
}

function orderRoute(order: 'cancel' | 'kill' | 'resume', summary: string): Route<Changed> {
  return route({
    summary,
    access: ADMIN,
    query: RUN,
    isAction: true,
    answer: async (services, { query, options }) => ({
      changed: (await runOf(services, query)[order](options)) ? 1 : 0,
    }),
  })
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

function signalArguments(
  { name, value, deduplicate }: SignalBody,
  options: RunSignalOptions,
): [name: string, value: unknown, options: RunSignalOptions] {
  return [name, given(value), { ...options, ...defined({ deduplicate }) }]
}
