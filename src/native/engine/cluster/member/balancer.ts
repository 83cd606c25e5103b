/**
 * Splits range shards that are busy or large, and merges them again when they are idle. The leader of each shard watches
 * it, and reports to the leader of the meta group, which allows one such move at a time.
 */

import type { ShardId } from '../../../../base/identity.ts'
import { pointOf } from '../../../../base/key/key-interval.ts'
import type { Millis } from '../../../../base/time.ts'
import { type Advice, adviceOnLoad, adviceOnSize, type Obstacle } from '../../../format/sharding/balance.ts'
import { withMerge } from '../../../format/sharding/range-plan.ts'
import { NO_RANGES, type Ranges } from '../../../format/sharding/ranges.ts'
import type { ShardMap } from '../../../format/sharding/shard-map.ts'
import type { ShardReplica } from '../group/shard-replica.ts'
import { type Calls, Traffic } from '../group/traffic.ts'
import type { RangeReport } from './request.ts'

export interface BalanceLimits {
  /** How long calls are counted at a time. A shard is split after two busy periods. */
  readonly periodMs: Millis
  /**
   * The calls a second from which the first shard is split. Each split raises the limit by as much, because many shards
   * with few calls each make small batches.
   */
  readonly busyRate: number
  /** The calls a second below which a shard is idle, and how long it must be so before a merge. */
  readonly idleRate: number
  readonly idleMs: Millis
  /** The size from which a shard is split. Two shards are merged only if they have half of it together. */
  readonly largeBytes: number
}

export const BALANCE_LIMITS: BalanceLimits = {
  periodMs: 10_000,
  busyRate: 250,
  idleRate: 10,
  idleMs: 300_000,
  largeBytes: 256 * 2 ** 20,
}

/**
 * How long after a warning the next one may follow. A shard is also left alone for so long if it is large and has no fit
 * point, or if its keys did not fit into the memory of another leader.
 */
const COOLDOWN_MS: Millis = 600_000

/** A range shard is busy or large, but a split would not help. */
export interface UnsplitEvent {
  readonly type: 'unsplit'
  readonly shard: number
  readonly obstacle: Obstacle
}

export interface BalancerPorts {
  readonly limits: BalanceLimits
  now(): Millis
  /** Whether another node could lead a part of a busy shard. */
  hasOthers(): boolean
  report(report: RangeReport): void
  observe(event: UnsplitEvent): void
}

/** The balancer keeps this state for each shard that its node leads. */
interface Watched {
  periodFrom: Millis
  /** The calls of the last period, if it was busy. */
  busy: Calls | undefined
  /** The version of the shard's intervals when the period began. */
  version: number
  idleSince: Millis
  measuredAt: Millis
  warnedAt: Millis
}

export class Balancer {
  readonly #ports: BalancerPorts
  readonly #watched = new WeakMap<Traffic, Watched>()
  /** On the leader of the meta group: the last report of each idle shard. */
  readonly #idle = new Map<number, { readonly size: number; readonly at: Millis }>()
  /** On the leader of the meta group: when it last gave up a move out of each shard. */
  readonly #givenUpAt = new Map<number, Millis>()

  constructor(ports: BalancerPorts) {
    this.#ports = ports
  }

  /** Looks at a shard that this node leads, at the end of each period. */
  review(replica: ShardReplica, ranges: Ranges): void {
    const { limits } = this.#ports
    const now = this.#ports.now()
    const { version } = replica.machine.view.intervals
    replica.traffic ??= new Traffic()
    const watched = this.#watched.get(replica.traffic) ?? beginWatching(now, version)
    this.#watched.set(replica.traffic, watched)
    if (now - watched.periodFrom < limits.periodMs) return
    const calls = replica.traffic.take()
    const rate = (1000 * calls.count) / (now - watched.periodFrom)
    const isSteady =
      version === watched.version &&
      !ranges.moves.some((move) => [move.source, move.shard].includes(replica.shard as ShardId))
    const borders = ranges.shards.filter(({ isAutomatic }) => isAutomatic === true).length
    const isBusy = isSteady && rate >= limits.busyRate * (1 + borders) && this.#ports.hasOthers()
    const before = watched.busy
    if (version !== watched.version) watched.measuredAt = Number.NEGATIVE_INFINITY
    Object.assign(watched, { periodFrom: now, version, busy: isBusy ? calls : undefined })
    if (rate >= limits.idleRate) watched.idleSince = now
    if (!isSteady) return
    const { owned, bytes } = replica.machine.view.intervals
    if (isBusy && before !== undefined) this.#follow(adviceOnLoad(owned, before.points, calls.points), replica, watched)
    if (bytes >= limits.largeBytes) this.#reviewSize(replica, watched)
    else if (borders > 0 && now - watched.idleSince >= limits.idleMs && bytes < limits.largeBytes / 2)
      this.#ports.report({ type: 'idle', shard: replica.shard, size: bytes })
  }

  /** Notes that a move out of a shard was given up for lack of memory. */
  noteGivenUp(shard: number): void {
    this.#givenUpAt.set(shard, this.#ports.now())
  }

  /** Whether the cluster may begin a move out of a shard. */
  mayMove(shard: number): boolean {
    return this.#ports.now() - (this.#givenUpAt.get(shard) ?? Number.NEGATIVE_INFINITY) >= COOLDOWN_MS
  }

  /** Notes that a shard is idle. Returns a shard map that merges two idle shards; undefined if there are none. */
  noteIdle({ shard, size }: RangeReport & { readonly type: 'idle' }, shardMap: ShardMap): ShardMap | undefined {
    const { periodMs, largeBytes } = this.#ports.limits
    const now = this.#ports.now()
    this.#idle.set(shard, { size, at: now })
    const sizeOf = (one: number | undefined): number => {
      const report = one === undefined ? undefined : this.#idle.get(one)
      return report !== undefined && now - report.at <= 2 * periodMs ? report.size : Number.POSITIVE_INFINITY
    }
    const { shards } = shardMap.ranges ?? NO_RANGES
    for (const [at, right] of shards.entries()) {
      const left = shards[at - 1]?.shard
      if (right.isAutomatic !== true || sizeOf(left) + sizeOf(right.shard) >= largeBytes / 2) continue
      const next = this.mayMove(right.shard) ? withMerge(shardMap, right.from, true) : undefined
      if (next === undefined) continue
      // The sizes of both shards change.
      this.#idle.delete(left ?? right.shard)
      this.#idle.delete(right.shard)
      return next
    }
    return undefined
  }

  #reviewSize(replica: ShardReplica, watched: Watched): void {
    const { intervals } = replica.machine.view
    const now = this.#ports.now()
    // Finding the middle visits all keys.
    const middle = now - watched.measuredAt < COOLDOWN_MS ? undefined : intervals.middle()
    if (middle === undefined) return
    const point = pointOf(middle.map, middle.key)
    const advice = adviceOnSize(intervals.owned, point, (part) => intervals.tally(part).bytes / intervals.bytes)
    // A request for a split may get lost, or find another move under way.
    watched.measuredAt = typeof advice === 'object' ? now - COOLDOWN_MS + 6 * this.#ports.limits.periodMs : now
    this.#follow(advice, replica, watched)
  }

  #follow(advice: Advice, { shard }: ShardReplica, watched: Watched): void {
    const now = this.#ports.now()
    if (typeof advice === 'object') this.#ports.report({ type: 'divide', shard, ...advice })
    if (typeof advice !== 'string' || now - watched.warnedAt < COOLDOWN_MS) return
    watched.warnedAt = now
    this.#ports.observe({ type: 'unsplit', shard, obstacle: advice })
  }
}

function beginWatching(now: Millis, version: number): Watched {
  const never = Number.NEGATIVE_INFINITY
  return { periodFrom: now, busy: undefined, version, idleSince: now, measuredAt: never, warnedAt: never }
}
