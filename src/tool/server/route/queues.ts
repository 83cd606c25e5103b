import { invalidArgument } from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'
import type { CallOptions, NamedQueueStats } from '../../../contract/contract.ts'
import { notFound, QUEUE, queueNamed } from '../../operation/dataset.ts'
import { filled, flag, text } from '../../operation/field.ts'
import {
  DELETE_QUEUE,
  KEY,
  ofKey,
  PAUSE_QUEUE,
  type QueuePart,
  REDRIVE_TO,
  RESUME_QUEUE,
  WHAT,
} from '../../operation/queues.ts'
import type { ChangedSome, QueueItem } from '../schema/answer/queues.ts'
import type { Services } from '../service/services.ts'
import { isListed, listFields, pageOf } from './list.ts'
import { changedOne, routeOf } from './operation-route.ts'
import { type Routes, route } from './route.ts'
import { scheduleItem } from './schedules.ts'
import { changeSome, countQuickly, countSome, LIMIT, type Limited, removeSome, SELECTION_FIELDS } from './selection.ts'
import { SHOWN, Shown, type What } from './shown.ts'
import { onQueue } from './targets.ts'
import { BACKGROUND, inPortions } from './tasks.ts'

const ADMIN = { right: 'admin', kind: 'queue', name: 'queue' } as const
/** The selection of an action. A list takes an empty text as no filter, but an action would change too much. */
const CHANGING = {
  key: filled({ ...KEY, help: 'Only the messages with exactly this key.' }),
  ...SELECTION_FIELDS,
  filter: filled(SELECTION_FIELDS.filter),
  error: filled(SELECTION_FIELDS.error),
  after: filled(SELECTION_FIELDS.after),
  limit: LIMIT,
  background: BACKGROUND,
}

export const QUEUE_ROUTES: Routes = {
  'GET /api/queues': route({
    summary: 'List queues with the number of their messages.',
    access: { right: 'read', kind: 'queue' },
    query: listFields('queue', 'waiting', 'delayed', 'leased', 'dead', 'oldestWaitingMs', 'consumers', 'isPaused'),
    answer: async ({ troupe }, { query, options, may }) => {
      const all = await troupe.cluster.queueStats(options)
      const shown = all.filter(({ name }) => isListed(name, query.filter) && may('read', 'queue', name))
      return pageOf(shown.map(queueItem), query)
    },
  }),
  'GET /api/queue': route({
    summary: 'Describe a queue with its workers and schedules.',
    access: { right: 'read', kind: 'queue', name: 'queue' },
    query: { queue: QUEUE, key: KEY },
    answer: async ({ troupe, engine }, { query: { queue, key }, options }) => {
      const [stats, schedules, known] = await Promise.all([
        ofKey(troupe.queue(queueNamed(queue)), key).stats(options),
        engine?.lacks.includes('schedules') === true ? [] : troupe.schedules.list(options),
        troupe.cluster.queues(options),
      ])
      if (!known.some(({ name }) => name === queue)) throw notFound(`there is no queue '${queue}'`)
      return {
        ...queueItem({ name: queue, ...stats }),
        workers: stats.consumers,
        schedules: schedules.filter((schedule) => schedule.queue === queue).map(scheduleItem),
      }
    },
  }),
  'POST /api/queue/pause': routeOf(PAUSE_QUEUE, onQueue('admin'), { note: 'Sending still works.', answer: changedOne }),
  'POST /api/queue/resume': routeOf(RESUME_QUEUE, onQueue('admin'), { answer: changedOne }),
  'GET /api/selection': route({
    summary: 'Count messages, so that an action can change exactly these.',
    access: { right: 'read', kind: 'queue', name: 'queue' },
    query: {
      queue: QUEUE,
      what: WHAT,
      key: KEY,
      ...SELECTION_FIELDS,
      quick: flag(
        "Whether the first answer names more than 1,000 messages by the engine's time, without reading them.",
      ),
    },
    answer: (services, { query, options }) => {
      const queue = ofKey(services.troupe.queue(queueNamed(query.queue)), query.key)
      return query.quick && query.after === undefined
        ? countQuickly(queue, query, options, services)
        : countSome(queue, query, options, services.clock)
    },
  }),
  'POST /api/queue/purge': route({
    summary: 'Remove messages for good.',
    access: ADMIN,
    query: {
      queue: QUEUE,
      what: WHAT,
      ...CHANGING,
    },
    answer: (services, call) => {
      const { queue: name, key, background: _background, ...selection } = call.query
      const queue = ofKey(services.troupe.queue(queueNamed(name)), key)
      return inPortions(services, call, 'purge', (range, options) =>
        purgeSome(queue, { ...selection, ...range }, options, services),
      )
    },
  }),
  'POST /api/queue/redrive': route({
    summary: 'Send dead letters back to the queue, or to another one.',
    access: ADMIN,
    query: {
      queue: QUEUE,
      to: REDRIVE_TO,
      ...CHANGING,
    },
    answer: async (services, call) => {
      const { troupe, clock } = services
      const { queue: name, to, key, background: _background, ...selection } = call.query
      const queue = ofKey(troupe.queue(queueNamed(name)), key)
      const isThere =
        to === undefined ||
        (call.may('write', 'queue', to) && (await troupe.cluster.queues(call.options)).some(({ name }) => name === to))
      if (!isThere) throw notFound(`there is no queue '${to}' to which you may send`)
      const target = to === undefined ? {} : { to: queueNamed(to) }
      return inPortions(services, call, to === undefined ? 'redrive' : 'move', (range, options) =>
        changeSome({ ...selection, ...range }, options, clock, (some) => queue.redrive({ ...some, ...target })),
      )
    },
  }),
  'POST /api/queue/retry': route({
    summary: 'Deliver a message now: a delayed one, or a dead letter.',
    access: ADMIN,
    query: { queue: QUEUE, id: text('The id of the message.') },
    answer: async ({ troupe, clock, queueTime }, { query: { queue: name, id }, options }) => {
      const queue = troupe.queue(queueNamed(name))
      // Moving a message would take it from its worker.
      if ((await queue.inspect(id, options))?.state === 'leased') return { changed: 0 }
      const at = Math.floor((await queueTime?.(name, options)) ?? clock.wallTime())
      if (await queue.move(id, { at }, options)) return { changed: 1 }
      return { changed: await queue.redrive({ ...options, ids: [id] }) }
    },
  }),
  'POST /api/queue/delete': routeOf(DELETE_QUEUE, onQueue('admin'), {
    note: 'It must have no workers and no schedules.',
    query: { shown: SHOWN },
    answer: async ({ perform, subject, query: { queue, shown }, options }) => {
      if (shown === undefined || (await new Shown('all', shown).isAll(subject, options)))
        return { changed: await perform() }
      throw new TroupeError(
        'CONFLICT',
        `queue '${queue}' has got new messages since they were counted: count them again`,
      )
    },
  }),
}

async function purgeSome(
  queue: QueuePart,
  { what, ...selection }: Limited & { readonly what: What },
  options: CallOptions,
  { clock, engine }: Services,
): Promise<ChangedSome> {
  const { shown, after, limit, ...filters } = selection
  const given = Object.entries(filters).find(([, value]) => value !== undefined)
  const isWhole = (given ?? after) === undefined && limit === LIMIT.schema.default
  if (what === 'dead' && engine?.lacks.includes('queues.forget') === true) {
    if (shown !== undefined) return removeSome(queue, { ...selection, what }, options, clock)
    if (isWhole) return { changed: await queue.purge(what, options) }
  }
  if (what === 'dead') return changeSome(selection, options, clock, (some) => queue.purge(what, some))
  if (given !== undefined) throw invalidArgument(`\`${given[0]}\` selects dead letters: set \`what\` to 'dead'`)
  if (shown !== undefined) return removeSome(queue, { ...selection, what }, options, clock)
  if (isWhole) return { changed: await queue.purge(what, options) }
  throw invalidArgument(
    "`after` and `limit` select dead letters or counted messages: set `what` to 'dead', or add `shown`",
  )
}

function queueItem({ name, consumers, isFull: _isFull, ...counts }: NamedQueueStats): QueueItem {
  return { queue: name, ...counts, consumers: consumers.length }
}
