/** The changes of the list of members, and the rules for nodes that want to join. */

import { MEMBERS_LIMIT } from '../../../../base/limit.ts'
import type { Zones } from '../../../format/sharding/zones.ts'
import type { ListedMember, Member, MemberList } from '../../wire/member.ts'
import { isKeeper, isLeaving, stateAfter } from '../../wire/member-state.ts'

export function sameMember(one: Member, other: Member): boolean {
  return one.node === other.node && one.directory === other.directory
}

export function sameMembers(some: readonly Member[], others: readonly Member[]): boolean {
  return (
    some.length === others.length &&
    some.every((member, at) => sameMember(member, others[at] ?? member) && others[at] !== undefined)
  )
}

export function isListed({ members }: MemberList, node: Member): boolean {
  return members.some((member) => sameMember(member, node))
}

/** Whether the cluster remembers a former member of this name. */
export function wasMember(list: MemberList, node: string): boolean {
  return list.removed.includes(node) || isDismissed(list, node)
}

function isDismissed({ dismissed = [] }: MemberList, name: string): boolean {
  return dismissed.some(({ node }) => node === name)
}

/** Why a node without a cluster may not join this one; undefined if it may. */
export function refusalOfCandidate(list: MemberList, candidate: Member): string | undefined {
  const { node } = candidate
  const removal = removalOf(list, node)
  if (removal !== undefined) return removal
  const namesake = list.members.find((member) => member.node === node)
  if (namesake === undefined)
    return list.members.length < MEMBERS_LIMIT ? undefined : `a cluster has at most ${MEMBERS_LIMIT} members`
  if (!isKeeper(namesake) || sameMember(namesake, candidate)) return
  return `${node} has returned with another data directory: if the old one is lost, run \`troupe replace ${node}\``
}

/** Whether a node has the name of a member that stays, but another data directory. */
export function isEmptied({ members }: MemberList, { node, directory }: Member): boolean {
  return members.some((one) => one.node === node && one.directory !== directory && !isLeaving(one))
}

/** Says that an operator has removed the node with this name, and how to let another one join. */
export function removalOf({ members, removed }: MemberList, node: string): string | undefined {
  const isRemoved = removed.includes(node) || members.some((one) => one.node === node && one.state === 'removed')
  if (!isRemoved) return
  return `an operator has removed ${node}: to let a new node of this name join, run \`troupe replace ${node}\``
}

/** Adds a node. Returns undefined if the list has its name: the earlier node of this name must have left. */
export function withMember(list: MemberList, member: ListedMember): MemberList | undefined {
  const { node, directory, address, zone, state, joinedIn } = member
  if (list.members.some((other) => other.node === node) || list.members.length >= MEMBERS_LIMIT) return
  const members = [...list.members, { node, directory, address, zone, state, joinedIn }]
  const dismissed = list.dismissed?.filter((other) => other.directory !== directory)
  return changed(list, { members: members.sort((one, other) => (one.node < other.node ? -1 : 1)), dismissed })
}

/**
 * Lets a node leave, or lets a new node take its name. Returns undefined if that changes nothing: once a node is to be
 * replaced, a request to remove it only waits for its departure.
 */
export function withDeparture(
  list: MemberList,
  node: string,
  departure: 'removed' | 'replaced',
): MemberList | undefined {
  const member = list.members.find((other) => other.node === node)
  if (member === undefined) {
    if (isDismissed(list, node)) {
      const dismissed = list.dismissed?.filter((other) => other.node !== node)
      return { ...withoutMember(list, { node, state: departure }), dismissed }
    }
    if (departure === 'removed' || !list.removed.includes(node)) return
    return changed(list, { removed: list.removed.filter((other) => other !== node) })
  }
  const state = stateAfter(member, departure === 'removed' ? 'remove' : 'replace')
  return withMembers(list, (other) => (other === member ? { state } : {}))
}

/** Lets several nodes leave in one change, so that no replica moves to a node that leaves next. */
export function withRemovals(list: MemberList, nodes: readonly string[]): MemberList | undefined {
  const next = nodes.reduce((last, node) => withDeparture(last, node, 'removed') ?? last, list)
  return next === list ? undefined : changed(list, next)
}

export function withoutMember(list: MemberList, { node, state }: Pick<ListedMember, 'node' | 'state'>): MemberList {
  const removed = list.removed.filter((other) => other !== node)
  return changed(list, {
    members: list.members.filter((member) => member.node !== node),
    removed: state === 'removed' ? [...removed, node].slice(-MEMBERS_LIMIT) : removed,
  })
}

/** Drops a member that is gone. Unlike one that an operator has removed, it may return by itself. */
export function withDismissal(list: MemberList, member: ListedMember): MemberList {
  return {
    ...withoutMember(list, member),
    dismissed: [...(list.dismissed ?? []), { node: member.node, directory: member.directory }].slice(-MEMBERS_LIMIT),
  }
}

/** Raises the number of replicas of each group. */
export function withCopies(list: MemberList, copies: number): MemberList | undefined {
  return copies > list.copies ? changed(list, { copies }) : undefined
}

/** Gives the members these zones. Returns undefined if they have them. */
export function withZones(list: MemberList, zones: Zones): MemberList | undefined {
  return withMembers(list, ({ node }) => ({ zone: zones.get(node) }))
}

/** Changes some fields of each member. Returns undefined if all have these values. */
export function withMembers(
  list: MemberList,
  fieldsOf: (member: ListedMember) => Partial<ListedMember>,
): MemberList | undefined {
  const members = list.members.map((member) => {
    const fields = fieldsOf(member)
    const isSame = Object.entries(fields).every(([name, value]) => member[name as keyof ListedMember] === value)
    return isSame ? member : { ...member, ...fields }
  })
  return members.every((member, at) => member === list.members[at]) ? undefined : changed(list, { members })
}

function changed(list: MemberList, change: Partial<MemberList>): MemberList {
  return { ...list, ...change, version: list.version + 1 }
}
