/** Checks that replication does not stall: after the faults, each replica on a healed node catches up, and changes of members end. */

import type { NodeId } from '../../../src/base/identity.ts'
import type { Millis } from '../../../src/base/time.ts'
import { Violation } from '../../../src/testing/simulation/check/ledger.ts'
import type { SimulatedCluster } from '../../../src/testing/simulation/cluster/cluster.ts'

/** How long the replicas get in any case, and then between two looks. */
const SETTLING_MS: Millis = 5000
const LOOKS = 12
/** How long a node may take to find a damaged block that no call reads. */
const SCRUBBING_MS: Millis = 120_000

/** The index that the replicas of each group must reach. */
type Goals = ReadonlyMap<number, number>

/** Runs the cluster until the replicas on the healed nodes have what was committed at the look before. */
export async function catchUp(cluster: SimulatedCluster, healed: readonly NodeId[]): Promise<void> {
  const scrubbedAt = cluster.queue.now() + SCRUBBING_MS
  while (cluster.failure === undefined && cluster.queue.now() < scrubbedAt && cluster.hasHiddenDamage)
    await cluster.run(cluster.queue.now() + SETTLING_MS)
  let behind: readonly string[] = []
  for (let look = 0; look < LOOKS; look++) {
    const goals = goalsOf(cluster, healed)
    await cluster.run(cluster.queue.now() + SETTLING_MS)
    behind = [...healed.flatMap((node) => laggingOf(cluster, node, goals)), ...cluster.roster.unfinished]
    if (behind.length === 0) return
  }
  cluster.failure ??= new Violation(`replicas do not catch up after the faults: ${behind.join(', ')}`)
}

/**
 * Returns the highest commit index of each group on the healed nodes. Leaves out the groups that a node without healing
 * leads, because it may not reach all their replicas.
 */
function goalsOf(cluster: SimulatedCluster, healed: readonly NodeId[]): Goals {
  const groups = healed.flatMap((node) => cluster.status(node)?.groups ?? [])
  const goals = new Map<number, number>()
  for (const { group, commitIndex } of groups) goals.set(group, Math.max(commitIndex, goals.get(group) ?? 0))
  for (const { group, leader } of groups) {
    if (leader !== undefined && !healed.includes(leader as NodeId)) goals.delete(group)
  }
  return goals
}

function laggingOf(cluster: SimulatedCluster, node: NodeId, goals: Goals): readonly string[] {
  const { groups = [], members = [] } = cluster.status(node) ?? {}
  const isStarting = members.some((member) => member.node === node && member.state === 'starting')
  if (isStarting && groups.every(({ group }) => goals.has(group))) return [`${node} is starting`]
  return groups
    .filter(({ replicas, failure }) => replicas.includes(node) && failure === undefined)
    .filter(({ group, appliedIndex }) => appliedIndex < (goals.get(group) ?? 0))
    .map(({ group, appliedIndex }) => `${node} has executed ${appliedIndex} of ${goals.get(group)} in group ${group}`)
}
