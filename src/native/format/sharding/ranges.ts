/** Range sharding keeps keys in order: each range shard has all keys of an interval, from one or several maps. */

import type { GroupId, NodeId, ShardId } from '../../../base/identity.ts'
import {
  comparePoints,
  FIRST_POINT,
  indexOfPoint,
  intervalOf,
  isBefore,
  type KeyInterval,
  type KeyPoint,
  pointOf,
} from '../../../base/key/key-interval.ts'

/** A node with which a group began. With another data directory, a node of the same name has none of the group's data. */
export interface FirstNode {
  readonly node: NodeId
  readonly directory: string
}

/** An interval of keys and its shard. A shard can have several intervals. */
export interface RangeShard {
  /** The first point of the interval, which ends where the next one begins. */
  readonly from: KeyPoint
  readonly shard: ShardId
  readonly group: GroupId
  readonly first: readonly FirstNode[]
  /** The node on which an operator has placed the shard's only tenant; undefined for other shards. */
  readonly home?: NodeId | undefined
  /** Whether the cluster has made the border at `from` by itself, and so may remove it. */
  readonly isAutomatic?: boolean | undefined
}

/** An interval that moves to another shard: to a new or spare one in a split, to its neighbour in a merge. */
export interface Move extends RangeShard {
  /** The epoch of the shard map that has planned the move. */
  readonly number: number
  /** The end of the interval; undefined for the end of all keys. */
  readonly until: KeyPoint | undefined
  readonly source: ShardId
  /** Whether the cluster has begun the move by itself, and so may give it up. */
  readonly isAutomatic?: boolean | undefined
}

/**
 * Invariant: `shards` is empty, or its first interval begins at {@link FIRST_POINT}, and the others follow in order.
 * Neighbours have different shards.
 */
export interface Ranges {
  readonly shards: readonly RangeShard[]
  /** No shard takes part in two of them. */
  readonly moves: readonly Move[]
  /** The shards that have handed all their keys over. They wait for the next split, and their `from` means nothing. */
  readonly spares: readonly RangeShard[]
}

export const NO_RANGES: Ranges = { shards: [], moves: [], spares: [] }

/** The part of an interval that lies in one shard. */
export interface RangePart extends KeyInterval {
  readonly shard: number
}

/** Divides the keys [from, until) of a map into the parts that lie in different shards, in order. */
export function partsOf(
  shards: readonly { readonly from: KeyPoint; readonly shard: number }[],
  { map, from, until }: { readonly map: string; readonly from: string; readonly until: string },
): readonly RangePart[] {
  const whole = intervalOf(map, from, until)
  const parts: RangePart[] = []
  for (let at = indexOfPoint(shards, whole.from); at >= 0 && at < shards.length; at++) {
    const { from: start, shard } = shards[at] ?? { from: FIRST_POINT, shard: 0 }
    if (!isBefore(start, whole.until)) break
    const end = shards[at + 1]?.from
    const isLast = end === undefined || (whole.until !== undefined && comparePoints(whole.until, end) <= 0)
    const first = comparePoints(start, whole.from) > 0 ? start : whole.from
    parts.push({ shard, from: first, until: isLast ? whole.until : end })
  }
  return parts
}

/** Returns the shard that has a stored key; undefined while there are no range shards. */
export function rangeShardOf(ranges: Ranges | undefined, map: string, key: string): ShardId | undefined {
  return ranges?.shards[indexOfPoint(ranges.shards, pointOf(map, key))]?.shard
}

/** Returns the intervals that one shard owns. */
export function intervalsOf(
  shards: readonly { readonly from: KeyPoint; readonly shard: number }[],
  owner: number,
): readonly KeyInterval[] {
  return shards.flatMap(({ from, shard }, at) => (shard === owner ? { from, until: shards[at + 1]?.from } : []))
}

/** All intervals with their shards, and the shards that do not serve. */
export function allRanges({ shards, moves, spares }: Ranges = NO_RANGES): readonly RangeShard[] {
  return [...shards, ...moves, ...spares]
}

/** Returns the home of each group that has one. */
export function homesOf(ranges: Ranges | undefined): ReadonlyMap<GroupId, NodeId> {
  return new Map(allRanges(ranges).flatMap(({ group, home }) => (home === undefined ? [] : [[group, home] as const])))
}

/** Returns the shard of an interval, without what is known about the interval's border. */
export function bare({ from, shard, group, first, home }: RangeShard): RangeShard {
  return { from, shard, group, first, ...(home === undefined ? {} : { home }) }
}

/** Gives an interval to another shard. The parts before and after it stay where they are. */
export function withOwner(
  shards: readonly RangeShard[],
  { until, ...owner }: RangeShard & { readonly until: KeyPoint | undefined },
): readonly RangeShard[] {
  const before = shards.filter(({ from }) => isBefore(from, owner.from))
  const next = [...before, owner]
  if (until !== undefined) {
    const last = shards[indexOfPoint(shards, until)]
    const isKept = last !== undefined && comparePoints(last.from, until) === 0
    if (last !== undefined) next.push(isKept ? last : { ...bare(last), from: until })
    next.push(...shards.filter(({ from }) => comparePoints(from, until) > 0))
  }
  return next.filter(({ shard }, at) => shard !== next[at - 1]?.shard)
}
