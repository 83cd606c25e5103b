/** The operations on schedules. */

import {
  MISSED,
  OVERLAPS,
  type ScheduleOptions,
  type ScheduleState,
  type ScheduleTime,
} from '../../api/message/schedule/schedule.ts'
import type { Troupe } from '../../api/runtime/troupe.ts'
import { defined } from '../../base/argument.ts'
import type { WallMillis } from '../../base/time.ts'
import type { Sent } from '../../contract/contract.ts'
import { HEADERS, QUEUE, queueNamed } from './dataset.ts'
import { type FieldsOf, optionalChoice, optionalText, required, text } from './field.ts'
import type { Method, Operation, WithValue } from './operation.ts'
import { time } from './time-field.ts'

type Scheduler = Pick<Troupe, 'schedule' | 'schedules'>
type Rules = Pick<ScheduleOptions<unknown>, 'headers' | 'missed' | 'overlap' | 'until'>
type Range = { readonly from: WallMillis; readonly until?: WallMillis }

export type ScheduleName = { readonly queue: string; readonly id: string }
/** Resolves with false if there is no such schedule. */
export type ScheduleChange = Operation<Scheduler, ScheduleName, Promise<boolean>>

export const SCHEDULE_NAME: FieldsOf<ScheduleName> = { queue: QUEUE, id: text('The id of the schedule.') }

export const LIST_SCHEDULES: Operation<Scheduler, object, Promise<readonly ScheduleState[]>> = {
  summary: 'list the schedules and their next times',
  fields: {},
  call: ({ schedules }, options) => schedules.list(options),
}

export const SET_SCHEDULE: Method<
  Scheduler,
  'schedule',
  ScheduleName & Rules,
  WithValue & { readonly time: ScheduleTime }
> = {
  summary: 'send a message to a queue at set times',
  fields: {
    ...SCHEDULE_NAME,
    headers: HEADERS,
    missed: optionalChoice('Send a message for missed times: latest (default), all or skip.', MISSED),
    overlap: optionalChoice('While the last message is not done: queue (default), ordered, skip or replace.', OVERLAPS),
    until: time('End the schedule at this time.'),
  },
  call: (troupe, { queue, id, time: when, ...options }) => troupe.schedule(queueNamed(queue), id, when, options),
}

export const TRIGGER_SCHEDULE: Operation<
  Scheduler,
  ScheduleName & { readonly deduplicate?: string },
  Promise<Sent | undefined>
> = {
  summary: 'send the message of a schedule now',
  fields: { ...SCHEDULE_NAME, deduplicate: optionalText('A repeat with this id sends nothing.', 'ID') },
  call: ({ schedules }, { queue, id, ...options }) => schedules.trigger(queueNamed(queue), id, options),
}

export const BACKFILL_SCHEDULE: Operation<
  Scheduler,
  ScheduleName & Range,
  Promise<readonly WallMillis[] | undefined>
> = {
  summary: 'send the messages of a schedule for past times',
  fields: {
    ...SCHEDULE_NAME,
    from: required(time('The earliest due time.')),
    until: time('The latest due time. Default: now.'),
  },
  call: ({ schedules }, { queue, id, from, until, ...options }) =>
    schedules.backfill(queueNamed(queue), id, { from, ...defined({ until }) }, options),
}

export const PAUSE_SCHEDULE: ScheduleChange = change('pause', 'stop a schedule until it is resumed')
export const RESUME_SCHEDULE: ScheduleChange = change('resume', 'continue a paused schedule')
export const REMOVE_SCHEDULE: ScheduleChange = change('remove', 'remove a schedule')

function change(method: 'pause' | 'resume' | 'remove', summary: string): ScheduleChange {
  return {
    summary,
    fields: SCHEDULE_NAME,
    call: ({ schedules }, { queue, id, ...options }) => schedules[method](queueNamed(queue), id, options),
  }
}
