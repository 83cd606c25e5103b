/**
 * Chooses the next change of a group's members. Only a replica that has caught up gets a vote, so a new machine that
 * dies never stops the healthy ones.
 */

import type { NodeId } from '../../../../base/identity.ts'
import { concentration, type Zones } from '../../../format/sharding/zones.ts'
import type { Configuration } from '../../protocol/raft/message.ts'

export interface WantedMembers {
  readonly voters: readonly NodeId[]
  /** The nodes that follow the group's log without a vote. */
  readonly learners: readonly NodeId[]
}

export interface Peers {
  /** Whether a learner has nearly the whole log. */
  readonly hasCaughtUp: (node: NodeId) => boolean
  /** Whether a node answers: the votes of lost nodes are replaced first. */
  readonly isAlive: (node: NodeId) => boolean
  /** The nodes that must not begin to copy this group yet. Default: none. */
  readonly waiting?: readonly NodeId[]
  /** The nodes that lose their votes without waiting for successors. Default: none. */
  readonly muted?: readonly NodeId[]
  /** The nodes that have announced their stop. Their votes move at once, as far as successors are ready. Default: none. */
  readonly stopping?: readonly NodeId[]
  /** The leader's own vote moves after theirs, so that they wait for two commits and no election. */
  readonly leader?: NodeId
  /** Default: none. */
  readonly zones?: Zones
}

/** Returns the next change that brings a group closer to the wanted members; undefined if there is none now. */
export function nextChange(
  present: Configuration,
  wanted: WantedMembers,
  { hasCaughtUp, isAlive, waiting = [], muted = [], stopping = [], leader, zones = new Map<string, string>() }: Peers,
): WantedMembers | undefined {
  if (present.outgoing.length > 0) return
  const voters = present.incoming
  const missing = wanted.voters.filter((node) => !voters.includes(node))
  const leaving = voters.filter((node) => !wanted.voters.includes(node))
  const votes = {
    leaving: [...leaving.filter((node) => !isAlive(node)), ...leaving.filter(isAlive)],
    missing: missing.length,
    ready: missing.filter(hasCaughtUp),
  }
  const others = voters.filter((node) => !muted.includes(node))
  const isShrinking = others.length < voters.length && 2 * others.filter(isAlive).length > others.length
  const stoppers = leaving.filter((node) => stopping.includes(node))
  const urgent = stoppers.filter((node) => node !== leader || stoppers.length === 1).slice(0, votes.ready.length)
  const swapped = [...voters.filter((node) => !urgent.includes(node)), ...votes.ready.slice(0, urgent.length)]
  const candidates =
    urgent.length > 0 ? swapped : isShrinking ? others : nextVoters(voters, wanted.voters, votes, zones)
  // Give the new members their votes only if a majority of them answers: otherwise the group would stop.
  const next = 2 * candidates.filter(isAlive).length > candidates.length ? candidates : voters
  const learners = [...missing, ...wanted.learners].filter((node) => !next.includes(node) && !waiting.includes(node))
  if (sameNodes(next, voters) && sameNodes(learners, present.learners)) return
  return { voters: next, learners }
}

/** Whether a group has the wanted voters, or as many as it can have: see `stepsFrom`. */
export function isSettled(present: Configuration, wanted: WantedMembers): boolean {
  if (present.outgoing.length > 0) return false
  const missing = wanted.voters.filter((node) => !present.incoming.includes(node))
  const hasLeft = present.incoming.every((node) => wanted.voters.includes(node))
  return hasLeft && (missing.length === 0 || (missing.length === 1 && present.incoming.length % 2 === 1))
}

interface Votes {
  /** The voters that leave, those of lost nodes first. */
  readonly leaving: readonly NodeId[]
  /** How many nodes are still to get a vote. */
  readonly missing: number
  /** The nodes that are still to get a vote and have caught up. */
  readonly ready: readonly NodeId[]
}

/**
 * Lists the voters after each possible step, the preferred one first. A step replaces one vote, removes one that needs no
 * successor, or adds votes so that their number is odd: with an even number, a group survives no more failures, and needs
 * one more node that answers.
 */
function stepsFrom(voters: readonly NodeId[], { leaving, missing, ready }: Votes): readonly (readonly NodeId[])[] {
  const staying = leaving.map((left) => voters.filter((node) => node !== left))
  if (leaving.length > 0)
    return missing === 0 ? staying : staying.flatMap((others) => ready.map((node) => [...others, node]))
  if (voters.length % 2 === 0) return ready.map((node) => [...voters, node])
  return ready.flatMap((first, at) => ready.slice(at + 1).map((second) => [...voters, first, second]))
}

/**
 * Returns the voters after the first step that puts no larger part of them into one zone than the group has now or is to
 * have. If each small step would, the group waits for all new replicas, and then changes its votes at once.
 */
function nextVoters(
  voters: readonly NodeId[],
  wanted: readonly NodeId[],
  votes: Votes,
  zones: Zones,
): readonly NodeId[] {
  const steps = stepsFrom(voters, votes)
  const most = Math.max(concentration(voters, zones), concentration(wanted, zones))
  const step = steps.find((next) => concentration(next, zones) <= most)
  return step ?? (steps.length > 0 && votes.ready.length === votes.missing ? wanted : voters)
}

export function sameNodes(some: readonly NodeId[], others: readonly NodeId[]): boolean {
  return some.length === others.length && some.every((node) => others.includes(node))
}
