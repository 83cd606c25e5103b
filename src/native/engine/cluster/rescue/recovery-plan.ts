/** Says what `troupe recover` would keep and lose, from the data that a directory really has. */

import { dateAt } from '../../../../base/calendar/date.ts'
import { type GroupId, META_GROUP, type NodeId } from '../../../../base/identity.ts'
import { FIRST_POINT, type KeyInterval } from '../../../../base/key/key-interval.ts'
import { withoutMove, withTaken } from '../../../format/sharding/range-plan.ts'
import { allRanges } from '../../../format/sharding/ranges.ts'
import { type ShardMap, shardsByGroup } from '../../../format/sharding/shard-map.ts'
import { LoggedStore } from '../../host/local-store.ts'
import type { LogPosition } from '../../protocol/core.ts'
import { Registers } from '../../protocol/paxos/acceptor.ts'
import type { Audit } from '../recovery/audit.ts'
import { lostKeysOf } from '../recovery/intervals.ts'
import { type IdleDirectory, readData, readOwner } from './repair-directory.ts'
import { auditOf, copiesOf, lastPositionOf, lastWriteOf, registersIn } from './stored-data.ts'

export interface Recovery extends Pick<Audit, 'transactions' | 'unchecked'> {
  readonly node: NodeId
  /** The other members of the old cluster. */
  readonly others: readonly string[]
  /** The shards of which this node has a copy. It may lack the last writes. */
  readonly kept: readonly number[]
  /** The shards of which this node has no whole copy. They begin empty, except for those in `partial`. */
  readonly lost: readonly number[]
  /** The lost shards of which this node has some early writes. */
  readonly partial: readonly number[]
  /** The keys of range-sharded maps that may be lost, however old they are. */
  readonly lostKeys: readonly KeyInterval[]
  /** The last log entry of each shard. Of two copies, the one with the higher term is newer, then that with the higher index. */
  readonly positions: readonly (LogPosition & { readonly shard: number | 'meta' })[]
  /** The time of the newest write in the logs, as an ISO time; the beginning of 1970 if they have none. */
  readonly lastWrite: string
  /** The number of Paxos registers that this node has. */
  readonly registers: number
}

/** Reads everything in a data directory, and changes nothing. */
export async function planRecovery(directory: IdleDirectory): Promise<Recovery> {
  const { manifest, identity } = readOwner(directory.disk)
  const { node } = identity
  const { shardMap, members } = manifest
  const data = await readData(directory)
  const damaged = data.loss?.groups?.map(({ id }) => id)
  const { whole, partial } = copiesOf(directory.disk, data, damaged)
  const shards = [...(shardMap === undefined ? [] : shardsByGroup(shardMap))]
    .flatMap(([group, owned]) => owned.map((shard) => ({ shard: shard as number, group })))
    .sort((one, other) => one.shard - other.shard)
  const where = (isChosen: (group: GroupId) => boolean): readonly number[] =>
    shards.filter(({ group }) => isChosen(group)).map(({ shard }) => shard)
  const all = [{ shard: 'meta' as const, group: META_GROUP }, ...shards]
  const time = Math.max(...all.map(({ group }) => lastWriteOf(data, group)))
  const { cuts, transactions, unchecked } = await auditOf(data, shardMap)
  const everything = { from: '', until: '', limit: Number.POSITIVE_INFINITY }
  return {
    node,
    others: members.members.map((member) => member.node).filter((other) => other !== node),
    kept: where((group) => whole.has(group)),
    lost: where((group) => !whole.has(group)),
    partial: where((group) => partial.has(group)),
    lostKeys: shardMap === undefined ? [] : lostRangesOf(withoutLostMoves(shardMap, whole), whole, cuts),
    transactions,
    unchecked,
    positions: all.map(({ shard, group }) => ({ shard, ...lastPositionOf(data, group) })),
    lastWrite: dateAt(time / 1000).toISOString(),
    registers: new Registers(new LoggedStore(registersIn(data))).list(everything).length,
  }
}

function lostRangesOf({ ranges }: ShardMap, whole: ReadonlySet<GroupId>, cuts: Audit['cuts']): readonly KeyInterval[] {
  // A node that was still copying the meta group may not know that the cluster has such maps.
  if (ranges === undefined) return whole.has(META_GROUP) ? [] : [{ from: FIRST_POINT, until: undefined }]
  const kept = cuts.filter((cut) =>
    allRanges(ranges).some(({ shard, group }) => shard === cut.shard && whole.has(group)),
  )
  return lostKeysOf(ranges, (shard) => kept.find((cut) => cut.shard === shard)?.owned ?? [])
}

/**
 * Ends the moves of which the node lacks a shard. Such a move cannot go on, and the node's shard map may not say how far
 * it had come. Its keys belong to the shard whose group is among `groups`.
 */
export function withoutLostMoves(map: ShardMap, groups: ReadonlySet<GroupId>): ShardMap {
  const kept = new Set(allRanges(map.ranges).flatMap(({ shard, group }) => (groups.has(group) ? shard : [])))
  let settled = map
  for (const { number, source, shard } of map.ranges?.moves ?? []) {
    if (!kept.has(shard)) settled = withoutMove(settled, number) ?? settled
    else if (!kept.has(source)) settled = withTaken(settled, number) ?? settled
  }
  return settled
}
