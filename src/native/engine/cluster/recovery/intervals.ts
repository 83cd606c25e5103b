/** Brings range shards and the shard map into agreement, after either has lost steps of a split or merge. */

import type { GroupId } from '../../../../base/identity.ts'
import { type KeyInterval, withInterval, withoutInterval } from '../../../../base/key/key-interval.ts'
import { assignCommand, retakeCommand, sealCommand } from '../../../format/command/interval.ts'
import { allRanges, intervalsOf, NO_RANGES, type Ranges } from '../../../format/sharding/ranges.ts'
import type { ShardMap } from '../../../format/sharding/shard-map.ts'
import type { IntervalView } from '../../machine/table/leader-view.ts'

/** Returns the keys that the shard map gives to a shard whose copy does not own them, because it has missed a move. */
export function lostKeysOf(ranges: Ranges, ownedBy: (shard: number) => readonly KeyInterval[]): readonly KeyInterval[] {
  let lost: readonly KeyInterval[] = []
  for (const shard of new Set(ranges.shards.map((range) => range.shard))) {
    const missing = ownedBy(shard).reduce(withoutInterval, intervalsOf(ranges.shards, shard))
    // The target of a move keeps the keys that it has taken.
    const taken = ranges.moves.filter((move) => move.source === shard).flatMap((move) => ownedBy(move.shard))
    lost = taken.reduce(withoutInterval, missing).reduce(withInterval, lost)
  }
  return lost
}

/** Whether a shard owns the keys that the shard map gives it, apart from those that it is handing over or taking. */
export function fitsRanges({ shards, moves }: Ranges, shard: number, { owned, sealed }: IntervalView): boolean {
  const moving: KeyInterval[] = [...moves.filter((move) => move.shard === shard), ...(sealed ? [sealed] : [])]
  const covers = (some: readonly KeyInterval[], others: readonly KeyInterval[]): boolean =>
    [...some, ...moving].reduce(withoutInterval, others).length === 0
  const given = intervalsOf(shards, shard)
  return covers(owned, given) && covers(given, owned)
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
