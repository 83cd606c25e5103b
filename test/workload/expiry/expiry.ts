/**
 * The `expiry` workload: programs write keys that expire, count, swap values, and read with and without a cache, in
 * maps of every sharding. Meanwhile an operator moves the keys between shards.
 */

import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { pick } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/time.ts'
import type { Program, ProgramContext } from '../../../src/testing/simulation/cluster/program.ts'
import { type AtomicCall, checkAtomics } from '../check/atomics.ts'
import { awaitedBy, checkExpiry } from '../check/expiry.ts'
import { Mover } from '../strong-maps.ts'
import { auditor, clocksLie, lagOf, mayLoseTime, producer, type Workload, type WorkloadPorts } from '../workload.ts'
import { AtomicCalls, RATE, VALUES } from './atomics.ts'
import { ExpiringKeys, SESSIONS } from './expiring-keys.ts'

const MOVE_EVERY_MS: Millis = 1500
/** How far the time of a replica may be behind without any fault: followers apply entries up to 50 ms late. */
const SLACK_MS: Millis = 60

type Make = (context: ProgramContext, number: number, troupe: Troupe) => Promise<unknown>

export function expiryWorkload({ cluster, scenario, random, coverage }: WorkloadPorts): Workload {
  const sessions = new ExpiringKeys()
  const calls: AtomicCall[] = []
  const log = { working: new Set<string>(), isAudited: false }
  // Moving the keys of only one family of maps keeps the number of groups small.
  const mover = new Mover(random.below(3) === 0 ? VALUES : SESSIONS, cluster.nodes)
  const move: Make = async (context, _, troupe) => {
    const state = await mover.move(troupe, context.random)
    if (state !== undefined) coverage.reached(state)
  }
  const count: Make = (context, _, troupe) =>
    new AtomicCalls(troupe, context, pick(context.random, VALUES), calls).act()
  const repeating = (name: string, length: number, pauseMs: Millis, make: Make): Program[] =>
    Array.from({ length }, (_, at) => producer(`${name}-${at}`, { working: log.working, pauseMs, make }))
  const slackMs = clocksLie(scenario) ? Number.POSITIVE_INFINITY : SLACK_MS + lagOf(scenario)
  const awaited = (): readonly string[] => [...sessions.current.values()].flatMap(awaitedBy)
  const audit = async (troupe: Troupe, context: ProgramContext): Promise<void> => {
    while (!(await sessions.areGone(troupe, context)) || awaited().length > 0) await context.sleep(2000)
    for (const map of VALUES) {
      const last = new AtomicCalls(troupe, context, map, calls)
      while (!(await last.increment()) || !(await last.swap(undefined))) await context.sleep(200)
    }
  }
  const promises = { rate: RATE, slackMs, isQuiet: scenario.faults.length === 0 }
  const judge = (): readonly string[] => [
    ...checkExpiry(
      sessions.lives,
      sessions.watches,
      slackMs,
      mayLoseTime(scenario) ? Number.POSITIVE_INFINITY : slackMs,
    ),
    ...(log.isAudited
      ? checkAtomics(calls, promises)
      : awaited().map((key) => `a watch has not shown the expiry of ${key}`)),
  ]
  return {
    programs: [
      auditor(log, audit),
      sessions.watcher(),
      ...repeating('creator', 2, 250, (context, _, troupe) => sessions.create(troupe, context)),
      ...repeating('visitor', 3, 60, (context, _, troupe) => sessions.visit(troupe, context)),
      ...repeating('counter', 3, 100, count),
      ...repeating('operator', 1, MOVE_EVERY_MS, move),
    ],
    needsAll: true,
    isDone: () => log.isAudited,
    judge,
    get history() {
      return [...sessions.lives, ...sessions.watches, ...calls]
    },
  }
}
