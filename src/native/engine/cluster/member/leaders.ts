/** Chooses other leaders for groups, as an operator asks for it. */

import { TroupeError } from '../../../../base/error.ts'
import type { GroupId, NodeId } from '../../../../base/identity.ts'
import type { LeaderChange } from '../../../../contract/model/member.ts'
import type { Placed } from '../../../format/sharding/placement.ts'
import { ownerOf, type ShardMap, shardsByGroup } from '../../../format/sharding/shard-map.ts'

interface NodeStates {
  readonly isAlive: (node: NodeId) => boolean
  readonly leaderOf: (group: GroupId) => NodeId | undefined
}

/**
 * Returns a shard map in which other nodes should lead; undefined if that is so already. Throws if no node can take
 * over. A node also hands over the groups that it leads in place of a lost node.
 */
export function withLeaders(
  shardMap: ShardMap,
  change: LeaderChange,
  { isAlive, leaderOf }: NodeStates,
): ShardMap | undefined {
  const { to } = change
  const node = 'node' in change ? change.node : undefined
  const groups = [...shardMap.groups]
  const load = new Map<NodeId, number>()
  const count = (node: NodeId, by: number): unknown => load.set(node, (load.get(node) ?? 0) + by)
  for (const { leader } of groups) count(leader, 1)
  const chosen = 'shard' in change ? groupOf(shardMap, change.shard) : undefined
  let isChanged = false
  for (const [at, placed] of groups.entries()) {
    const { group, leader: before, replicas } = placed
    const isLost = !isAlive(before)
    const leads = before === node || (isLost && leaderOf(group) === node)
    if ('shard' in change ? group !== chosen || (before === to && !isLost) : !leads) continue
    const others = replicas.filter((other) => other !== node && other !== before && isAlive(other))
    const least = others.toSorted((one, other) => (load.get(one) ?? 0) - (load.get(other) ?? 0))[0]
    const next = others.find((other) => other === to) ?? ('shard' in change ? undefined : least)
    if (next === undefined) throw noSuccessor(shardMap, placed, change)
    count(before, -1)
    count(next, 1)
    groups[at] = { ...placed, leader: next }
    isChanged = true
  }
  return isChanged ? { ...shardMap, epoch: shardMap.epoch + 1, groups } : undefined
}

function groupOf(shardMap: ShardMap, shard: number): number {
  const group = ownerOf(shardMap, shard)
  if (group !== undefined) return group
  const others = shardMap.ranges === undefined ? '' : ', and `troupe status` lists those of ranges and tenants'
  const known = `its shards are 0 to ${shardMap.shards.length - 1}${others}`
  throw new TroupeError('NOT_FOUND', `the cluster has no shard ${shard}: ${known}`)
}

function noSuccessor(shardMap: ShardMap, { group, replicas }: Placed, change: LeaderChange): TroupeError {
  const shard = 'shard' in change ? change.shard : shardsByGroup(shardMap).get(group)?.[0]
  if ('node' in change) {
    return new TroupeError(
      'CONFLICT',
      `no other node than ${change.node} can lead shard ${shard} now: start the other nodes that have replicas of this shard, or add a node`,
    )
  }
  const { to } = change
  const why = replicas.includes(to as NodeId) ? 'cannot be reached' : 'has no replica of this shard'
  const others = replicas.filter((node) => node !== to).join(', ')
  return new TroupeError('CONFLICT', `${to} cannot lead shard ${shard}, because it ${why}: choose one of ${others}`)
}
