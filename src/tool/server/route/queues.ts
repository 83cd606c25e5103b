import type { ScheduleState } from '../../../api/message/schedule/schedule.ts'
import { defined, invalidArgument } from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'
import type { CallOptions, NamedQueueStats } from '../../../contract/contract.ts'
import { UNUSED_QUEUE } from '../../../contract/convention/unused-queue.ts'
import { notFound, QUEUE, queueNamed, queueNames } from '../../operation/dataset.ts'
import { checkTimerLetter } from '../../operation/entities.ts'
import { filled, flag, optionalText, text } from '../../operation/field.ts'
import {
  COUNT_MESSAGES,
  DELETE_QUEUE,
  KEY,
  LIST_QUEUES,
  PAUSE_QUEUE,
  PURGE_QUEUE,
  REDRIVE_QUEUE,
  RESUME_QUEUE,
  WHAT,
} from '../../operation/queues.ts'
import type { QueueItem } from '../schema/answer/queues.ts'
import { ofKey } from '../service/messages.ts'
import type { Services } from '../service/services.ts'
import { listed, listFields, sortedSlice } from './list.ts'
import { changedOne, routeOf } from './operation-route.ts'
import { type Routes, route } from './route.ts'
import { scheduleItem } from './schedules.ts'
import { changeSome, countQuickly, countSome, givenLimit, LIMIT, removeSome, SELECTION_FIELDS } from './selection.ts'
import { SHOWN, Shown } from './shown.ts'
import { onAll, onQueue } from './targets.ts'
import { BACKGROUND, inPortions } from './tasks.ts'

/** The parts of a selection that only routes have. An empty text is refused, because it would select all. */
const CHANGING = {
  filter: filled(SELECTION_FIELDS.filter),
  cause: SELECTION_FIELDS.cause,
  shown: SHOWN,
  after: filled(SELECTION_FIELDS.after),
  limit: LIMIT,
  background: BACKGROUND,
}

export const QUEUE_ROUTES: Routes = {
  'GET /api/queues': routeOf(LIST_QUEUES, onAll('queue'), {
    query: listFields('queue', 'waiting', 'delayed', 'leased', 'dead', 'oldestWaitingMs', 'consumers', 'isPaused'),
    answer: async (call, services) => {
      const [stored, schedules] = await Promise.all([call.perform(), schedulesOf(services, call.options)])
      // An engine may know a queue only from its first message on.
      const names = new Set(schedules.map(({ queue }) => queue)).difference(new Set(stored.map(({ name }) => name)))
      const planned = Array.from(names, (name) => ({ name, ...UNUSED_QUEUE }))
      return sortedSlice(listed('queue', [...stored, ...planned], call).map(queueItem), call.query)
    },
  }),
  'GET /api/queue': routeOf(COUNT_MESSAGES, onQueue('read'), {
    note: 'The answer also has the schedules of the queue.',
    answer: async ({ perform, query: { queue }, options }, services) => {
      const [stats, all, stored] = await Promise.all([
        perform(),
        schedulesOf(services, options),
        services.troupe.cluster.queues(options),
      ])
      const schedules = all.filter((schedule) => schedule.queue === queue)
      const isThere = stats.consumers.length + schedules.length > 0 || stored.some(({ name }) => name === queue)
      if (!isThere) throw notFound(`there is no queue '${queue}'`)
      return {
        ...queueItem({ name: queue, ...stats }),
        workers: stats.consumers,
        schedules: schedules.map(scheduleItem),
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
  'POST /api/queue/purge': routeOf(PURGE_QUEUE, onQueue('admin'), {
    query: CHANGING,
    answer: (call, services) => {
      const { clock, engine } = services
      const { perform, query } = call
      const { what, key, reason, filter, error, cause, shown } = query
      const [given] = Object.keys(defined({ reason, filter, error, cause }))
      const isSwept = what === 'dead' && (shown === undefined || engine?.lacks.includes('queues.forget') !== true)
      return inPortions(services, call, 'purge', async (range, options) => {
        if (isSwept) return changeSome({ ...query, ...range }, options, clock, perform)
        if (what !== 'dead' && given !== undefined)
          throw invalidArgument(`\`${given}\` selects dead letters: set \`what\` to 'dead'`)
        if (shown !== undefined) return removeSome(ofKey(call.subject, key), { ...query, ...range }, options, clock)
        if ((range.after ?? givenLimit(range.limit)) === undefined)
          return { changed: await perform({ ...options, limit: undefined }) }
        throw invalidArgument(
          "`after` and `limit` select dead letters or counted messages: set `what` to 'dead', or add `shown`",
        )
      })
    },
  }),
  'POST /api/queue/redrive': routeOf(REDRIVE_QUEUE, onQueue('admin'), {
    query: CHANGING,
    answer: async (call, services) => {
      const { troupe, clock } = services
      const { to } = call.query
      const isThere =
        to === undefined ||
        (call.may('write', 'queue', to) && (await queueNames(troupe, to, call.options)).includes(to))
      if (!isThere) throw notFound(`there is no queue '${to}' to which you may send`)
      return inPortions(services, call, to === undefined ? 'redrive' : 'move', (range, options) =>
        changeSome({ ...call.query, ...range }, options, clock, call.perform),
      )
    },
  }),
  'POST /api/queue/retry': route({
    summary: 'Deliver a message now: a delayed one, or a dead letter.',
    access: { right: 'admin', kind: 'queue', name: 'queue' },
    query: {
      queue: QUEUE,
      id: text('The id of the message.'),
      shown: optionalText('Change nothing unless the message still has this `diedAt`, or without one this `dueAt`.'),
    },
    answer: async ({ troupe, clock, queueTime }, { query: { queue: name, id, shown }, options }) => {
      const queue = troupe.queue(queueNamed(name))
      const message = await queue.inspect(id, options)
      if (shown !== undefined && shown !== `${message?.diedAt ?? message?.dueAt}`) return { changed: 0 }
      // Moving a message would take it from its worker.
      if (message?.state === 'leased') return { changed: 0 }
      if (message?.state === 'dead') await checkTimerLetter(troupe, name, message, options)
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

async function schedulesOf({ troupe, engine }: Services, options: CallOptions): Promise<readonly ScheduleState[]> {
  return engine?.lacks.includes('schedules') === true ? [] : troupe.schedules.list(options)
}

function queueItem({ name, consumers, isFull: _isFull, ...counts }: NamedQueueStats): QueueItem {
  return { queue: name, ...counts, consumers: consumers.length }
}
