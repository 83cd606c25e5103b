/**
 * The `clocks` workload: keys expire, messages become due and schedules fire while clocks are wrong. Either one clock is
 * wrong after each full stop, or all clocks were a day ahead at the founding and are right from the first restart on.
 */

import { defineQueue } from '../../src/api/message/queue.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { pick } from '../../src/base/random.ts'
import type { Millis } from '../../src/base/time.ts'
import type { SimulatedCluster } from '../../src/testing/simulation/cluster/cluster.ts'
import type { Program, ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import { EPOCH } from '../../src/testing/simulation/world/event-queue.ts'
import type { Scenario } from '../../src/testing/simulation/world/scenario.ts'
import { checkClocks, type Deadline } from './check/clocks.ts'
import { defineStrongMaps, OWNERS } from './strong-maps.ts'
import { attempt, auditor, lagOf, mayLoseTime, producer, type Workload, type WorkloadPorts } from './workload.ts'

const DAY_MS: Millis = 86_400_000
/** When the clocks of a wrong founding are set right. */
const CORRECTED_MS: Millis = 1900
const DURATIONS_MS: readonly Millis[] = [2000, 5000, 10_000]
const CALL = { timeout: 3000 }
/** A map in the hash shards, and one in a range shard. */
const SESSIONS = defineStrongMaps<number>('sessions').slice(0, 2)
const ALARMS = defineQueue<number | string>('alarms')
const EVERY_MS: Millis = 2000
const SCHEDULES = { cron: { cron: '*/2 * * * * *' }, every: { every: EVERY_MS } }
const FIRING = /@(\d+)$/

/** Chooses the faults of clocks. The workload has no others, because it relies on a right majority. */
export function withWrongStarts(scenario: Scenario): Scenario {
  const others = scenario.faults.filter((fault) => !['clock', 'clocks', 'wrong-start', 'resize'].includes(fault))
  const fault = scenario.nodes < 3 || scenario.seed % 4 === 0 ? 'power' : 'wrong-start'
  // The fault has several places in the list, so that it happens often.
  const faults = [...others, ...Array.from({ length: 1 + Math.floor(others.length / 2) }, () => fault)] as const
  return {
    ...scenario,
    faults,
    faultEveryMs: 2000 + scenario.faultEveryMs,
    clockRates: scenario.clockRates.map(() => 1),
  }
}

export function clocksWorkload({ cluster, scenario }: WorkloadPorts): Workload {
  const log = { working: new Set<string>(), isAudited: false }
  const deadlines = new DeadlineLog()
  const isPunctual = !mayLoseTime(scenario)
  if (isPunctual) foundAhead(cluster)
  const repeating = (name: string, pauseMs: Millis, act: 'set' | 'look' | 'send'): Program =>
    producer(name, { working: log.working, pauseMs, make: (context, _, troupe) => deadlines[act](troupe, context) })
  const audit = async (troupe: Troupe, context: ProgramContext): Promise<void> => {
    deadlines.fired.clear()
    while (!deadlines.havePassed) {
      await deadlines.look(troupe, context)
      await context.sleep(500)
    }
  }
  return {
    programs: [
      auditor(log, audit),
      deadlines.worker(),
      repeating('writer', 300, 'set'),
      repeating('reader', 500, 'look'),
      repeating('sender', 300, 'send'),
    ],
    needsAll: true,
    isDone: () => log.isAudited,
    judge: () => checkClocks(deadlines.all, { slackMs: lagOf(scenario), isPunctual }),
    history: deadlines.all,
  }
}

function foundAhead(cluster: SimulatedCluster): void {
  cluster.queue.at(0, () => {
    for (const node of cluster.nodes) cluster.stepClock(node, DAY_MS)
  })
  // A simulated node starts with a right clock.
  cluster.queue.at(CORRECTED_MS, () => {
    for (const node of cluster.nodes) cluster.crash(node)
    for (const node of cluster.nodes) cluster.restart(node)
  })
}

class DeadlineLog {
  readonly all: Deadline[] = []
  /** The schedules that have fired for a time of the right calendar. */
  readonly fired = new Set<string>()
  /** The firings of the schedule with an interval. */
  readonly #intervals = new Set<string>()
  /** The keys that were written and not yet found gone, each with its read. */
  readonly #keys = new Map<Deadline, (troupe: Troupe) => Promise<unknown>>()

  get havePassed(): boolean {
    const isOver = ({ latest, passedBy }: Deadline): boolean => !Number.isFinite(latest) || Number.isFinite(passedBy)
    return this.fired.size === Object.keys(SCHEDULES).length && this.all.every(isOver)
  }

  async set(troupe: Troupe, { random, now }: ProgramContext): Promise<void> {
    const [map, key, ttl] = [
      pick(random, SESSIONS),
      `${pick(random, OWNERS)}/${this.all.length}`,
      pick(random, DURATIONS_MS),
    ]
    const deadline = this.#add(`the end of ${map.name}:${key}`, now() + ttl)
    if ((await attempt(troupe.map(map).set(key, 1, { ttl, ...CALL }))).outcome !== 'ok') return
    // Nobody knows how long the stop after a wrong founding has lasted.
    deadline.latest = now() < CORRECTED_MS ? Number.POSITIVE_INFINITY : now() + ttl
    this.#keys.set(deadline, (reader) => reader.map(map).get(key, CALL))
  }

  async look(troupe: Troupe, { now }: ProgramContext): Promise<void> {
    const begun = now()
    const looks = Array.from(this.#keys, async ([deadline, read]) => {
      const found = await attempt(read(troupe))
      if (found.outcome !== 'ok') return
      if (found.value !== undefined) deadline.pendingAt = Math.max(deadline.pendingAt, begun)
      else if (this.#keys.delete(deadline)) deadline.passedBy = now()
    })
    await Promise.all(looks)
  }

  async send(troupe: Troupe, { random, now }: ProgramContext): Promise<void> {
    const [number, delay] = [this.all.length, pick(random, DURATIONS_MS)]
    // No date is safe while all clocks are wrong.
    const isDated = now() > CORRECTED_MS && random.below(2) === 0
    const when = isDated ? { at: Math.ceil(EPOCH + now() + delay) } : { delay }
    const deadline = this.#add(`message ${number} with \`${isDated ? 'at' : 'delay'}\``, now() + delay)
    if ((await attempt(troupe.queue(ALARMS).send(number, { ...when, ...CALL }))).outcome === 'ok')
      deadline.latest = now() + delay
  }

  /** Creates the program that sets the schedules, and receives all messages. */
  worker(): Program {
    const run = async (troupe: Troupe, { ending, now }: ProgramContext): Promise<void> => {
      for (const [value, time] of Object.entries(SCHEDULES))
        while ((await attempt(troupe.schedule(ALARMS, value, time, { value, ...CALL }))).outcome !== 'ok');
      try {
        for await (const message of troupe.queue(ALARMS).receive({ prefetch: 16, signal: ending })) {
          this.#received(message.value, message.headers['troupe-firing'] ?? '', now())
          await attempt(message.acknowledge(CALL), 'FENCED', 'LEASE_LOST')
        }
      } catch (error) {
        if (!ending.aborted) throw error
      }
    }
    return { name: 'worker', isSpared: true, run }
  }

  #received(value: number | string, firing: string, now: Millis): void {
    const time = Number(FIRING.exec(firing)?.[1]) / 1000 - EPOCH
    // A firing during a wrong founding has a time of the next day.
    if (time >= DAY_MS && time < DAY_MS + CORRECTED_MS) return
    if (typeof value === 'string') this.fired.add(value)
    const paced = value === 'every' ? this.#intervals.add(firing).size * EVERY_MS : 0
    const deadline =
      typeof value === 'string' ? this.#add(`the firing ${firing}`, Math.max(time, paced)) : this.all[value]
    if (deadline !== undefined) deadline.passedBy = Math.min(deadline.passedBy, now)
  }

  #add(name: string, earliest: Millis): Deadline {
    const never = Number.POSITIVE_INFINITY
    const deadline = { name, earliest, latest: never, passedBy: never, pendingAt: 0 }
    this.all.push(deadline)
    return deadline
  }
}
