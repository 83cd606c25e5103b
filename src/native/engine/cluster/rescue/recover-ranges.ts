/**
 * Settles the range shards of a cluster that is recovered from one node. A move cannot go on if one of its two shards is
 * lost, and the node's shard map may not say how far the move had come.
 */

import type { GroupId } from '../../../../base/identity.ts'
import { assignCommand, retakeCommand, sealCommand } from '../../../format/command/interval.ts'
import { withoutMove, withTaken } from '../../../format/sharding/range-plan.ts'
import { allRanges, intervalsOf, NO_RANGES } from '../../../format/sharding/ranges.ts'
import type { ShardMap } from '../../../format/sharding/shard-map.ts'

/** Ends the moves of which the node lacks a shard. Their keys belong to the shard whose group is among `groups`. */
export function withoutLostMoves(map: ShardMap, groups: ReadonlySet<GroupId>): ShardMap {
  const kept = new Set(allRanges(map.ranges).flatMap(({ shard, group }) => (groups.has(group) ? shard : [])))
  let settled = map
  for (const { number, source, shard } of map.ranges?.moves ?? []) {
    if (!kept.has(shard)) settled = withoutMove(settled, number) ?? settled
    else if (!kept.has(source)) settled = withTaken(settled, number) ?? settled
  }
  return settled
}

/**
 * Returns the commands that give a range shard the intervals of the shard map. The two replicas of a move may have come
 * to different steps. So the source seals the interval, and serves it again once it learns that the target has not taken it.
 */
export function assignments(map: ShardMap | undefined, group: GroupId): readonly Uint8Array[] {
  const { shards, moves } = map?.ranges ?? NO_RANGES
  const shard = allRanges(map?.ranges).find((range) => range.group === group)?.shard
  if (shard === undefined) return []
  const intervals = intervalsOf(shards, shard)
  const arriving = moves.find((move) => move.shard === shard)
  if (arriving !== undefined) return [retakeCommand(arriving, intervals)]
  return [assignCommand(intervals), ...moves.filter((move) => move.source === shard).map(sealCommand)]
}
