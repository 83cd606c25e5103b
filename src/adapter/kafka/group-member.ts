/**
 * Takes part in a consumer group: joins it, tells the coordinator that this member is alive, and learns the member's
 * partitions.
 */

import { performance } from 'node:perf_hooks'
import { clearTimeout, setTimeout } from 'node:timers'
import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { aborted } from '../../call/aborts.ts'
import type { DenialRetry } from '../../call/denial.ts'
import { orAborted, pauseUnlessAborted } from '../../call/pause.ts'
import { REAL_TIME } from '../shared/time.ts'
import type { KafkaCluster } from './cluster.ts'
import type { Place } from './protocol/call.ts'
import {
  type Assignment,
  commitOffsets,
  committedOffsets,
  type GroupOffset,
  heartbeat,
  type Joined,
  joinGroup,
  leaveGroup,
  type Membership,
  syncGroup,
} from './protocol/group-calls.ts'
import { isRefusal } from './protocol/refusal.ts'

export interface MemberOptions {
  /** The group's id in Kafka. */
  readonly group: string
  /** All partitions that the group reads. */
  readonly places: readonly Place[]
  /** After how long without a sign of life the group gives the member's partitions to others. */
  readonly sessionMs: Millis
  /** Lets the member wait for the end of short denials. */
  readonly denials?: DenialRetry | undefined
}

export interface MemberEvents {
  /**
   * Called with the partitions that this member has from now on. It has kept those that it had before, unless `lost`
   * was called.
   */
  readonly assigned: (places: readonly Place[]) => void
  /** Called when other members may have all partitions of this one. */
  readonly lost: () => void
}

/** The refusals that mean that the group changed while the request was on its way. */
export const OUTDATED = ['ILLEGAL_GENERATION', 'UNKNOWN_MEMBER_ID', 'REBALANCE_IN_PROGRESS'] as const
/** How long the group waits for members that do not join it again. */
const REBALANCE_MS: Millis = 15_000
const LEAVE_MS: Millis = 2000
/** The pause after a denial. */
const DENIED_MS: Millis = 500

export class KafkaGroupMember {
  readonly #cluster: KafkaCluster
  readonly #options: MemberOptions
  readonly #events: MemberEvents
  readonly #purpose: string
  #places: readonly Place[]
  /** The partitions that this member has assigned to all members; undefined if another one does that. */
  #shared: readonly Place[] | undefined
  readonly #ending = new AbortController()
  /** Aborts when the membership changes, and is then replaced. */
  #change = new AbortController()
  #member = ''
  #membership: Membership | undefined
  /** Whether Kafka knows the group, because it has offsets. */
  #isKnown = false
  #session: NodeJS.Timeout | undefined

  /** @param purpose a name for the connections that no other member uses */
  constructor(cluster: KafkaCluster, purpose: string, options: MemberOptions, events: MemberEvents) {
    this.#cluster = cluster
    this.#purpose = purpose
    this.#options = options
    this.#places = options.places
    this.#events = events
  }

  /** Takes part in the group until `leave` is called. Rejects with `CLOSED` if the group was deleted. */
  async run(): Promise<void> {
    const { signal } = this.#ending
    while (!signal.aborted) {
      try {
        await this.#join()
        await this.#stay()
      } catch (error) {
        if (signal.aborted) return
        if (this.#options.denials?.shouldRetry(error) === true) {
          await pauseUnlessAborted(REAL_TIME, DENIED_MS, signal)
          continue
        }
        if (!isRefusal(error, ...OUTDATED)) throw error
        if (isRefusal(error, 'REBALANCE_IN_PROGRESS')) continue
        this.#lose()
        if (isRefusal(error, 'UNKNOWN_MEMBER_ID')) {
          this.#member = ''
          await this.#checkGroup()
        }
      }
    }
  }

  /** Shares these partitions among all members from now on. */
  share(places: readonly Place[]): void {
    this.#places = places
  }

  /** Leaves the group. Resolves when the group knows that the member has left, or could not be told in time. */
  async leave(): Promise<void> {
    this.#ending.abort(new TroupeError('CLOSED', 'the subscription has ended: subscribe again'))
    clearTimeout(this.#session)
    const { group } = this.#options
    const member = this.#member
    if (member !== '') {
      const leaving = this.#cluster.run({ timeout: LEAVE_MS }, `leave group '${group}'`, (signal) =>
        this.#cluster.ask({ group }, leaveGroup({ group, member }), signal),
      )
      await leaving.catch(() => {})
    }
    this.#cluster.disconnect(this.#purpose)
  }

  /**
   * Commits offsets as a member, again if the group changes meanwhile.
   *
   * @param offsets is called before each attempt. It throws if the partitions do not belong to this member any more.
   */
  async commit(offsets: () => readonly GroupOffset[], signal: AbortSignal): Promise<void> {
    for (;;) {
      const places = offsets()
      const membership = this.#membership
      const change = this.#change.signal
      try {
        if (places.length === 0) return
        if (membership !== undefined) {
          await this.#cluster.ask({ group: membership.group }, commitOffsets(membership, places), signal)
          this.#isKnown = true
          return
        }
      } catch (error) {
        if (!isRefusal(error, ...OUTDATED)) throw error
      }
      await orAborted(aborted(change), signal)
    }
  }

  async #join(): Promise<void> {
    const { signal } = this.#ending
    const { group, sessionMs } = this.#options
    const places = this.#places
    const topics = [...new Set(places.map(({ topic }) => topic))]
    const before = this.#membership
    let joined: Joined | undefined
    while (joined === undefined) {
      const request = joinGroup({ group, member: this.#member, sessionMs, rebalanceMs: REBALANCE_MS, topics })
      const answer = await this.#cluster.ask({ group }, request, signal, this.#purpose)
      this.#member = answer.member
      if ('generation' in answer) joined = answer
    }
    const assignment = assignRoundRobin(joined.members, places)
    const own = await this.#cluster.ask({ group }, syncGroup(joined, assignment, REBALANCE_MS), signal, this.#purpose)
    // Give up the old partitions: in a generation that this member has missed, others may have had them.
    if (before !== undefined && joined.generation !== before.generation + 1) this.#events.lost()
    this.#shared = joined.members.length > 0 ? places : undefined
    this.#membership = joined
    this.#events.assigned(own)
    this.#changed()
  }

  /** Tells the coordinator that this member is alive, until the group changes. */
  async #stay(): Promise<void> {
    const { signal } = this.#ending
    const { group, sessionMs } = this.#options
    const membership = this.#membership
    for (let from = performance.now(); membership !== undefined;) {
      clearTimeout(this.#session)
      this.#session = setTimeout(() => this.#lose(), Math.max(0, from + sessionMs - performance.now()))
      await pauseUnlessAborted(REAL_TIME, sessionMs / 3, signal)
      from = performance.now()
      await this.#cluster.ask({ group }, heartbeat(membership), signal, this.#purpose)
      this.#isKnown = true
      // Stop here if the session has ended while no broker answered.
      if (this.#membership !== membership) return
      // Join again to assign new partitions: this makes all members join.
      if (this.#shared !== undefined && this.#shared !== this.#places) return
    }
  }

  #lose(): void {
    clearTimeout(this.#session)
    if (this.#membership === undefined) return
    this.#membership = undefined
    this.#events.lost()
    this.#changed()
  }

  #changed(): void {
    this.#change.abort()
    this.#change = new AbortController()
  }

  /** Checks whether the group was deleted: then it has lost its members and all of its offsets. */
  async #checkGroup(): Promise<void> {
    const { group } = this.#options
    if (!this.#isKnown) return
    this.#isKnown = false
    const offsets = await this.#cluster.ask({ group }, committedOffsets(group, this.#places), this.#ending.signal)
    if (offsets.every(({ offset }) => offset < 0n)) throw new GroupDeleted(group)
  }
}

/** The error when a group was deleted while it had members. */
export class GroupDeleted extends Error {}

/**
 * Gives the partitions of each topic to the members in turn, so that neighbouring partitions have different readers.
 */
function assignRoundRobin(members: Joined['members'], places: readonly Place[]): Assignment {
  const assigned = new Map<string, Place[]>(members.map(({ member }) => [member, []]))
  for (const topic of new Set(places.map((place) => place.topic))) {
    const readers = members.filter(({ topics }) => topics.includes(topic)).map(({ member }) => member)
    readers.sort()
    const own = places.filter((place) => place.topic === topic)
    for (const [at, place] of own.entries()) assigned.get(readers[at % readers.length] ?? '')?.push(place)
  }
  return assigned
}
