/** Creates, splits and merges the shards of the maps that are sharded by ranges. */

import { badArgument } from '../../../../base/argument.ts'
import { TroupeError } from '../../../../base/error.ts'
import type { GroupId, NodeId } from '../../../../base/identity.ts'
import { comparePoints, indexOfPoint, type KeyPoint, pointOf } from '../../../../base/key/key-interval.ts'
import { isRanged } from '../../../../base/key/ranged-name.ts'
import { intervalOfTenant, outsideTenants, tenantOf } from '../../../../base/key/tenant.ts'
import { KEY_LIMIT_BYTES, VALUE_LIMIT_BYTES } from '../../../../base/limit.ts'
import type { Clock, Millis } from '../../../../base/time.ts'
import type { MemberProgress, PlaceChange, RangeChange } from '../../../../contract/model/member.ts'
import { digestText, type Handover, ownCommand } from '../../../format/command/interval.ts'
import {
  borderAt,
  moveOf,
  type Room,
  shardOfTenant,
  withFirstRange,
  withMerge,
  withoutMove,
  withPlace,
  withSplit,
  withTaken,
} from '../../../format/sharding/range-plan.ts'
import { allRanges, intervalsOf, NO_RANGES, type RangeShard, type Ranges } from '../../../format/sharding/ranges.ts'
import { encodeShardMap, type ShardMap } from '../../../format/sharding/shard-map.ts'
import { zonesOf } from '../../wire/member.ts'
import { hasSeat, isMuted } from '../../wire/member-state.ts'
import type { Group } from '../group/group.ts'
import type { Groups } from '../group/groups.ts'
import { appliedMoveRules, proposeFinishedMove, proposeMoveRules, proposeShardMap } from '../group/meta.ts'
import type { ShardReplica } from '../group/shard-replica.ts'
import type { MoveOutcome } from '../leader/division.ts'
import { type BalanceLimits, Balancer, type UnsplitEvent } from './balancer.ts'
import { refusePaused } from './moves.ts'
import type { MemberRequests, RangeReport } from './request.ts'

/** A move of keys from one shard to another has ended, begins again, or is given up for lack of memory. */
export interface MovedEvent {
  readonly type: 'keys-moved'
  readonly from: number
  readonly to: number
  readonly outcome: MoveOutcome | 'given-up'
}

export interface RangeChangesPorts {
  readonly self: NodeId
  readonly groups: Groups
  /** When range shards are split and merged; undefined if only an operator does that. */
  readonly balance?: BalanceLimits | undefined
  readonly clock: Clock
  readonly isAlive: (node: NodeId) => boolean
  readonly leaderOf: (group: GroupId) => NodeId | undefined
  /** Chooses the leader of the meta group, or a member that may relay a request to it. */
  readonly leaders: { towardsMeta(): NodeId | undefined }
  readonly requests: MemberRequests
  readonly observe: (event: MovedEvent | UnsplitEvent) => void
}

interface Leading {
  readonly meta: Group
  readonly shardMap: ShardMap
}

const MOST_RANGES = 4096
/** The meta group stores the shard map as one value. A quarter of its size limit stays free for membership changes. */
const MOST_BYTES = (VALUE_LIMIT_BYTES * 3) / 4
const NOBODY = { reply: (): void => undefined }

export class RangeChanges {
  readonly #ports: RangeChangesPorts
  readonly #balancer: Balancer | undefined
  /** On the leader of the meta group: the moves that have not fitted for long. They do not hold up balancing. */
  #unfit: readonly number[] = []
  /** The term and the last taken move of each shard, when `hasNextStep` last saw it. */
  readonly #seen = new WeakMap<ShardReplica, { readonly term: number; readonly taken: number }>()

  constructor(ports: RangeChangesPorts) {
    this.#ports = ports
    const { balance: limits, groups, clock, observe } = ports
    const now = (): Millis => clock.now()
    const hasOthers = (): boolean => groups.members.length > 1
    this.#balancer = limits && new Balancer({ limits, now, observe, hasOthers, report: (report) => this.#tell(report) })
  }

  /** Takes the next steps in the range shards that this node leads. Returns whether more will follow soon. */
  review({ ranges = NO_RANGES }: ShardMap): boolean {
    let isChanging = ranges.moves.length > 0
    for (const [shard, group] of new Map(allRanges(ranges).map(({ shard, group }) => [shard, group]))) {
      const led = this.#ports.groups.get(group)
      const replica = led?.isLeader === true ? led.shard(shard) : undefined
      if (replica === undefined) continue
      // The keys may be in a damaged block, which must stop only this replica.
      led?.contain(() => {
        isChanging = this.#lead(replica, ranges) || isChanging
      })
    }
    return isChanging
  }

  /**
   * Whether a shard of a move has just got this leader, or has just taken the keys. Callers wait for the next step then,
   * so it should not wait for the regular review.
   */
  hasNextStep(group: Group, { moves }: Ranges): boolean {
    const { term } = group.core
    for (const shard of moves.flatMap((move) => [move.source, move.shard])) {
      const replica = group.shard(shard)
      if (replica?.isActive !== true) continue
      const { taken } = replica.machine.view.intervals
      const seen = this.#seen.get(replica)
      if (seen?.term === term && seen.taken === taken) continue
      this.#seen.set(replica, { term, taken })
      return true
    }
    return false
  }

  /** Handles the request of an operator, or of a program that needs the first range shard. */
  handle(request: RangeChange, { meta, shardMap }: Leading): MemberProgress {
    if (request.type === 'place') {
      // The slash after the tenant is a part of its keys.
      checkBound('tenant', request.tenant, KEY_LIMIT_BYTES - 1)
      const { next, ...progress } = placeTenant(request, { shardMap, room: this.#room() }, this.#ports)
      this.#propose(meta, shardMap, next)
      return progress
    }
    if (request.type === 'ranges') {
      propose(meta, shardMap, withFirstRange(shardMap, this.#room()))
      const { shards, moves } = shardMap.ranges ?? NO_RANGES
      const borders = [...shards, ...moves].flatMap(({ from }) => (from.map === request.map ? from.key : []))
      return { isDone: shardMap.ranges !== undefined, replicas: 0, borders }
    }
    const point = checkPoint(request)
    if (shardMap.ranges === undefined) {
      if (request.type === 'split') propose(meta, shardMap, withFirstRange(shardMap, this.#room()))
      return { isDone: request.type === 'merge', replicas: 0 }
    }
    const border = borderAt(shardMap, point)
    const isMoving = shardMap.ranges.moves.some(({ from }) => comparePoints(from, outsideTenants(point)) === 0)
    const isMerge = request.type === 'merge'
    if (isMerge) refuseHomes(border === undefined ? [] : [border.left, border.right])
    const isDone =
      !isMoving && (isMerge ? border === undefined : border !== undefined && border.right.isAutomatic !== true)
    const { cancelled } = this.#ports.groups.pace.rules
    if (!isDone && !isMoving && cancelled > (request.cancelled ?? cancelled))
      throw new TroupeError(
        'CONFLICT',
        `the ${request.type}, or a move that it waited for, was cancelled: see \`troupe plan\` and \`troupe log\`, and try again`,
      )
    this.#propose(meta, shardMap, isMerge ? withMerge(shardMap, point) : withSplit(shardMap, point, this.#room()))
    return { isDone, replicas: 0, cancelled }
  }

  /** Handles the report of a shard's leader. */
  reported(report: RangeReport, { meta, shardMap }: Leading): void {
    if (report.type === 'unfit') {
      const numbers = shardMap.ranges?.moves.flatMap(({ number, isAutomatic }) => (isAutomatic === true ? [] : number))
      this.#unfit = numbers?.filter((number) => number === report.move || this.#unfit.includes(number)) ?? []
      this.#giveUp(report.move, { meta, shardMap })
      return
    }
    const next = this.#after(report, shardMap)
    if (next !== undefined && lackOfRoom(shardMap, next) === undefined) proposeShardMap(meta, next)
    if (report.type !== 'taken') return
    const move = moveOf(shardMap.ranges ?? NO_RANGES, report.move)
    if (move === undefined) return
    const certificate = { keys: report.tally?.keys, digest: report.tally && digestText(report.tally) }
    const at = this.#ports.clock.wallTime()
    proposeFinishedMove(meta, { number: move.number, at, shard: move.source, to: move.shard, ...certificate })
  }

  /**
   * Cancels a move that does not fit, if the cluster has begun it. Cancelling a move also cancels all older ones, so
   * a move behind an operator's waits.
   */
  #giveUp(number: number, { meta, shardMap }: Leading): void {
    const oldest = shardMap.ranges?.moves[0]
    const rules = appliedMoveRules(meta)
    if (oldest?.number !== number || oldest.isAutomatic !== true || number <= rules.cancelled) return
    proposeMoveRules(meta, { ...rules, cancelled: number })
    this.#balancer?.noteGivenUp(oldest.source)
    this.#ports.observe({ type: 'keys-moved', from: oldest.source, to: oldest.shard, outcome: 'given-up' })
  }

  /** Proposes a shard map that moves data. */
  #propose(meta: Group, present: ShardMap, next: ShardMap | undefined): void {
    if (next !== undefined) refusePaused(this.#ports.groups.pace.rules)
    propose(meta, present, next)
  }

  #after(report: Exclude<RangeReport, { readonly type: 'unfit' }>, shardMap: ShardMap): ShardMap | undefined {
    if (report.type === 'taken') return withTaken(shardMap, report.move)
    if (report.type === 'kept') return withoutMove(shardMap, report.move)
    const { shards, moves } = shardMap.ranges ?? NO_RANGES
    if (moves.some(({ number }) => !this.#unfit.includes(number)) || this.#ports.groups.pace.rules.isPaused)
      return undefined
    if (report.type === 'idle') return this.#balancer?.noteIdle(report, shardMap)
    const point = { map: report.map, key: report.key }
    const owner = shards[indexOfPoint(shards, point)]
    const mayDivide =
      this.#balancer?.mayMove(report.shard) === true && owner?.shard === report.shard && isStorable(point)
    return mayDivide ? withSplit(shardMap, point, this.#room(), true) : undefined
  }

  /** The nodes that can have a new shard: those that answer, unless there are too few. */
  #room(): Room {
    const { groups, isAlive } = this.#ports
    const { members, copies } = groups.memberList
    const staying = members.filter(hasSeat)
    const present = staying.filter(({ node, stoppedIn }) => stoppedIn === undefined && isAlive(node as NodeId))
    const voters = staying.filter((member) => !isMuted(member))
    // A shard that began without a majority could never change its members.
    const isShort = present.length < copies && (present.length === 0 || present.length * 2 > voters.length)
    const nodes = isShort ? staying.filter((member) => !isMuted(member) || voters.length === 0) : present
    const zones = zonesOf(groups.memberList)
    return { copies, zones, nodes: nodes.map(({ node, directory }) => ({ node: node as NodeId, directory })) }
  }

  /** Returns whether the shard is about to change. */
  #lead(replica: ShardReplica, ranges: Ranges): boolean {
    const { shard, machine } = replica
    const { intervals } = machine.view
    const { sealed, taken, version } = intervals
    // The shard map names an empty shard if it is the first one, or if `troupe repair` has given up its data.
    const missing = version === 0 && replica.isActive ? intervalsOf(ranges.shards, shard) : []
    if (missing.length > 0) {
      replica.add(NOBODY, 0, ownCommand(...missing))
      return true
    }
    if (ranges.moves.some((move) => move.shard === shard && move.number === taken))
      this.#tell({ type: 'taken', move: taken, tally: intervals.takenTally })
    const move = sealed ?? ranges.moves.find((one) => one.source === shard && intervals.owns(one))
    if (move !== undefined) this.#divide(replica, move, ranges)
    else if (replica.isActive && ranges.shards.some((one) => one.shard === shard && one.home === undefined))
      this.#balancer?.review(replica, ranges)
    return move !== undefined
  }

  /** Begins or continues a move, unless earlier ones use up the limit of concurrent moves. */
  #divide({ shard, tasks }: ShardReplica, move: Handover, { moves }: Ranges): void {
    const { pace } = this.#ports.groups
    const { number } = move
    const isCancelled = (): boolean => number <= pace.rules.cancelled
    const place = moves.findIndex((one) => one.number === number)
    const isSealed = move !== moves[place]
    if (place >= (pace.rules.concurrency ?? moves.length) && !isSealed && !isCancelled()) return
    tasks.division.begin(move, {
      pace,
      isPaused: () => pace.rules.isPaused,
      isCancelled,
      unfit: () => this.#tell({ type: 'unfit', move: number }),
      kept: () => this.#tell({ type: 'kept', move: number }),
      report: (outcome) => this.#ports.observe({ type: 'keys-moved', from: shard, to: move.shard, outcome }),
    })
  }

  #tell(report: RangeReport): void {
    const { meta, shardMap } = this.#ports.groups
    if (meta?.isLeader === true && shardMap !== undefined) {
      this.reported(report, { meta, shardMap })
      return
    }
    const node = this.#ports.leaders.towardsMeta()
    if (node !== undefined) this.#ports.requests.tell(node, report)
  }
}

/** Returns the point at which an operator wants a border or none. */
function checkPoint({ map, key }: KeyPoint): KeyPoint {
  if (!isRanged(map)) {
    const remedy = "define it with `sharding: 'range'`"
    throw new TroupeError('NOT_FOUND', `only a map that is sharded by ranges can be split and merged: ${remedy}`)
  }
  checkBound('map', map, KEY_LIMIT_BYTES)
  checkBound('key', key, KEY_LIMIT_BYTES)
  return pointOf(map, key)
}

function refuseHomes(ranges: readonly RangeShard[]): void {
  const { from, home } = ranges.find((range) => range.home !== undefined) ?? {}
  if (from === undefined) return
  const tenant = tenantOf(from.key)
  throw new TroupeError(
    'CONFLICT',
    `the tenant ${tenant} was placed on ${home}, and keeps a shard of its own: run \`troupe place ${tenant} --anywhere\` first`,
  )
}

function isStorable({ map, key }: KeyPoint): boolean {
  return [map, key].every((text) => text.isWellFormed() && new TextEncoder().encode(text).length <= KEY_LIMIT_BYTES)
}

/** Refuses a text that the shard map cannot store. No node could read such a map, not even after a restart. */
function checkBound(name: string, text: string, limit: number): void {
  if (!text.isWellFormed()) throw badArgument(name, 'well-formed Unicode', text)
  const { length } = new TextEncoder().encode(text)
  if (length > limit) throw new TroupeError('TOO_LARGE', `\`${name}\` must have at most ${limit} bytes, got ${length}`)
}

/** Proposes the next shard map. Throws `FULL` if the cluster has no room for it. */
function propose(meta: Group, present: ShardMap, next: ShardMap | undefined): void {
  if (next === undefined) return
  const lack = lackOfRoom(present, next)
  if (lack !== undefined) throw new TroupeError('FULL', `${lack}: merge other shards, or continue without another one`)
  proposeShardMap(meta, next)
}

/** Says which limit a shard map with a further interval would exceed; undefined if it has none, or there is room. */
function lackOfRoom({ ranges = NO_RANGES }: ShardMap, next: ShardMap): string | undefined {
  const added = next.ranges?.moves.find(({ number }) => number === next.epoch)
  if (added === undefined || ranges.shards.some(({ shard }) => shard === added.shard)) return undefined
  if (ranges.shards.length + ranges.moves.length >= MOST_RANGES)
    return `the ordered keys of a cluster may have at most ${MOST_RANGES} intervals, and have that many`
  if (encodeShardMap(next).length <= MOST_BYTES) return undefined
  return `the shard map, which has all placed tenants and split keys, may have at most ${MOST_BYTES} bytes`
}

interface PlacePorts {
  readonly isAlive: (node: NodeId) => boolean
  readonly leaderOf: (group: GroupId) => NodeId | undefined
}

interface PlaceStep extends MemberProgress {
  /** The shard map to propose; undefined if it stays. */
  readonly next: ShardMap | undefined
}

/** Plans the next step that brings a tenant to its new place. Throws if it cannot get there now. */
function placeTenant(
  { tenant, node, isWaiting }: PlaceChange,
  { shardMap, room }: { readonly shardMap: ShardMap; readonly room: Room },
  { isAlive, leaderOf }: PlacePorts,
): PlaceStep {
  const home = node as NodeId | undefined
  const canLead = home === undefined || (isAlive(home) && room.nodes.some(({ node: one }) => one === home))
  if (!canLead)
    throw new TroupeError(
      'CONFLICT',
      `${home} cannot lead ${tenant}, because it cannot be reached or leaves the cluster: start it, or choose another node`,
    )
  const present = shardOfTenant(shardMap, tenant) ?? splitOf(shardMap, tenant)
  const isKnown = present?.home === home
  if (isWaiting && !isKnown)
    throw new TroupeError(
      'CONFLICT',
      `another request has placed ${tenant} on ${present?.home ?? 'any node'} meanwhile: see \`troupe placements\``,
    )
  const first = home === undefined ? undefined : withFirstRange(shardMap, room)
  const next = first ?? withPlace(shardMap, { tenant, home }, room)
  const isThere = home === undefined || (present !== undefined && leaderOf(present.group) === home)
  const isServing = present === undefined || splitOf(shardMap, tenant) === undefined
  return { next, isDone: next === undefined && isKnown && isThere && isServing, replicas: isKnown ? 1 : 0 }
}

/** The new shard that is to take the keys of a tenant. */
function splitOf({ ranges = NO_RANGES }: ShardMap, tenant: string): RangeShard | undefined {
  const { from } = intervalOfTenant(tenant)
  return ranges.moves.find((move) => move.home !== undefined && comparePoints(move.from, from) === 0)
}
