/**
 * The `schedule` workload: several programs set the same schedules, as at a start, and collect firings. Only the values
 * differ, which must not change the times.
 */

import { defineQueue } from '../../src/api/message/queue.ts'
import type { ScheduleTime } from '../../src/api/message/schedule/schedule.ts'
import type { Program } from '../../src/testing/simulation/cluster/program.ts'
import { EPOCH } from '../../src/testing/simulation/world/event-queue.ts'
import { checkSchedules, type ScheduleEvent, type SchedulePromise } from './check/schedule.ts'
import { attempt, clocksLie, mayLoseTime, type Workload, type WorkloadPorts } from './workload.ts'

const CALL_MS = 5000
const SETTERS = 3
const COLLECTORS = 2
/** How many times a schedule must fire after the faults to count as working again. */
const ALIVE = 2
/** How many schedules have only a single time. */
const SINGLES = 10
/** The first of the single times, at which all schedules have been set. */
const FIRST_SINGLE_MS = 4000
/** The name of the schedule that is paused although it skips missed times. */
const RESTING = 'resting'
/** The name of the schedule that skips times while its last message is not done. */
const EXCLUSIVE = 'exclusive'
/** How many values there are for a schedule, of which each setter draws one. */
const VALUES = 3
const FIRING = /^(.*)@(\d+)$/

const ticks = defineQueue<string>('ticks', { lease: 2000, maxAttempts: 1000 })

interface Planned extends SchedulePromise {
  readonly time: ScheduleTime
  readonly missed: 'skip' | 'latest' | 'all'
  readonly overlap?: 'skip'
}

export function scheduleWorkload({ cluster, scenario, random }: WorkloadPorts): Workload {
  // Whether leader time is steady. A wrong calendar makes it jump, and a schedule then catches up with at most 64
  // missed times.
  const isSteady = !clocksLie(scenario) && !mayLoseTime(scenario)
  const isQuiet = scenario.faults.length === 0
  const everyMs = 1000 + random.below(2000)
  const planned: readonly Planned[] = [
    plan('all', { every: everyMs }, everyMs, isSteady),
    plan('skip', { every: everyMs + 250 }, everyMs + 250, isQuiet),
    { ...plan('all', { cron: '*/2 * * * * *' }, 2000, !clocksLie(scenario)), schedule: 'cron', isAligned: true },
    { ...plan('skip', { every: everyMs + 500 }, everyMs + 500, false), schedule: RESTING },
  ]
  const exclusive: Planned = {
    ...plan('skip', { every: everyMs + 750 }, everyMs + 750, false),
    schedule: EXCLUSIVE,
    overlap: 'skip',
    isExclusive: isSteady,
  }
  // Use single times only with a steady calendar: one that jumps may pass a single time by so much that it no longer
  // fires.
  const singles = isSteady ? Array.from({ length: SINGLES }, (_, at) => single(at, scenario.virtualSeconds)) : []
  const all = [...planned, exclusive, ...singles]
  const { corrections } = cluster
  const wentBack = (): boolean => corrections.steps.some((step) => step < 0)
  const log: ScheduleLog = { events: [], isClosing: false, alive: new Map(), fired: new Set() }
  return {
    programs: [
      ...Array.from({ length: SETTERS }, (_, at) => setterOf(`setter-${at}`, all)),
      ...Array.from({ length: COLLECTORS }, (_, at) => collectorOf(`collector-${at}`, log)),
      auditorOf(log),
      pauserOf('pauser', ['all', 'cron'], log),
      ...(isSteady ? [pauserOf('rester', [RESTING], log)] : []),
    ],
    // All nodes must be healed: a pauser whose node stays down could not resume its schedule.
    needsAll: true,
    isDone: () =>
      planned.every(
        (one) => (log.alive.get(one.schedule)?.size ?? 0) >= ALIVE || (wentBack() && awaitsCalendar(one, log)),
      ) && [exclusive, ...singles].every(({ schedule }) => log.fired.has(schedule)),
    judge: () => checkSchedules(log.events, all, corrections.steps),
    history: log.events,
  }
}

/** Whether a cron has fired for a later time than the calendar shows now. It fires for no time twice, so it waits. */
function awaitsCalendar({ schedule, isAligned }: Planned, { events }: ScheduleLog): boolean {
  const firings = events.filter((event) => event.type === 'firing')
  const now = firings.at(-1)?.sentAt ?? Number.POSITIVE_INFINITY
  return isAligned && firings.some((firing) => firing.schedule === schedule && firing.time > now)
}

function plan(missed: 'skip' | 'all', time: ScheduleTime, everyMs: number, isComplete: boolean): Planned {
  return { schedule: missed, time, missed, everyMs, isAligned: false, isComplete }
}

/** Describes a schedule that must fire once, even if there is no leader at its time. */
function single(at: number, virtualSeconds: number): Planned {
  const time = { at: EPOCH + FIRST_SINGLE_MS + Math.floor((at * virtualSeconds * 1000) / SINGLES) }
  return { ...plan('skip', time, Number.POSITIVE_INFINITY, true), schedule: `single-${at}` }
}

interface ScheduleLog {
  readonly events: ScheduleEvent[]
  isClosing: boolean
  /** The times at which each schedule has fired after the faults. */
  readonly alive: Map<string, Set<number>>
  /** The names of the schedules that have fired. */
  readonly fired: Set<string>
}

/** Creates a program that sets all schedules again and again, which must not change their times. */
function setterOf(name: string, planned: readonly Planned[]): Program {
  return {
    name,
    async run(troupe, { random, closing, ending, sleep }) {
      while (!ending.aborted) {
        for (const { schedule, time, missed, overlap = 'queue' } of planned) {
          const value = `${schedule} ${random.below(VALUES)}`
          await attempt(troupe.schedule(ticks, schedule, time, { value, missed, overlap, timeout: CALL_MS }))
        }
        await sleep(closing.aborted ? 500 : random.below(8000))
      }
    },
  }
}

/**
 * Creates a program that pauses one of these schedules at a time. The schedules catch up with all missed times, or must
 * skip them.
 */
function pauserOf(name: string, schedules: readonly string[], log: ScheduleLog): Program {
  return {
    name,
    // Never kill this program: that could leave a schedule paused for longer than it can catch up with.
    isSpared: true,
    async run(troupe, { random, closing, ending, now, sleep }) {
      const options = { timeout: CALL_MS }
      // Whether it is certain when the schedule is paused: a call without an answer may still be executed, during a
      // later pause.
      let isCertain = true
      while (!closing.aborted) {
        await sleep(random.below(5000))
        const schedule = schedules[random.below(schedules.length)] ?? RESTING
        const paused = await attempt(troupe.schedules.pause(ticks, schedule, options))
        const isPaused = paused.outcome === 'ok' && paused.value
        const from = now()
        await sleep(random.below(5000))
        const until = now()
        while (!ending.aborted && (await attempt(troupe.schedules.resume(ticks, schedule, options))).outcome !== 'ok') {
          isCertain = false
        }
        isCertain &&= paused.outcome === 'ok'
        if (isCertain && isPaused && schedule === RESTING) log.events.push({ type: 'pause', schedule, from, until })
      }
    },
  }
}

function collectorOf(name: string, log: ScheduleLog): Program {
  return {
    name,
    async run(troupe, { random, ending, now, sleep }) {
      try {
        for await (const message of troupe.queue(ticks).receive({ prefetch: 4, signal: ending })) {
          const [, schedule = '', time = ''] = FIRING.exec(message.headers['troupe-firing'] ?? '') ?? []
          const { id } = message
          const sentAt = Math.round(message.sentAt * 1000)
          log.events.push({ type: 'firing', schedule, id, time: Number(time), sentAt })
          log.fired.add(schedule)
          if (log.isClosing) log.alive.set(schedule, (log.alive.get(schedule) ?? new Set()).add(Number(time)))
          await sleep(random.below(50))
          const from = now()
          if (random.next() >= 0.95) continue
          const done = await attempt(message.acknowledge({ timeout: CALL_MS }), 'FENCED', 'LEASE_LOST')
          if (done.outcome === 'ok') log.events.push({ type: 'done', schedule, time: Number(time), from })
        }
      } catch (error) {
        if (!ending.aborted) throw error
      }
    },
  }
}

/** Creates the program that tells the collectors when the faults are over. */
function auditorOf(log: ScheduleLog): Program {
  return {
    name: 'auditor',
    isSpared: true,
    async run(_, { closing, sleep }) {
      while (!closing.aborted) await sleep(100)
      log.isClosing = true
    },
  }
}
