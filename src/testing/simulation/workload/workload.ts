/** Defines a workload: programs that use a simulated cluster, and a check of what they saw. */

import type { Troupe } from '../../../api/runtime/troupe.ts'
import type { SeededRandom } from '../../../base/random.ts'
import type { Millis } from '../../../base/time.ts'
import type { Election } from '../check/ledger.ts'
import type { SimulatedCluster } from '../cluster/cluster.ts'
import type { Program } from '../cluster/program.ts'
import type { Coverage } from '../world/coverage.ts'
import type { FaultKind, Scenario } from '../world/scenario.ts'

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

/** Whether faults set the wall clocks of nodes, by up to an hour. */
export function hasSteppedClocks({ faults }: Scenario): boolean {
  return faults.includes('clock') || faults.includes('clocks')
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
  readonly elections: readonly Election[]
}
