/** Checks that replication does not stall: after the faults, each replica on a healthy node catches up. */

import type { NodeId } from '../../base/identity.ts'
import type { Millis } from '../../base/time.ts'
import { Violation } from '../check/ledger.ts'
import type { SimulatedCluster } from '../cluster/cluster.ts'

/** How long the replicas get in any case, and then between two looks. */
const SETTLING_MS: Millis = 5000
const LOOKS = 12

/** Runs the cluster until the replicas on the healed nodes have what was committed at the look before. */
export async function catchUp(cluster: SimulatedCluster, healed: readonly NodeId[]): Promise<void> {
  let behind: readonly string[] = []
  for (let look = 0; look < LOOKS; look++) {
    const goals = commitsOf(cluster, healed)
    await cluster.run(cluster.queue.now() + SETTLING_MS)
    behind = healed.flatMap((node) => laggingOf(cluster, node, goals))
    if (behind.length === 0) return
  }
  cluster.failure ??= new Violation(`replicas do not catch up after the faults: ${behind.join(', ')}`)
}

/** The highest commit index of each group on the healed nodes. */
function commitsOf(cluster: SimulatedCluster, healed: readonly NodeId[]): ReadonlyMap<number, number> {
  const commits = new Map<number, number>()
  for (const { group, commitIndex } of healed.flatMap((node) => cluster.status(node)?.groups ?? []))
    commits.set(group, Math.max(commitIndex, commits.get(group) ?? 0))
  return commits
}

function laggingOf(cluster: SimulatedCluster, node: NodeId, goals: ReadonlyMap<number, number>): readonly string[] {
  const { groups = [], members = [] } = cluster.status(node) ?? {}
  if (members.some((member) => member.node === node && member.state === 'starting')) return [`${node} is starting`]
  return groups
    .filter(({ replicas, failure }) => replicas.includes(node) && failure === undefined)
    .filter(({ group, appliedIndex }) => appliedIndex < (goals.get(group) ?? 0))
    .map(({ group, appliedIndex }) => `${node} has executed ${appliedIndex} of ${goals.get(group)} in group ${group}`)
}
