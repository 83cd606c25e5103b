/**
 * Provides schedules in PostgreSQL: rows with the next time of each schedule. Every process looks for schedules that
 * are due, and one of the processes fires.
 */

import { planCron } from '../../../base/calendar/cron.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import type { CallOptions, NamedQueue, ScheduleRule, ScheduleStatus, Schedules } from '../../../contract/contract.ts'
import {
  firingOf,
  isOver,
  isSameRule,
  LATENESS_MS,
  type PlannedSchedule,
  ScheduleTimes,
} from '../../../contract/convention/schedule.ts'
import { Wakeup } from '../../shared/wakeup.ts'
import type { Statement } from '../connection/database.ts'
import { bytesArray, bytesOf, numbersArray, textOf } from '../connection/encoding.ts'
import { topicOf } from '../connection/notifier.ts'
import type { PostgresParts } from '../part/parts.ts'

const COLUMNS = `queue, id, rule::text, payload, next_at::float8 AS "nextAt", version, is_paused AS "isPaused",
  last_firing AS "lastFiring", missed_count::float8 AS "missedCount", skipped_count::float8 AS "skippedCount",
  array_to_json(missed_times)::text AS "missedTimes", @.clock()::float8 AS now`
const ALL: Statement = { text: `SELECT ${COLUMNS} FROM @.schedules ORDER BY queue, id`, isWrite: false }
const ONE: Statement = { text: `SELECT ${COLUMNS} FROM @.schedules WHERE queue = $1 AND id = $2`, isWrite: false }
const DUE: Statement = {
  text: `SELECT ${COLUMNS} FROM @.schedules WHERE NOT is_paused AND next_at <= @.clock() ORDER BY next_at LIMIT 100`,
  isWrite: false,
}
const NEXT: Statement = {
  text: 'SELECT (min(next_at) - @.clock())::float8 AS ms FROM @.schedules WHERE NOT is_paused',
  isWrite: false,
}
/** The statement that sets a schedule. It has the same effect if it is repeated. */
const SET: Statement = { text: 'SELECT @.set_schedule($1, $2, $3, $4, $5, $6, $7) AS "isDone"', isWrite: false }
const FIRE: Statement = { text: 'SELECT @.fire($1, $2, $3, $4, $5, $6, $7, $8)', isWrite: false }
/** Returns no row while another transaction holds the message that the schedule must replace. */
const FIRE_IF_FREE: Statement = {
  text: `${FIRE.text} WHERE @.try_rows(ARRAY[$1], NULL,
    ARRAY(SELECT last_message FROM @.schedules WHERE queue = $1 AND id = $2 AND overlap = 'replace'), '1ms')`,
  isWrite: false,
}
/** The pause after a schedule could not fire. */
const RETRY_DELAY_MS: Millis = 250
const PAUSE: Statement = {
  text: 'UPDATE @.schedules SET is_paused = $3 WHERE queue = $1 AND id = $2 RETURNING queue',
  isWrite: false,
}
const REMOVE: Statement = {
  text: 'DELETE FROM @.schedules WHERE queue = $1 AND id = $2 RETURNING queue',
  isWrite: true,
}

interface ScheduleRow {
  readonly queue: string
  readonly id: Uint8Array
  readonly rule: string
  readonly payload: Uint8Array
  readonly nextAt: WallMillis | null
  readonly version: bigint
  readonly isPaused: boolean
  readonly lastFiring: Uint8Array | null
  readonly missedCount: number
  readonly skippedCount: number
  readonly missedTimes: string
  readonly now: WallMillis
}

export class PostgresSchedules implements Schedules {
  readonly #parts: PostgresParts
  readonly #times = new ScheduleTimes(planCron)
  readonly #wakeup = new Wakeup()

  constructor(parts: PostgresParts) {
    this.#parts = parts
  }

  async schedule(queue: NamedQueue, id: string, rule: ScheduleRule, options: CallOptions): Promise<void> {
    this.#times.check(rule)
    const { database, defined } = this.#parts
    await defined.define(queue)
    const { payload, ...plain } = { ...rule, payload: database.values.toStored(rule.payload) }
    // Try again if another process has changed the schedule at the same time.
    for (let isDone = false; !isDone;) {
      const [row] = await this.#parts.database.query<ScheduleRow>(options, ONE, [queue.name, bytesOf(id)])
      const known = row && this.#planned(row)
      if (known !== undefined && isSameRule(known.rule, rule)) return
      const now = row?.now ?? (await database.time(options))
      const next = this.#times.next(rule, known, now)
      const [answer] = await this.#parts.database.query<{ isDone: boolean }>(options, SET, [
        queue.name,
        bytesOf(id),
        JSON.stringify(plain),
        payload,
        rule.overlap ?? 'queue',
        stored({ rule, nextAt: next }),
        row?.version ?? null,
      ])
      isDone = answer?.isDone === true
    }
    this.#wakeup.wake()
  }

  async unschedule(queue: string, id: string, options: CallOptions): Promise<boolean> {
    return (await this.#parts.database.query(options, REMOVE, [queue, bytesOf(id)])).length > 0
  }

  async pauseSchedule(
    { queue, id }: { readonly queue: string; readonly id: string },
    isPaused: boolean,
    options: CallOptions,
  ): Promise<boolean> {
    const names = [queue, bytesOf(id)]
    // Before a schedule resumes, fire the times that passed during its pause. They have a lower limit for being late
    // than times that passed during an outage.
    const [row] = isPaused ? [] : await this.#parts.database.query<ScheduleRow>(options, ONE, names)
    if (row?.isPaused === true) await this.#fire(FIRE, row, LATENESS_MS.pause)
    const found = await this.#parts.database.query(options, PAUSE, [...names, isPaused])
    this.#wakeup.wake()
    return found.length > 0
  }

  async schedules(options: CallOptions): Promise<readonly ScheduleStatus[]> {
    const rows = await this.#parts.database.query<ScheduleRow>(options, ALL, [])
    return rows.map((row) => {
      const planned = this.#planned(row)
      const { queue, isPaused, missedCount, skippedCount, lastFiring } = row
      return {
        ...planned.rule,
        queue,
        id: textOf(row.id),
        isPaused,
        nextAt: isPaused || isOver(planned) ? undefined : planned.nextAt,
        lastFiring: lastFiring === null ? undefined : textOf(lastFiring),
        missedCount,
        missedTimes: JSON.parse(row.missedTimes),
        skippedCount,
      }
    })
  }

  /** Fires the schedules that are due, until the driver closes. */
  async run(): Promise<void> {
    const { database, poll } = this.#parts
    const { closing } = database.calls
    while (!closing.aborted) {
      let ms: number | null = null
      try {
        const due = await database.attempt<ScheduleRow>(DUE, [], closing)
        let hasFailed = false
        for (const row of due) {
          // One schedule that cannot fire must not hold up the others.
          if (!(await this.#fire(FIRE_IF_FREE, row, LATENESS_MS.outage).catch(() => false))) hasFailed = true
        }
        if (hasFailed) ms = RETRY_DELAY_MS
        else ms = (await database.attempt<{ ms: number | null }>(NEXT, [], closing))[0]?.ms ?? null
      } catch {
        // Ignore the failure, because the next round tries again.
      }
      // The poll finds the schedules that other processes have set.
      const end = poll.watch(
        () => [{ kind: 'schedules' }],
        () => this.#wakeup.wake(),
      )
      await this.#wakeup.rest(closing, ms === null ? undefined : Math.max(1, ms))
      end()
    }
  }

  async #fire(statement: Statement, row: ScheduleRow, lateness: Millis): Promise<boolean> {
    const { database, notifier } = this.#parts
    const planned = this.#planned(row)
    const { nextAt, missed, due } = this.#times.passed(planned, lateness, row.now)
    const messages = due.map((at) => firingOf(textOf(row.id), planned.rule, at))
    const values = [
      row.queue,
      row.id,
      row.version,
      stored({ ...planned, nextAt }),
      numbersArray(missed.map(Math.round)),
      numbersArray(due.map(Math.round)),
      messages.map(({ headers }) => JSON.stringify(headers)),
      bytesArray(messages.map(({ deduplication }) => bytesOf(deduplication?.id ?? ''))),
    ]
    if ((await database.run(statement, values, database.calls.closing)).length === 0) return false
    notifier.notify(topicOf('queue', row.queue))
    notifier.notify(topicOf('consumers', row.queue))
    return true
  }

  #planned({ rule, payload, nextAt }: ScheduleRow): PlannedSchedule {
    const { until, ...plain } = JSON.parse(rule)
    const whole = { until, ...plain, payload: this.#parts.database.values.fromStored(payload) }
    return { rule: whole, nextAt: nextAt ?? undefined }
  }
}

/** Returns the next time as the table has it: null if the schedule never fires again. */
function stored(planned: PlannedSchedule): number | null {
  return planned.nextAt === undefined || isOver(planned) ? null : Math.round(planned.nextAt)
}
