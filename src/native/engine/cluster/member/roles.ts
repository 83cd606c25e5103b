/**
 * Chooses the members that keep data and vote, and dismisses those that are gone (decision 96). A role is only a goal:
 * each group reaches it by steps of its own, so no choice made here loses data.
 */

import type { NodeId } from '../../../../base/identity.ts'
import type { Millis } from '../../../../base/time.ts'
import { homesOf } from '../../../format/sharding/ranges.ts'
import { spread } from '../../../format/sharding/zones.ts'
import { type ListedMember, type MemberList, zonesOf } from '../../wire/member.ts'
import { hasSeat, isLeaving, isSpare, stateAfter, type Transition } from '../../wire/member-state.ts'
import { withDismissal, withMembers } from './list.ts'
import { type ClusterState, countReplicas } from './plan.ts'
import type { StopNeed } from './request.ts'

export interface RoleSettings {
  /** Whether only as many members keep data as the data has copies. Default: all members do. */
  readonly choosesRoles?: boolean | undefined
  /** How long a member may stay away before the others take over its replicas. Default: see `takeOverDelayOf`. */
  readonly takeOverAfterMs?: Millis | undefined
}

/** The members, as the leader of the meta group sees them. */
export interface MemberHealth extends RoleSettings {
  /** Whether a member answers, and has room on its disk. */
  readonly isAble: (node: NodeId) => boolean
  /** Whether the members beside the voters can be stand-bys, which needs automatic roles. Default: false. */
  readonly hasStandbys?: boolean
  /** Whether a member has loaded a whole copy of the data. Default: none has. */
  readonly hasCopy?: (node: NodeId) => boolean
  /** Whether a node with this member's name and another data directory asks to join. */
  readonly isEmptied: (node: NodeId) => boolean
  /** Whether a member that does not answer still reaches others, through which it serves its calls. */
  readonly isRelayed: (node: NodeId) => boolean
  readonly silentMs: (node: NodeId) => Millis
  /** How long a member has lacked writes for which its disk has no room. Default: 0. */
  readonly crowdedMs?: (node: NodeId) => Millis
  /** Whether the members run different versions, so that one that is away is probably being upgraded. */
  readonly isUpgrading: boolean
  /** The duty that a member must hand over before it stops. Default: none. */
  readonly need?: StopNeed | undefined
}

/** How long a spare waits for a member that may only restart. */
export const TAKE_OVER_MS: Millis = 30_000
/** How long the cluster waits before it shrinks for a member that has stopped in order. */
const SHRINK_MS: Millis = 300_000

/** Whether a member can take data and votes now. */
export function isFit(member: ListedMember, isAble: MemberHealth['isAble']): boolean {
  return member.stoppedIn === undefined && !isLeaving(member) && isAble(member.node as NodeId)
}

export type Entry = Pick<ListedMember, 'state' | 'joinedIn'>

/** Returns the state with which a node joins. As the newest member, it begins to copy the data at once. */
export function entryOf({ version }: MemberList, { choosesRoles, hasStandbys }: Partial<MemberHealth>): Entry {
  return hasStandbys ? { state: 'standby', joinedIn: version + 1 } : { state: choosesRoles ? 'spare' : 'voter' }
}

/** Returns the list with the roles that the members should have now; undefined if they have them. */
export function withRoles(state: ClusterState, health: MemberHealth): MemberList | undefined {
  const { isAble, need, hasStandbys } = health
  const members = state.list.members.filter((member) => !isLeaving(member) && !isLost(member, health))
  const { voters, wished } = chooseVoters(members, state, health)
  if (!voters.some(({ node }) => isAble(node as NodeId))) return
  const others = hasStandbys ? members.filter((member) => !voters.includes(member)) : []
  const standbys = [
    ...chooseStandbys(others, voters, { ...health, count: state.list.copies }),
    ...others.filter((member) => wished.includes(member)),
  ]
  const takesVotes = need === 'votes' && voters.some((member) => isFit(member, isAble))
  const roleOf = (member: ListedMember): Transition =>
    voters.includes(member) ? 'promote' : standbys.includes(member) ? 'standBy' : 'release'
  return withMembers(state.list, (member) => {
    if (isFit(member, isAble)) return { state: stateAfter(member, 'unmute', roleOf(member)) }
    return { state: takesVotes ? stateAfter(member, roleOf(member), 'mute') : stateAfter(member, roleOf(member)) }
  })
}

/**
 * Prefers the members that have the data, so that it moves only for a reason. A member that the zones wish as a voter gets
 * its copy as a stand-by first.
 */
function chooseVoters(
  members: readonly ListedMember[],
  state: ClusterState,
  health: MemberHealth,
): Record<'voters' | 'wished', readonly ListedMember[]> {
  const { list, isAway } = state
  const { isAble, choosesRoles, silentMs, need } = health
  const fit = members.filter((member) => isFit(member, isAble))
  const missing = members
    .filter((member) => hasSeat(member) && !fit.includes(member))
    .sort((one, other) => silentMs(one.node as NodeId) - silentMs(other.node as NodeId))
  const successors = inLine(
    fit.filter((member) => !hasSeat(member) && (choosesRoles || !isAway(member.node as NodeId))),
  )
  // A stand-by with a copy takes a vote at once, because no data moves.
  const ready = successors.filter((member) => keepsCopy(member, health))
  const late = need === undefined ? overdue(missing, state, health) : missing
  const replaced = missing.filter((member, at) => late.includes(member) || at >= missing.length - ready.length)
  // Only a voter can lead, so the home of a tenant gets its vote back.
  const homes: readonly string[] = [...homesOf(state.shardMap.ranges).values()]
  const isHome = (member: ListedMember): boolean => homes.includes(member.node) && keepsCopy(member, health)
  const holding = [
    ...fit.filter(isHome),
    ...fit.filter(hasSeat),
    ...missing.filter((one) => !replaced.includes(one)),
    ...ready,
  ]
  const byZones = (some: readonly ListedMember[]): readonly string[] =>
    spread([...new Set(some.map(({ node }) => node))], zonesOf(list))
  const wanted = byZones([...holding, ...successors])
  const first = (order: readonly string[]): readonly ListedMember[] => {
    // Without enough others, a missing member keeps its place. It may return with its data.
    const chosen = [...new Set([...order, ...replaced.map(({ node }) => node)])]
    chosen.splice(choosesRoles ? list.copies : Math.max(list.copies, wanted.length))
    return members.filter(({ node }) => chosen.includes(node))
  }
  return { voters: first(health.hasStandbys ? [...byZones(holding), ...wanted] : wanted), wished: first(wanted) }
}

/**
 * Deploys stop the oldest members, so the newest keep copies. An older one keeps its copy until these have theirs, and a
 * missing one until it is overdue. Each missing voter has a substitute that is up.
 */
function chooseStandbys(
  others: readonly ListedMember[],
  voters: readonly ListedMember[],
  health: MemberHealth & { readonly count: number },
): ListedMember[] {
  const { count, isAble } = health
  const mayStay = (member: ListedMember): boolean => !isSpare(member) && !isLate(member, health)
  const isFull = (member: ListedMember): boolean =>
    (health.crowdedMs?.(member.node as NodeId) ?? 0) >= takeOverDelayOf(member, health)
  const line = inLine(others.filter((member) => isFit(member, isAble) || mayStay(member)))
  const fit = line.filter((member) => isFit(member, isAble))
  const lacking = voters.filter((member) => !isFit(member, isAble)).length
  // The newest member is not ready while only older ones have copies.
  const newest = Math.max(...[...voters, ...fit].map(({ joinedIn = 0 }) => joinedIn))
  return [
    ...[...line.filter((member) => !isFull(member)), ...line.filter(isFull)].slice(0, count),
    ...fit.filter((member, at) => at < lacking || member.joinedIn === newest),
    ...line.filter((member) => keepsCopy(member, health) && !isFull(member)).slice(0, count),
  ]
}

/** Orders members by their claim to a copy: the newest come first, and the spares last. */
export function inLine(members: readonly ListedMember[]): readonly ListedMember[] {
  return members.toSorted(
    (one, other) => Number(isSpare(one)) - Number(isSpare(other)) || (other.joinedIn ?? 0) - (one.joinedIn ?? 0),
  )
}

function keepsCopy(member: ListedMember, { hasStandbys, hasCopy }: MemberHealth): boolean {
  return hasStandbys === true && !isSpare(member) && hasCopy?.(member.node as NodeId) === true
}

/** Whether a member loses its place even if no other can take it. */
function isLost({ node, stoppedIn }: ListedMember, health: MemberHealth): boolean {
  const { choosesRoles = false, takeOverAfterMs = 0, isEmptied, silentMs } = health
  const hasShrunk = stoppedIn !== undefined && silentMs(node as NodeId) >= Math.max(SHRINK_MS, takeOverAfterMs)
  return choosesRoles && (hasShrunk || isEmptied(node as NodeId))
}

/**
 * Returns the members that have been away for too long. Where all members keep data, their share burdens the others. So
 * these take over only one at a time, and not during an upgrade or another change.
 *
 * @param missing the member with the longest absence comes last
 */
function overdue(missing: readonly ListedMember[], state: ClusterState, health: MemberHealth): ListedMember[] {
  const { list, shardMap, isAway, replicas } = state
  // If several disks are full, the data is probably too large for a spare as well.
  const isCrowded = (member: ListedMember): boolean =>
    health.choosesRoles === true &&
    missing.length === 1 &&
    (health.crowdedMs?.(member.node as NodeId) ?? 0) >= takeOverDelayOf(member, health)
  const late = missing.filter((member) => isLate(member, health) || isCrowded(member))
  if (health.choosesRoles || late.length === 0) return late
  const present = list.members.filter(({ node }) => !isAway(node as NodeId))
  const isChanging =
    list.members.some((one) => isLeaving(one) || (isSpare(one) && hasShards(state, one))) ||
    shardMap.groups.some(({ group }) => replicas(group) === undefined)
  return health.isUpgrading || isChanging || present.length < list.copies ? [] : late.slice(-1)
}

function hasShards({ shardMap }: ClusterState, { node }: ListedMember): boolean {
  return shardMap.groups.some(({ replicas }) => replicas.includes(node as NodeId))
}

function isLate(member: ListedMember, health: MemberHealth): boolean {
  return health.silentMs(member.node as NodeId) >= takeOverDelayOf(member, health)
}

function takeOverDelayOf({ stoppedIn }: ListedMember, { choosesRoles, takeOverAfterMs }: RoleSettings): Millis {
  return takeOverAfterMs ?? (choosesRoles ? TAKE_OVER_MS : stoppedIn === undefined ? Infinity : SHRINK_MS)
}

/** Returns the list without a spare that is gone, and that nothing depends on any more; undefined if there is none. */
export function withoutGone(state: ClusterState, health: MemberHealth): MemberList | undefined {
  const { list, isAway, acceptors = [] } = state
  const { choosesRoles, isAble, isEmptied, isRelayed, silentMs } = health
  const gone = list.members.find((member) => {
    const node = member.node as NodeId
    const hasStopped = member.stoppedIn !== undefined && isAway(node) && silentMs(node) > 0
    const isGone = isEmptied(node) || (!isRelayed(node) && (hasStopped || (choosesRoles && isLate(member, health))))
    // Each of two acceptors has all registers, so the other one can go on alone.
    const hasTwin = acceptors.length === 2 && acceptors.some(isAble)
    const isIdle = isSpare(member) && (hasTwin || !acceptors.includes(node))
    return isGone && isIdle && countReplicas(state, member) === 0
  })
  return gone && withDismissal(list, gone)
}
