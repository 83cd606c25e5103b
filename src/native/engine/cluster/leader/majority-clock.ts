/** Tells what the wall clocks of a majority of the members say, so that no single clock decides anything. */

import type { NodeId } from '../../../../base/identity.ts'
import type { Clock, Millis, WallMillis } from '../../../../base/time.ts'
import { Sleep } from './sleep.ts'

/** Clocks that differ by at most this time agree. */
export const TOLERANCE_MS: Millis = 1000
/** A smaller change of the own wall clock against the monotonic one is rounding. */
const ROUNDING_MS: Millis = 5

/** The least and the most by which a wall clock can be ahead of this node's monotonic clock. */
interface Offset {
  readonly least: Millis
  readonly most: Millis
}

/** By how much the clocks of a majority are ahead of the own one. */
interface Bounds {
  readonly earliest: Millis
  readonly latest: Millis
  /** The least lead of each clock from `earliest` to `latest`, ascending; empty without a majority. */
  readonly between: readonly Millis[]
}

const UNKNOWN: Bounds = { earliest: Number.NEGATIVE_INFINITY, latest: Number.POSITIVE_INFINITY, between: [] }

export interface MajorityPorts {
  readonly clock: Clock
  members(): readonly NodeId[]
  /** Called when the time of the majority has jumped, or has become known. */
  jumped(): void
}

/**
 * While a majority of the clocks is right, the true time lies between `earliest` and `latest`: a majority has reached the
 * first, and a majority has not passed the second. With all members in reach, both are the median. With two of three,
 * they are the two clocks.
 */
export class MajorityClock implements Clock {
  readonly #ports: MajorityPorts
  readonly #peers = new Map<NodeId, Offset>()
  readonly #sleep: Sleep
  /** The offset of the own wall clock for which the fields below were computed; NaN if they are outdated. */
  #own: Millis = Number.NaN
  /** When the own wall clock was last read, and what it said. */
  #readAt: Millis = Number.NaN
  #wallTime: WallMillis = Number.NaN
  #bounds = UNKNOWN
  /** The bounds that were last reported as a jump. */
  #reported: Offset = { least: Number.NEGATIVE_INFINITY, most: Number.POSITIVE_INFINITY }

  constructor(ports: MajorityPorts) {
    this.#ports = ports
    this.#sleep = new Sleep(ports.clock)
  }

  now(): Millis {
    return this.#ports.clock.now()
  }

  /** The own wall clock, unless a majority contradicts it. */
  wallTime(): WallMillis {
    const own = this.#read(this.now())
    const error = Math.min(Math.max(0, this.#bounds.earliest), this.#bounds.latest)
    return Math.abs(error) > TOLERANCE_MS ? own + error : own
  }

  /** The time that a majority of the clocks has reached at `now`; -Infinity without a majority. */
  earliest(now: Millis): WallMillis {
    return this.#ownAt(now) + this.#bounds.earliest
  }

  /** The time that a majority of the clocks has not passed at `now`; Infinity without a majority. */
  latest(now: Millis): WallMillis {
    return this.#ownAt(now) + this.#bounds.latest
  }

  /**
   * Like `earliest`, but skips the clocks that are before `passed` if a later one is nearer to it. Otherwise `passed` itself
   * may be a little ahead, and the later clock wrong.
   *
   * @param voters those of a shard, with this node. A shard can elect a leader while most members are down. A majority of
   * its voters counts then, unless it has only one.
   */
  earliestAfter(passed: WallMillis, now: Millis, voters: readonly NodeId[] = []): WallMillis {
    const own = this.#read(now)
    const bounds = this.#bounds === UNKNOWN && voters.length > 1 ? this.#boundsOf(voters) : this.#bounds
    const earliest = own + bounds.earliest
    const later = own + (bounds.between.find((ahead) => own + ahead >= passed - TOLERANCE_MS) ?? bounds.earliest)
    return later - passed <= passed - earliest ? later : earliest
  }

  /** How long this computer has slept since the node began, while its monotonic clock stood still. */
  sleptMs(now: Millis): Millis {
    this.#read(now)
    return this.#sleep.totalMs
  }

  knows(node: NodeId): boolean {
    return this.#peers.has(node)
  }

  /** Notes the wall clock with which a peer has just answered the question that this node sent at `asked`. */
  told(node: NodeId, asked: Millis, wallTime: WallMillis): void {
    const now = this.now()
    const [told, known] = [{ least: wallTime - now, most: wallTime - asked }, this.#peers.get(node)]
    // A slow answer says little. It replaces a better one only if it contradicts that.
    if (known !== undefined && now - asked > TOLERANCE_MS && told.least <= known.most && known.least <= told.most)
      return
    this.#peers.set(node, told)
    this.review()
  }

  /** Forgets a peer whose connection has closed: it may return with another clock. */
  forget(node: NodeId): void {
    this.#peers.delete(node)
    this.#own = Number.NaN
  }

  /** Follows changes of the members and of the own clock. Call this regularly. */
  review(): void {
    const now = this.now()
    this.#own = Number.NaN
    const bounds = { least: this.earliest(now) - now, most: this.latest(now) - now }
    const { least, most } = this.#reported
    if (!(Math.abs(bounds.least - least) > TOLERANCE_MS / 2 || Math.abs(bounds.most - most) > TOLERANCE_MS / 2)) return
    this.#reported = bounds
    this.#ports.jumped()
  }

  /** Like `#read`. Each log entry asks several times for the same moment. */
  #ownAt(now: Millis): WallMillis {
    return now === this.#readAt && !Number.isNaN(this.#own) ? this.#wallTime : this.#read(now)
  }

  /** Returns the own wall clock. */
  #read(now: Millis): WallMillis {
    const wallTime = this.#ports.clock.wallTime()
    this.#readAt = now
    this.#wallTime = wallTime
    if (!(Math.abs(wallTime - now - this.#own) <= ROUNDING_MS)) this.#compare(wallTime - now)
    return wallTime
  }

  #compare(own: Millis): void {
    this.#sleep.note(own)
    this.#own = own
    this.#bounds = this.#boundsOf(this.#ports.members())
  }

  #boundsOf(members: readonly NodeId[]): Bounds {
    const own = this.#own
    const peers = members.flatMap((node) => this.#peers.get(node) ?? [])
    // A peer agrees exactly with this node if the way of its answer explains the difference.
    const others = peers.filter(({ least, most }) => own < least || own > most)
    const agreeing = Array.from({ length: 1 + peers.length - others.length }, () => 0)
    const sorted = (end: keyof Offset): Millis[] =>
      [...agreeing, ...others.map((offset) => offset[end] - own)].sort((one, other) => one - other)
    const majority = Math.floor(members.length / 2) + 1
    const spare = 1 + peers.length - majority
    if (spare < 0) return UNKNOWN
    const between = sorted('least').slice(spare, majority)
    return { between, earliest: between[0] ?? UNKNOWN.earliest, latest: sorted('most')[majority - 1] ?? UNKNOWN.latest }
  }
}
