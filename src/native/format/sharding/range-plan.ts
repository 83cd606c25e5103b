/** Plans the creation, the splits and the merges of range shards, and the places of tenants. */

import { required } from '../../../base/assert.ts'
import type { GroupId, NodeId, ShardId } from '../../../base/identity.ts'
import {
  comparePoints,
  FIRST_POINT,
  indexOfPoint,
  type KeyInterval,
  type KeyPoint,
} from '../../../base/key/key-interval.ts'
import { intervalOfTenant, outsideTenants } from '../../../base/key/tenant.ts'
import { type Placed, place } from './placement.ts'
import {
  allRanges,
  bare,
  type FirstNode,
  type Move,
  NO_RANGES,
  type RangeShard,
  type Ranges,
  withOwner,
} from './ranges.ts'
import type { ShardMap } from './shard-map.ts'
import type { Zones } from './zones.ts'

/** The nodes that can have a new shard, and how many of them should. */
export interface Room {
  readonly nodes: readonly FirstNode[]
  readonly copies: number
  /** Default: none. */
  readonly zones?: Zones
}

/** Returns a shard map with a first range shard; undefined if there is one. */
export function withFirstRange(map: ShardMap, room: Room): ShardMap | undefined {
  if (map.ranges !== undefined) return
  const { added, groups } = newShard(map, room, {})
  return { ...map, epoch: map.epoch + 1, groups, ranges: { ...NO_RANGES, shards: [{ ...added, from: FIRST_POINT }] } }
}

/**
 * Returns a shard map in which another shard is to take all keys from a point on to the end of the point's interval. A
 * point between two keys of a tenant counts as the beginning of the tenant, whose keys stay together. An operator's split
 * at a border that the cluster has made keeps that border for good.
 */
export function withSplit(map: ShardMap, point: KeyPoint, room: Room, isAutomatic = false): ShardMap | undefined {
  const { ranges = NO_RANGES } = map
  const { shards } = ranges
  const from = outsideTenants(point)
  const at = indexOfPoint(shards, from)
  const source = shards[at]
  if (source === undefined) return
  if (comparePoints(source.from, from) !== 0)
    return withNewShard(map, { from, until: shards[at + 1]?.from }, room, isAutomatic ? { isAutomatic } : {})
  // A shard with several intervals can give a whole one away.
  if (isAutomatic && at > 0 && shards.some((other) => other !== source && other.shard === source.shard))
    return withNewShard(map, { from, until: shards[at + 1]?.from }, room, { isAutomatic })
  if (isAutomatic || source.isAutomatic !== true || isMoving(ranges, source)) return
  return { ...map, epoch: map.epoch + 1, ranges: { ...ranges, shards: shards.with(at, bare(source)) } }
}

/**
 * Returns a shard map in which the interval that begins at a point is to join the one before it. Undefined if no interval
 * begins there, while one of the two shards takes part in another move, and if one of them has a placed tenant.
 */
export function withMerge(map: ShardMap, point: KeyPoint, isAutomatic = false): ShardMap | undefined {
  const { ranges = NO_RANGES } = map
  const { left, right, until } = borderAt(map, point) ?? {}
  if (left === undefined || right === undefined) return
  if ([left, right].some((range) => range.home !== undefined || isMoving(ranges, range))) return
  const epoch = map.epoch + 1
  const move = {
    ...bare(left),
    ...(isAutomatic ? { isAutomatic } : {}),
    from: right.from,
    until,
    source: right.shard,
    number: epoch,
  }
  return { ...map, epoch, ranges: { ...ranges, moves: [...ranges.moves, move] } }
}

/** Returns the two intervals that meet at a point, and the end of the second; undefined if none begins there. */
export function borderAt(
  { ranges = NO_RANGES }: ShardMap,
  point: KeyPoint,
): { readonly left: RangeShard; readonly right: RangeShard; readonly until: KeyPoint | undefined } | undefined {
  const { shards } = ranges
  const from = outsideTenants(point)
  const at = indexOfPoint(shards, from)
  const [left, right] = [shards[at - 1], shards[at]]
  if (left === undefined || right === undefined || comparePoints(right.from, from) !== 0) return
  return { left, right, until: shards[at + 1]?.from }
}

/** Returns a shard map in which the move with this number is complete; undefined if that is known. */
export function withTaken(map: ShardMap, number: number): ShardMap | undefined {
  const { ranges = NO_RANGES } = map
  const move = moveOf(ranges, number)
  if (move === undefined) return
  const { source, number: _, ...owner } = move
  // The cluster may remove only the borders that it has made.
  const isNewBorder = borderAt(map, move.from) === undefined
  const shards = withOwner(ranges.shards, isNewBorder ? owner : { ...bare(owner), until: owner.until })
  const isEmpty = shards.every(({ shard }) => shard !== source)
  const emptied = ranges.shards.filter(({ shard }) => isEmpty && shard === source)
  const spares = [...ranges.spares, ...emptied.map((range) => ({ ...bare(range), from: FIRST_POINT }))]
  return { ...map, epoch: map.epoch + 1, ranges: { shards, moves: ranges.moves.filter((one) => one !== move), spares } }
}

/** Returns a shard map without the move with this number, whose keys stay where they are; undefined if that is known. */
export function withoutMove(map: ShardMap, number: number): ShardMap | undefined {
  const { ranges = NO_RANGES } = map
  const move = moveOf(ranges, number)
  if (move === undefined) return
  const { shard, group, first } = move
  const isUsed = ranges.shards.some((range) => range.shard === shard)
  const spares = isUsed ? ranges.spares : [...ranges.spares, { from: FIRST_POINT, shard, group, first }]
  return {
    ...map,
    epoch: map.epoch + 1,
    ranges: { ...ranges, moves: ranges.moves.filter((one) => one !== move), spares },
  }
}

export function moveOf({ moves }: Ranges, number: number): Move | undefined {
  return moves.find((one) => one.number === number)
}

function isMoving({ moves }: Ranges, { shard }: RangeShard): boolean {
  return moves.some((move) => move.source === shard || move.shard === shard)
}

/** The place of a tenant: a node, or undefined for any. */
export interface TenantPlace {
  readonly tenant: string
  readonly home: NodeId | undefined
}

/**
 * Returns a shard map in which a tenant has a shard of its own, with the leader on the tenant's home; undefined if that
 * is so, or if another change must end first. A tenant without a home stays where it is, in whichever shard.
 */
export function withPlace(map: ShardMap, { tenant, home }: TenantPlace, room: Room): ShardMap | undefined {
  const { ranges = NO_RANGES } = map
  const own = shardOfTenant(map, tenant)
  if (own === undefined)
    return home === undefined ? undefined : withNewShard(map, intervalOfTenant(tenant), room, { home })
  if (isMoving(ranges, own)) return
  const placed = map.groups.find(({ group }) => group === own.group)
  if (own.home === home && (home === undefined || placed?.leader === home)) return
  const { home: _, ...others } = own
  const moved = home === undefined ? others : { ...others, home }
  const shards = ranges.shards.map((range) => (range === own ? moved : range))
  const groups = withPlaced(map, placeGroup(map, own.group, room, { home }))
  return { ...map, epoch: map.epoch + 1, groups, ranges: { ...ranges, shards } }
}

/** The shard that has all keys of a tenant and no others; undefined if there is none. */
export function shardOfTenant({ ranges = NO_RANGES }: ShardMap, tenant: string): RangeShard | undefined {
  const { shards } = ranges
  const { from, until } = intervalOfTenant(tenant)
  const at = indexOfPoint(shards, from)
  const own = shards[at]
  const end = shards[at + 1]?.from
  const isWhole =
    own !== undefined && comparePoints(own.from, from) === 0 && end && until && comparePoints(end, until) === 0
  return isWhole && shards.every((range) => range === own || range.shard !== own.shard) ? own : undefined
}

/** Lets a spare or new shard take an interval; undefined while the shard that has it takes part in another move. */
function withNewShard(
  map: ShardMap,
  interval: KeyInterval,
  room: Room,
  kind: Pick<RangeShard, 'home' | 'isAutomatic'>,
): ShardMap | undefined {
  const { ranges = NO_RANGES } = map
  const source = ranges.shards[indexOfPoint(ranges.shards, interval.from)]
  if (source === undefined || isMoving(ranges, source)) return
  const preference = { home: kind.home, busy: map.groups.find(({ group }) => group === source.group)?.leader }
  const [spare, ...spares] = ranges.spares
  const { added, groups } =
    spare === undefined ? newShard(map, room, preference) : revived(map, spare, room, preference)
  const epoch = map.epoch + 1
  const move = { ...added, ...kind, ...interval, source: source.shard, number: epoch }
  return { ...map, epoch, groups, ranges: { ...ranges, moves: [...ranges.moves, move], spares } }
}

/** Where a group should have its leader: on `home`, or else not on `busy`. */
interface LeaderPreference {
  readonly home?: NodeId | undefined
  readonly busy?: NodeId | undefined
}

interface Added {
  readonly added: Omit<RangeShard, 'from'>
  readonly groups: ShardMap['groups']
}

/** Plans a new shard with a new group. */
function newShard(map: ShardMap, room: Room, preference: LeaderPreference): Added {
  const known = allRanges(map.ranges)
  const shard = (Math.max(map.shards.length - 1, ...known.map((range) => range.shard)) + 1) as ShardId
  const group = (Math.max(...map.groups.map((placed) => placed.group)) + 1) as GroupId
  const placed = placeGroup(map, group, room, preference)
  const first = room.nodes.filter(({ node }) => placed.replicas.includes(node))
  return { added: { shard, group, first }, groups: [...map.groups, placed] }
}

function revived(map: ShardMap, spare: RangeShard, room: Room, preference: LeaderPreference): Added {
  return { added: spare, groups: withPlaced(map, placeGroup(map, spare.group, room, preference)) }
}

function withPlaced({ groups }: ShardMap, placed: Placed): ShardMap['groups'] {
  return groups.map((one) => (one.group === placed.group ? placed : one))
}

/** Places one group. Unless it has a home, its leader is the replica that leads the fewest groups. */
function placeGroup(
  map: ShardMap,
  group: GroupId,
  { nodes, copies, zones }: Room,
  { home, busy }: LeaderPreference,
): Placed {
  const names = nodes.map(({ node }) => node)
  const [placed] = place([group], names, { count: Math.min(copies, names.length), homeOf: () => home, zones })
  const { replicas } = required(placed, 'a place for the group')
  const load = (node: NodeId): number =>
    node === busy ? map.groups.length + 1 : map.groups.filter(({ leader }) => leader === node).length
  const least = replicas.toSorted((one, other) => load(one) - load(other))
  return { group, replicas, leader: required(replicas.find((node) => node === home) ?? least[0], 'a replica') }
}
