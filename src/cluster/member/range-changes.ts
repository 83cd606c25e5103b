/** Creates and splits the shards of the maps that are sharded by ranges. */

import { badArgument } from '../../base/argument.ts'
import { TroupeError } from '../../base/error.ts'
import type { GroupId, NodeId } from '../../base/identity.ts'
import { pointOf } from '../../base/key-interval.ts'
import { KEY_LIMIT_BYTES, VALUE_LIMIT_BYTES } from '../../base/limit.ts'
import { isRanged } from '../../base/ranged-name.ts'
import { ownCommand } from '../../command/interval.ts'
import type { MemberProgress, PlaceChange, RangeChange } from '../../command/member.ts'
import { type Room, withFirstRange, withSplit, withTaken } from '../../sharding/range-plan.ts'
import { allRanges, NO_RANGES } from '../../sharding/ranges.ts'
import { encodeShardMap, type ShardMap } from '../../sharding/shard-map.ts'
import type { Group } from '../group/group.ts'
import type { Groups } from '../group/groups.ts'
import { proposeShardMap } from '../group/meta.ts'
import type { ShardReplica } from '../group/shard-replica.ts'
import type { MemberRequest } from './request.ts'
import { placeTenant } from './tenant-changes.ts'

export interface RangeChangesPorts {
  readonly self: NodeId
  readonly groups: Groups
  readonly isAlive: (node: NodeId) => boolean
  readonly leaderOf: (group: GroupId) => NodeId | undefined
  /** Sends a request to the leader of the meta group. */
  tell(leader: NodeId, request: MemberRequest): void
}

const MOST_RANGES = 4096
/** The meta group stores the shard map as one value. A quarter of its size limit stays free for membership changes. */
const MOST_BYTES = (VALUE_LIMIT_BYTES * 3) / 4
const NOBODY = { reply: (): void => undefined }

export class RangeChanges {
  readonly #ports: RangeChangesPorts

  constructor(ports: RangeChangesPorts) {
    this.#ports = ports
  }

  /** Takes the next steps in the range shards that this node leads. Returns whether more will follow soon. */
  review(shardMap: ShardMap): boolean {
    const { ranges = NO_RANGES } = shardMap
    let isChanging = ranges.splits.length > 0
    for (const { group, shard } of allRanges(shardMap.ranges)) {
      const led = this.#ports.groups.get(group)
      const replica = led?.isLeader === true ? led.shard(shard) : undefined
      if (replica !== undefined) isChanging = this.#lead(replica, shardMap) || isChanging
    }
    return isChanging
  }

  /** Handles the request of an operator, or of a program that needs the first range shard. */
  handle(
    request: RangeChange,
    { meta, shardMap }: { readonly meta: Group; readonly shardMap: ShardMap },
  ): MemberProgress {
    if (request.type === 'place') {
      // The slash after the tenant is a part of its keys.
      checkBound('tenant', request.tenant, KEY_LIMIT_BYTES - 1)
      const { next, ...progress } = placeTenant(request, { shardMap, room: this.#room() }, this.#ports)
      propose(meta, shardMap, next)
      return progress
    }
    const next = this.#next(request, shardMap)
    propose(meta, shardMap, next)
    const isDone = next === undefined && (shardMap.ranges?.splits.length ?? 0) === 0
    return { isDone, replicas: 0 }
  }

  /** Notes that a new shard has taken its interval. */
  taken(shard: number, { meta, shardMap }: { readonly meta: Group; readonly shardMap: ShardMap }): void {
    const next = withTaken(shardMap, shard)
    if (next !== undefined) proposeShardMap(meta, next)
  }

  #next(request: Exclude<RangeChange, PlaceChange>, shardMap: ShardMap): ShardMap | undefined {
    const room = this.#room()
    if (request.type === 'ranges') return withFirstRange(shardMap, room)
    const { map, key } = request
    if (!isRanged(map) || shardMap.ranges === undefined) {
      const remedy = "define it with `sharding: 'range'`, and write to it first"
      throw new TroupeError('NOT_FOUND', `only a map that is sharded by ranges can be split: ${remedy}`)
    }
    checkBound('map', map, KEY_LIMIT_BYTES)
    checkBound('key', key, KEY_LIMIT_BYTES)
    return withSplit(shardMap, pointOf(map, key), room)
  }

  /** The nodes that can have a new shard: those that answer, unless there are too few. */
  #room(): Room {
    const { groups, isAlive } = this.#ports
    const { members, copies } = groups.memberList
    const staying = members.filter(({ departure }) => departure === undefined)
    const present = staying.filter(({ node }) => isAlive(node as NodeId))
    const nodes = present.length >= Math.min(copies, staying.length) ? present : staying
    return { copies, nodes: nodes.map(({ node, directory }) => ({ node: node as NodeId, directory })) }
  }

  /** Returns whether the shard is about to change. */
  #lead(replica: ShardReplica, { ranges = NO_RANGES }: ShardMap): boolean {
    const { shard, machine, duties } = replica
    const { owned, sealed, attempt } = machine.view.intervals
    const at = ranges.shards.findIndex((range) => range.shard === shard)
    const range = ranges.shards[at]
    if (range === undefined) {
      if (owned.length > 0) this.#tell({ type: 'taken', shard })
      return true
    }
    if (owned.length === 0 && attempt === 0 && replica.isActive) {
      replica.add(NOBODY, 0, ownCommand({ from: range.from, until: ranges.shards[at + 1]?.from }))
      return true
    }
    const split = ranges.splits.find(({ source }) => source === shard)
    if (sealed !== undefined) duties.division.begin(sealed.shard, sealed)
    else if (split !== undefined && machine.view.intervals.owns(split)) duties.division.begin(split.shard, split)
    return sealed !== undefined || split !== undefined
  }

  #tell(request: Extract<MemberRequest, { type: 'taken' }>): void {
    const { groups, self } = this.#ports
    const { meta, shardMap } = groups
    if (meta?.isLeader === true && shardMap !== undefined) this.taken(request.shard, { meta, shardMap })
    else if (meta?.leader !== undefined && meta.leader !== self) this.#ports.tell(meta.leader, request)
  }
}

/** Refuses a text that the shard map cannot store. No node could read such a map, not even after a restart. */
function checkBound(name: string, text: string, limit: number): void {
  if (!text.isWellFormed()) throw badArgument(name, 'well-formed Unicode', text)
  const { length } = new TextEncoder().encode(text)
  if (length > limit) throw new TroupeError('TOO_LARGE', `\`${name}\` must have at most ${limit} bytes, got ${length}`)
}

/** Proposes the next shard map, unless it adds a shard that the cluster has no room for. */
function propose(meta: Group, present: ShardMap, next: ShardMap | undefined): void {
  if (next === undefined) return
  if (next.groups.length > present.groups.length) checkRoom(present, next)
  proposeShardMap(meta, next)
}

function checkRoom(present: ShardMap, next: ShardMap): void {
  if (allRanges(present.ranges).length >= MOST_RANGES)
    throw new TroupeError(
      'FULL',
      `the ordered keys of a cluster may have at most ${MOST_RANGES} intervals, and have that many: continue without another shard`,
    )
  if (encodeShardMap(next).length > MOST_BYTES)
    throw new TroupeError(
      'FULL',
      `the shard map, which has all placed tenants and split keys, may have at most ${MOST_BYTES} bytes: continue without another shard`,
    )
}
