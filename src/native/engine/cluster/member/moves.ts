/** Lists the moves of a cluster, and pauses, limits and cancels them, as an operator asks for it. */

import { TroupeError } from '../../../../base/error.ts'
import type { GroupId, NodeId } from '../../../../base/identity.ts'
import type { MemberProgress, PlanRequest } from '../../../../contract/model/member.ts'
import type { KeyMove, MoveChange, MovePlan, ReplicaMove } from '../../../../contract/model/moves.ts'
import { NO_RANGES } from '../../../format/sharding/ranges.ts'
import { ownerOf, type ShardMap, shardsByGroup } from '../../../format/sharding/shard-map.ts'
import { type MemberList, votersAmong, zonesOf } from '../../wire/member.ts'
import type { Group } from '../group/group.ts'
import { appliedFinishedMoves, appliedMoveRules, proposeMoveRules, proposeShardMap } from '../group/meta.ts'
import type { MoveRules } from '../group/pace.ts'
import { exposureOf } from './exposure.ts'
import { withMember, withRemovals, withZones } from './list.ts'
import { type ClusterState, nextShardMap } from './plan.ts'
import type { Entry } from './roles.ts'

type Holders = ClusterState['holders']

/**
 * Returns the moves of the cluster, with those that would follow if some nodes joined, left or had other zones.
 *
 * @param roles give a new member its first state, and the members of a list their roles
 */
export function planOf(
  meta: Group,
  state: ClusterState,
  request: PlanRequest,
  { entryOf, cast }: { entryOf: (list: MemberList) => Entry; cast: (list: MemberList) => MemberList },
): MovePlan {
  const { adding = [], removing = [] } = request
  const { cancelled, ...rules } = appliedMoveRules(meta)
  const joined = adding.reduce(
    (list, node) => withMember(list, { node, directory: '', address: '', ...entryOf(list) }) ?? list,
    state.list,
  )
  const zones = new Map([...zonesOf(joined), ...Object.entries(request.zones ?? {})])
  const zoned = withZones(joined, zones) ?? joined
  const next = cast(withRemovals(zoned, removing) ?? zoned)
  const shardMap = nextShardMap({ ...state, list: next }) ?? state.shardMap
  const moves = [...keyMoves(shardMap, cancelled), ...replicaMoves(shardMap, state.holders)]
  const plan = { ...rules, moves, finished: appliedFinishedMoves(meta) }
  if (zones.size === 0) return plan
  const shards = shardsByGroup(shardMap)
  const groups = shardMap.groups.map(({ group, replicas }) => ({
    voters: votersAmong(next, replicas),
    serves: shards.get(group) ?? [],
  }))
  return { ...plan, zones: Object.fromEntries(zones), criticalZones: exposureOf(groups, zones) }
}

/** Takes the next step of an operator's change. */
export function changeMoves(meta: Group, state: ClusterState, change: MoveChange): MemberProgress {
  const present = appliedMoveRules(meta)
  const { shardMap } = state
  const { moves } = shardMap.ranges ?? NO_RANGES
  const isCancelling = change.action === 'cancel'
  const wanted: MoveRules = {
    isPaused: change.action === undefined ? present.isPaused : change.action !== 'resume',
    cancelled: Math.max(present.cancelled, ...moves.map(({ number }) => (isCancelling ? number : 0))),
    bytesPerSecond: limitOf(change.bytesPerSecond, present.bytesPerSecond),
    concurrency: limitOf(change.concurrency, present.concurrency),
  }
  if (!areSame(wanted, present)) {
    proposeMoveRules(meta, wanted)
    return { isDone: false, replicas: 0 }
  }
  const reverted = isCancelling ? withPresentReplicas(state) : undefined
  if (reverted !== undefined) proposeShardMap(meta, reverted)
  return { isDone: !isCancelling || (reverted === undefined && moves.length === 0), replicas: 0 }
}

/** Throws while the moves are paused, because a change that needs them would wait without a word. */
export function refusePaused({ isPaused }: MoveRules): void {
  if (!isPaused) return
  throw new TroupeError(
    'CONFLICT',
    'this change has to move data, but somebody has paused or cancelled the moves of the cluster: run `troupe plan --resume`, and try again',
  )
}

/** Returns whether a group may begin to copy its replicas. Moves of keys come first. */
export function mayCopyOf(rules: MoveRules, shardMap: ShardMap, holders: Holders): (group: GroupId) => boolean {
  const { isPaused, concurrency } = rules
  if (isPaused || concurrency === undefined) return () => !isPaused
  const room = Math.max(0, concurrency - (shardMap.ranges?.moves.length ?? 0))
  const later = new Set(Array.from(replicaMoves(shardMap, holders).slice(room), ({ group }) => group))
  return (group) => !later.has(group)
}

function keyMoves(shardMap: ShardMap, cancelled: number): readonly KeyMove[] {
  return (shardMap.ranges ?? NO_RANGES).moves.map(({ source, shard, from, number }) => ({
    kind: 'keys',
    shard: source,
    group: ownerOf(shardMap, source) ?? 0,
    to: shard,
    first: from,
    isCancelled: number <= cancelled,
  }))
}

function replicaMoves(shardMap: ShardMap, holders: Holders): readonly ReplicaMove[] {
  const shards = shardsByGroup(shardMap)
  return shardMap.groups.flatMap(({ group, replicas }) => {
    const present = holders(group)
    const from = present.filter((node) => !replicas.includes(node))
    const to = replicas.filter((node) => !present.includes(node))
    return from.length + to.length === 0
      ? []
      : { kind: 'replicas', shard: shards.get(group)?.[0] ?? 0, group, from, to }
  })
}

/** Returns a shard map in which each group stays on the members that have its data; undefined if that is so. */
function withPresentReplicas({ shardMap, holders, list }: ClusterState): ShardMap | undefined {
  const isMember = (name: NodeId): boolean => list.members.some(({ node }) => node === name)
  const moving = new Set(Array.from(replicaMoves(shardMap, holders), ({ group }) => group))
  const groups = shardMap.groups.map((placed) => {
    const replicas = holders(placed.group)
    const leader = replicas.includes(placed.leader) ? placed.leader : replicas[0]
    const mayStay = moving.has(placed.group) && leader !== undefined && replicas.every(isMember)
    return mayStay ? { ...(leader === placed.leader && placed), group: placed.group, replicas, leader } : placed
  })
  const isSame = groups.every((placed, at) => placed === shardMap.groups[at])
  return isSame ? undefined : { ...shardMap, epoch: shardMap.epoch + 1, groups }
}

function limitOf(wanted: number | undefined, present: number | undefined): number | undefined {
  return wanted === Number.POSITIVE_INFINITY ? undefined : (wanted ?? present)
}

function areSame(one: MoveRules, other: MoveRules): boolean {
  return (['isPaused', 'cancelled', 'bytesPerSecond', 'concurrency'] as const).every(
    (rule) => one[rule] === other[rule],
  )
}
