/** Decides when the other members take over the replicas of a member that stays away. */

import type { NodeId } from '../../../../base/identity.ts'
import type { Millis } from '../../../../base/time.ts'
import { type ClusterState, staying } from './plan.ts'

export interface Patience {
  /** How long a member may stay away. */
  readonly limitMs: Millis
  readonly silentMs: (node: NodeId) => Millis
  /** Whether the members run different versions, so that one that is away is probably being upgraded. */
  readonly isUpgrading: boolean
}

/**
 * Returns the member whose replicas the others should take over now: only one at a time, not during an upgrade or
 * another change, and only if each group has as many replicas afterwards.
 */
export function abandonedMember(state: ClusterState, { limitMs, silentMs, isUpgrading }: Patience): NodeId | undefined {
  const { list, shardMap, isAway, replicas } = state
  const nodes = staying(list)
  const lost = nodes.filter((node) => isAway(node) && silentMs(node) >= limitMs)
  const [longest] = lost
    .filter((node) => shardMap.groups.some((placed) => placed.replicas.includes(node)))
    .sort((one, other) => silentMs(other) - silentMs(one))
  if (longest === undefined || isUpgrading || nodes.length < list.members.length) return
  const present = nodes.filter((node) => !isAway(node))
  if (present.length < Math.min(list.copies, nodes.length)) return
  return shardMap.groups.every(({ group }) => replicas(group) !== undefined) ? longest : undefined
}
