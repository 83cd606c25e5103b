/** Plans the members of the cluster and the places of its replicas, on the node that leads the meta group. */

import type { GroupId, NodeId } from '../../../../base/identity.ts'
import { type Placed, place } from '../../../format/sharding/placement.ts'
import { homesOf } from '../../../format/sharding/ranges.ts'
import type { ShardMap } from '../../../format/sharding/shard-map.ts'
import { type ListedMember, type Member, type MemberList, seatsOf, standbysOf, zonesOf } from '../../wire/member.ts'
import { isLeaving } from '../../wire/member-state.ts'
import { isEmptied, refusalOfCandidate, withDeparture, withMember, withoutMember } from './list.ts'
import { sameNodes } from './replica-change.ts'

export interface ClusterState {
  readonly list: MemberList
  readonly shardMap: ShardMap
  readonly metaVoters: readonly NodeId[]
  readonly metaLearners: readonly NodeId[]
  /** Returns the nodes that have replicas of a group; undefined while the group still follows the shard map. */
  readonly replicas: (group: GroupId) => readonly NodeId[] | undefined
  /** Returns the nodes that had all data of a group when its leader last reported them. */
  readonly holders: (group: GroupId) => readonly NodeId[]
  /** Whether a member is away, so that it cannot take over any replica. */
  readonly isAway: (node: NodeId) => boolean
  /** The nodes that store Paxos registers. Default: none. */
  readonly acceptors?: readonly NodeId[]
  /** Whether a member is up, and has not handed over its eventually consistent maps. Default: none is. */
  readonly keepsData?: (node: NodeId) => boolean
}

/**
 * Returns the next list of members: without a node that has left, or with a node that wants to join. Undefined if there
 * is neither.
 */
export function nextList(state: ClusterState, candidates: readonly ListedMember[]): MemberList | undefined {
  const { list } = state
  const gone = list.members.find((member) => isLeaving(member) && countReplicas(state, member) === 0)
  if (gone !== undefined) return withoutMember(list, gone)
  // A new node must wait until the meta group has forgotten the earlier node of its name, and how much of the log that
  // node had.
  const known = new Set<string>([...state.metaVoters, ...state.metaLearners])
  for (const candidate of candidates.filter(({ node }) => !known.has(node))) {
    const next = refusalOfCandidate(list, candidate) === undefined ? withMember(list, candidate) : undefined
    if (next !== undefined) return next
  }
  return
}

/**
 * Returns the list in which a member that has returned with an empty directory is to be replaced. Undefined unless all
 * others are up and stay, and can go on without it. Otherwise an operator must look for its old directory.
 */
export function listWithoutEmptied(
  state: ClusterState,
  candidates: readonly Member[],
  isAlive: (node: NodeId) => boolean,
): MemberList | undefined {
  const { list } = state
  const [emptied, another] = candidates.filter(
    (candidate) => isEmptied(list, candidate) && seatsOf(list).includes(candidate.node as NodeId),
  )
  if (emptied === undefined || another !== undefined) return
  const others = list.members.filter(({ node }) => node !== emptied.node)
  const areWell = others.every((member) => !isLeaving(member) && isAlive(member.node as NodeId))
  return areWell && !isNeeded(state, emptied.node as NodeId) ? withDeparture(list, emptied.node, 'replaced') : undefined
}

/** Whether a member has the only copy of the registers, or a shard has no majority without it. */
function isNeeded({ list, shardMap, holders, acceptors = [] }: ClusterState, node: NodeId): boolean {
  if (acceptors.length === 1 && acceptors.includes(node)) return true
  // Of two members, the one that leads the meta group alone has the only vote in the other groups, too.
  const least = Math.min(3, list.members.length)
  return shardMap.groups.some(({ group }) => holders(group).includes(node) && holders(group).length < least)
}

/** Counts the groups that still have a replica on a node, or may have one. */
export function countReplicas(state: ClusterState, { node }: ListedMember): number {
  const { shardMap, metaVoters, replicas, acceptors = [], isAway } = state
  const name = node as NodeId
  const held = shardMap.groups.filter(
    ({ group, replicas: placed }) => placed.includes(name) || (replicas(group)?.includes(name) ?? true),
  )
  // Without a majority of its acceptors, the cluster cannot give the registers to others.
  const canMove = acceptors.filter((one) => !isAway(one)).length * 2 > acceptors.length
  const isAcceptor = canMove && acceptors.includes(name)
  return (
    held.length +
    (metaVoters.includes(name) ? 1 : 0) +
    (isAcceptor ? 1 : 0) +
    (state.keepsData?.(name) === true ? 1 : 0)
  )
}

/**
 * Returns the shard map for the present members; undefined if its replicas are in place already. The founders keep the
 * places of the first shard map until the members change. A member that is away keeps the replicas that it has, and gets
 * no new ones if there is another place for them. If only leaders differ, an operator has chosen them. Each
 * stand-by has a replica of every group.
 */
export function nextShardMap(state: ClusterState): ShardMap | undefined {
  const { list, shardMap, isAway, holders } = state
  const nodes = seatsOf(list)
  const isFirst = list.version === 0 && shardMap.epoch === 1
  if (isFirst || nodes.length === 0) return
  const present = new Map(shardMap.groups.map((placed) => [placed.group, placed]))
  const isFit = (node: NodeId, group: GroupId): boolean =>
    !isAway(node) || (present.get(group)?.replicas.includes(node) === true && holders(group).includes(node))
  const homes = homesOf(shardMap.ranges)
  const homeOf = (group: GroupId): NodeId | undefined => homes.get(group)
  const count = Math.min(list.copies, nodes.length)
  const placed = place([...present.keys()], nodes, { count, isFit, homeOf, zones: zonesOf(list) })
  const replicasOf = ({ group }: Placed): readonly NodeId[] => present.get(group)?.replicas ?? []
  const keepsVoters =
    placed.every((one) => sameNodes(one.replicas, replicasOf(one).slice(0, count))) &&
    shardMap.groups.every(({ replicas, leader }) => replicas.indexOf(leader) < count)
  const groups = (keepsVoters ? shardMap.groups : placed).map((one) => ({
    ...one,
    replicas: [...one.replicas.slice(0, count), ...standbysOf(list)],
  }))
  if (keepsVoters && groups.every((one) => sameNodes(one.replicas, replicasOf(one)))) return
  return { ...shardMap, epoch: shardMap.epoch + 1, groups }
}

/** The members that do not leave. */
export function staying({ members }: MemberList): readonly NodeId[] {
  return members.filter((member) => !isLeaving(member)).map(({ node }) => node as NodeId)
}
