/** Defines a workload: programs that use a simulated cluster, and a check of what they saw. Has their common parts. */

import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { isTroupeError } from '../../src/base/error.ts'
import type { SeededRandom } from '../../src/base/random.ts'
import type { Millis } from '../../src/base/time.ts'
import type { SimulatedCluster } from '../../src/testing/simulation/cluster/cluster.ts'
import type { Program, ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import type { Coverage } from '../../src/testing/simulation/world/coverage.ts'
import type { FaultKind, Scenario } from '../../src/testing/simulation/world/scenario.ts'

export interface Workload {
  readonly programs: readonly Program[]
  /** Whether every program must finish its work, so that all nodes are healed after the faults. */
  readonly needsAll?: boolean
  /**
   * How long the programs take to delete all at the end; undefined if they do not. The cluster must then be like a new
   * one.
   */
  readonly emptyingMs?: Millis
  /** Whether all work is done. This is asked after the faults, when programs start no new work. */
  isDone(): boolean
  /** Checks what the programs saw. Returns a sentence for each broken promise. */
  judge(): readonly string[]
  /** Returns the backups that the simulation restores into new clusters at the end. */
  backups?(): readonly SavedBackup[]
  readonly history: readonly object[]
}

/**
 * The simulation checks a backup twice. First it restores the backup into a new cluster. Then it stops all nodes, and
 * recovers one of them as a cluster of its own.
 */
export type Restored = 'restored cluster' | 'recovered node'

export interface SavedBackup {
  readonly bytes: readonly Uint8Array[]
  /** Checks the data of a cluster that was restored from this backup. Returns a sentence for each broken promise. */
  judge(troupe: Troupe, subject: Restored): Promise<readonly string[]>
}

/**
 * How far the time of one leader may be behind that of the next. A follower learns the time from an entry after the
 * entry was proposed, acknowledged and committed.
 */
export function lagOf({ network, faults }: Scenario): Millis {
  return faults.includes('slow-link') ? Number.POSITIVE_INFINITY : 4 * (network.delayMs[1] + network.tailMs)
}

/** The faults that restart nodes. A restarted node may adopt its own wall clock as leader time. */
const RESTARTS: readonly FaultKind[] = [
  'crash',
  'power',
  'brownout',
  'torn-page',
  'failing-disk',
  'full-disk',
  'old-copy',
  'restart',
  'broken-replica',
]

/** Whether leader time may jump or run at a wrong speed, so that delays and times to live cannot be checked. */
export function clocksLie({ faults }: Scenario): boolean {
  return faults.includes('clock') || (faults.includes('clocks') && RESTARTS.some((fault) => faults.includes(fault)))
}

/** Whether the time of a full stop may not count, because no majority of the clocks confirms it. Nothing comes early. */
export function mayLoseTime({ faults, nodes }: Scenario): boolean {
  return faults.includes('wrong-start') && nodes >= 3
}

/** Whether faults set the wall clocks of nodes. */
export function hasSteppedClocks(scenario: Scenario): boolean {
  return scenario.faults.includes('clock') || scenario.faults.includes('clocks') || mayLoseTime(scenario)
}

/** The error codes of calls that exceed a limit. With small limits they are expected, and the call succeeds later. */
export function refusalsOf({ limits }: Scenario): readonly string[] {
  return limits === undefined ? [] : ['FULL']
}

export interface WorkloadPorts {
  /** For a workload that causes faults of its own. */
  readonly cluster: SimulatedCluster
  readonly scenario: Scenario
  readonly random: SeededRandom
  readonly coverage: Coverage
}

/** The state that the programs of a workload share with their auditor. */
export interface Audited {
  /** The names of the programs that have not returned. */
  readonly working: Set<string>
  isAudited: boolean
}

type Audit = (troupe: Troupe, context: ProgramContext) => Promise<void>

/**
 * Creates the auditor of a workload.
 *
 * @param audit runs once, after the other programs have returned
 * @param observe runs repeatedly before that
 */
export function auditor(log: Audited, audit: Audit, observe: Audit = (_, { sleep }) => sleep(100)): Program {
  return {
    name: 'auditor',
    isSpared: true,
    async run(troupe, context) {
      while (!context.closing.aborted || log.working.size > 0) await observe(troupe, context)
      await audit(troupe, context)
      log.isAudited = true
    },
  }
}

interface ProducerPlan {
  /** The names of producers that have not finished. */
  readonly working: Set<string>
  /** The mean pause between two calls. Pauses are exponentially distributed. */
  readonly pauseMs: Millis
  /** Makes the call. `number` counts from 0 in each start of the program. */
  readonly make: (context: ProgramContext, number: number, troupe: Troupe) => Promise<unknown>
}

/** Creates a program that repeats a call, with a random pause after each, until the faults are over. */
export function producer(name: string, { working, pauseMs, make }: ProducerPlan): Program {
  return {
    name,
    async run(troupe, context) {
      const { random, closing, sleep } = context
      working.add(name)
      for (let number = 0; !closing.aborted; number++) {
        await make(context, number, troupe)
        await sleep(-pauseMs * Math.log(1 - random.next()))
      }
      working.delete(name)
    },
  }
}

/** Error codes that faults can cause. */
const FAULT_CODES = ['NO_QUORUM', 'OUTCOME_UNKNOWN', 'TIMEOUT', 'UNREACHABLE', 'OVERLOADED'] as const

export type Attempt<Value> =
  | { readonly outcome: 'ok'; readonly value: Value }
  /** The call has failed. `'failed'` means that it certainly had no effect. */
  | { readonly outcome: 'failed' | 'unknown'; readonly code: string }

/** Makes a call, and returns its outcome. Rejects with errors that neither faults can cause nor `codes` names. */
export async function attempt<Value>(call: Promise<Value>, ...codes: readonly string[]): Promise<Attempt<Value>> {
  try {
    return { outcome: 'ok', value: await call }
  } catch (error) {
    if (!isTroupeError(error) || ![...FAULT_CODES, ...codes].includes(error.code)) throw error
    return { outcome: error.outcome === 'failed' ? 'failed' : 'unknown', code: error.code }
  }
}

/** Repeats a call until it succeeds. Rejects as `attempt` does. */
export async function untilOk<Value>(
  { sleep }: ProgramContext,
  call: () => Promise<Value>,
  ...codes: readonly string[]
): Promise<Value> {
  for (;;) {
    const made = await attempt(call(), ...codes)
    if (made.outcome === 'ok') return made.value
    await sleep(200)
  }
}

/** Waits until a queue has no live messages. */
export async function untilEmpty(
  { sleep }: ProgramContext,
  stats: () => Promise<Record<'waiting' | 'delayed' | 'leased', number>>,
): Promise<void> {
  for (;;) {
    const found = await attempt(stats())
    if (found.outcome === 'ok' && found.value.waiting + found.value.delayed + found.value.leased === 0) return
    await sleep(200)
  }
}
