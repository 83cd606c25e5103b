/**
 * The state that all parts of a node share, and the interface by which they hear of events. A part calls the parts that
 * were created before it. To reach later ones, it passes an event to all of `NodeContext.parts`.
 */

import { malformed } from '../../../../../base/binary/bytes.ts'
import type { NodeId } from '../../../../../base/identity.ts'
import type { Millis, Timer, WallMillis } from '../../../../../base/time.ts'
import { Host } from '../../../host/host.ts'
import type { ZonedMember } from '../../../wire/member.ts'
import type { Group } from '../../group/group.ts'
import type { RaftHost } from '../../group/groups.ts'
import type { NodePorts } from './ports.ts'
import type { NodeSettings } from './settings.ts'

/** A part of a node. It implements only the events that concern it. */
export interface NodePart {
  /** The types of the frames that `received` takes. */
  readonly frames?: readonly number[]
  received?(from: NodeId, frame: Uint8Array): void
  /** A connection has opened. Nobody knows yet whether the other node is a member. */
  connected?(node: NodeId): void
  /** A node that has no cluster asks to join this one. */
  candidate?(node: ZonedMember): void
  /**
   * This node begins to exchange messages with a member.
   */
  trusted?(node: NodeId): void
  /** A peer has told its wall clock, for which this node asked at `asked` of its monotonic clock. */
  toldTime?(node: NodeId, asked: Millis, wallTime: WallMillis): void
  /** A peer has sent nothing for a moment. */
  silent?(node: NodeId): void
  /** Data no longer passes in both directions, although the connection is open. */
  contactLost?(node: NodeId): void
  disconnected?(node: NodeId): void
  /** Follows `disconnected` if the node was trusted. */
  lost?(node: NodeId): void
  /** A peer has noticed that this node's data directory is an older copy. */
  outdated?(): void
  /** The members, the shard map or a leader have changed in this turn of the event loop. */
  topologyChanged?(): void
  /**
   * Does the part's regular work, about once a second. Returns whether it needs another review soon.
   *
   * @param reviewed the replicas to which something has happened since the last review
   */
  review?(reviewed: readonly Group[]): boolean
  stop?(): void
}

/** The ports of a node, with the services that the node itself gives to its parts. */
export interface PartPorts extends NodePorts {
  readonly self: NodeId
  /** Runs a task unless the node has stopped, and stops the node if the task throws. */
  readonly guard: (task: () => void) => void
  /** Asks for a flush at the end of this turn of the event loop. */
  readonly schedule: () => void
  /** Runs a task when a connection that had no room may have some again. */
  readonly later: (task: () => void) => void
  /** Calls `task` once everything that the log has by now is on disk. */
  readonly whenCommitted: (task: () => void) => void
  readonly isDiskFull: () => boolean
}

/** The pause between reviews while the cluster forms, or while a leadership or data is about to move. */
export const UNSETTLED_MS: Millis = 100
/** The pause before replies are offered again to a channel that had no room. */
const ROOM_MS: Millis = 5

export class NodeContext {
  readonly settings: NodeSettings
  readonly ports: PartPorts
  readonly host: RaftHost
  /** The parts, in the order in which they hear of an event. */
  readonly parts: NodePart[] = []
  /** Whether the next flush tells the parts that the topology has changed. */
  isTopologyStale = false
  isDiskFull = false
  isStopped = false
  /** The part that takes each type of frame. */
  readonly #receivers = new Map<number, NodePart>()
  readonly #review: () => void
  #reviewTimer: Timer | undefined
  #isReviewUrgent = false

  /** @param loop sends the output of a turn of the event loop, and reviews the parts */
  constructor(ports: NodePorts, settings: NodeSettings, loop: { flush: () => void; review: () => void }) {
    const fatal = (error: unknown): void => {
      if (this.isStopped) return
      this.stop()
      ports.fatal(error)
    }
    this.settings = settings
    this.host = new Host({ ...ports, flush: loop.flush, fatal })
    this.#review = loop.review
    this.ports = {
      ...ports,
      self: settings.node,
      fatal,
      guard: (task) => this.#guard(task),
      schedule: () => this.host.schedule(),
      later: (task) => void ports.scheduler.at(ports.clock.now() + ROOM_MS, () => this.#guard(task)),
      whenCommitted: (task) => this.host.whenCommitted(task),
      isDiskFull: () => this.isDiskFull,
    }
  }

  add(parts: readonly NodePart[]): void {
    this.parts.push(...parts)
    for (const part of parts) for (const type of part.frames ?? []) this.#receivers.set(type, part)
  }

  /** Passes a frame to its part. Ignores a type that only a later version knows. */
  dispatch(from: NodeId, frame: Uint8Array): void {
    if (frame[0] === undefined) throw malformed('a frame must begin with its type')
    this.#receivers.get(frame[0])?.received?.(from, frame)
  }

  /** Tells the parts at the end of this turn of the event loop that the topology has changed. */
  changeTopology(): void {
    this.isTopologyStale = true
    this.host.schedule()
  }

  /** Plans the next review. This replaces the one that was planned before, unless that had no pause. */
  reviewAfter(pause: Millis): void {
    if (this.#isReviewUrgent) return
    const { clock, scheduler } = this.ports
    this.#reviewTimer?.cancel()
    this.#isReviewUrgent = pause === 0
    this.#reviewTimer = scheduler.at(clock.now() + pause, () => {
      this.#isReviewUrgent = false
      this.#guard(this.#review)
    })
  }

  /** Stops the parts, the last one first. */
  stop(): void {
    if (this.isStopped) return
    this.isStopped = true
    this.host.stop()
    this.#reviewTimer?.cancel()
    for (const part of this.parts.toReversed()) part.stop?.()
  }

  /** Errors that a peer's frames may cause are caught before they get here. */
  #guard(task: () => void): void {
    if (this.isStopped) return
    try {
      task()
    } catch (error) {
      this.ports.fatal(error)
    }
  }
}
