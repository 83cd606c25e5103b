/** Routes that list, set and operate schedules. */

import { nextFiringsOf } from '../../../api/message/schedule/next-firings.ts'
import type { ScheduleState, ScheduleTime } from '../../../api/message/schedule/schedule.ts'
import { notFound, PAYLOADS } from '../../operation/dataset.ts'
import {
  BACKFILL_SCHEDULE,
  LIST_SCHEDULES,
  PAUSE_SCHEDULE,
  REMOVE_SCHEDULE,
  RESUME_SCHEDULE,
  SCHEDULE_NAME,
  type ScheduleChange,
  type ScheduleName,
  SET_SCHEDULE,
  TRIGGER_SCHEDULE,
} from '../../operation/schedules.ts'
import type { Changed } from '../schema/answer/basic.ts'
import type { ScheduleItem } from '../schema/answer/schedules.ts'
import { toJson } from '../schema/json-value.ts'
import { listFields, sortedSlice } from './list.ts'
import { routeOf } from './operation-route.ts'
import { members, type Route, type Routes, route } from './route.ts'
import { sentValue } from './sent.ts'
import { onAll, onTroupe } from './targets.ts'

const SHOWN_TIMES = 5
const ADMIN = onTroupe('admin', 'queue')

export const SCHEDULE_ROUTES: Routes = {
  'GET /api/schedules': routeOf(LIST_SCHEDULES, onAll('queue'), {
    query: listFields('queue', 'id', 'missedCount'),
    answer: async ({ perform, query, may }) => {
      const shown = (await perform()).filter(
        ({ id, queue }) => `${queue} ${id}`.includes(query.filter) && may('read', 'queue', queue),
      )
      return sortedSlice(shown.map(scheduleItem), query)
    },
  }),
  'GET /api/schedule': route({
    summary: 'Describe a schedule with its next times.',
    access: { ...ADMIN.access, right: 'read' },
    query: { ...SCHEDULE_NAME, payloads: PAYLOADS },
    answer: async ({ troupe }, { query, options }) => {
      const found = (await troupe.schedules.list(options)).find(
        ({ queue, id }) => queue === query.queue && id === query.id,
      )
      if (found === undefined) throw notFound(noSchedule(query))
      return { ...scheduleItem(found), ...(query.payloads && { value: toJson(found.value) }) }
    },
  }),
  'PUT /api/schedule': routeOf(SET_SCHEDULE, ADMIN, {
    note: 'This creates or replaces a schedule. A program can repeat it at each start.',
    body: members<'PUT /api/schedule'>('time', 'value', 'headers', 'missed', 'overlap', 'until'),
    answer: async ({ perform, body }) => {
      await perform({ ...body, time: body.time as ScheduleTime, value: sentValue(body) })
      return { changed: 1 }
    },
  }),
  'POST /api/schedule/trigger': routeOf(TRIGGER_SCHEDULE, ADMIN, {
    note: 'Its times stay as they are.',
    answer: async ({ perform, query }) => {
      const sent = await perform()
      if (sent === undefined) throw notFound(noSchedule(query))
      return { id: sent.id, isDuplicate: sent.isDuplicate }
    },
  }),
  'POST /api/schedule/backfill': routeOf(BACKFILL_SCHEDULE, ADMIN, {
    note: 'The range can have at most 1,000 times.',
    answer: async ({ perform, query }) => {
      const times = await perform()
      if (times === undefined) throw notFound(noSchedule(query))
      return { changed: times.length, times }
    },
  }),
  'POST /api/schedule/pause': changeRoute(PAUSE_SCHEDULE),
  'POST /api/schedule/resume': changeRoute(RESUME_SCHEDULE),
  'POST /api/schedule/delete': changeRoute(REMOVE_SCHEDULE),
}

function changeRoute(change: ScheduleChange): Route<Changed> {
  return routeOf(change, ADMIN, {
    answer: async ({ perform, query }) =>
      (await perform()) ? { changed: 1 } : { changed: 0, warning: noSchedule(query) },
  })
}

function noSchedule({ queue, id }: ScheduleName): string {
  return `there is no schedule '${id}' for queue '${queue}': GET /api/schedules lists them`
}

export function scheduleItem(schedule: ScheduleState): ScheduleItem {
  const { id, queue, rule, isPaused, missedCount, overlap = 'queue', skippedCount } = schedule
  return { id, queue, rule, isPaused, next: nextFiringsOf(schedule, SHOWN_TIMES), missedCount, overlap, skippedCount }
}
