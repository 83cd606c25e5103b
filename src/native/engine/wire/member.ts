/** Encodes the members of a cluster: in introductions, in the manifest, and in the data of the meta group. */

import { type ByteReader, type ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import type { NodeId } from '../../../base/identity.ts'
import { MEMBERS_LIMIT } from '../../../base/limit.ts'
import type { WallMillis } from '../../../base/time.ts'
import type { Zones } from '../../format/sharding/zones.ts'
import { hasSeat, isLeaving, isMuted, type MemberState } from './member-state.ts'

export interface Member {
  readonly node: string
  /**
   * A random name of the node's data directory. With an emptied directory, a node of the same name is another member.
   */
  readonly directory: string
  readonly address: string
}

/** Returns the name of a new data directory. It tells when the directory was made, and so how old a cluster is. */
export function directoryName(random: string, now: WallMillis): string {
  return `${random}@${Math.max(0, Math.floor(now))}`
}

/** Returns when a directory was made; 0 if a version before 0.5.0 has made it. */
export function birthOf(directory: string): number {
  return Number(/@(\d{1,16})$/.exec(directory)?.[1] ?? 0)
}

/** Stands for the directory of a member that `troupe recover` has given up. No node has it, so all refuse that member. */
export const LOST_DIRECTORY = 'lost'

export interface ZonedMember extends Member {
  /** The zone that the node has named last; undefined for none. */
  readonly zone?: string | undefined
}

export interface ListedMember extends ZonedMember {
  readonly state: MemberState
  /** The generation in which the node has announced its stop; undefined once it has started again. */
  readonly stoppedIn?: number | undefined
  /** The version of the list with which the node has joined; undefined for a founder, or if a version before 0.5.0 took it in. */
  readonly joinedIn?: number | undefined
}

/** The list has a byte for the departure of a member, and its details have a byte for each other state. */
const DEPARTURES: readonly MemberState[] = ['voter', 'removed', 'replaced']
const ROLES: readonly MemberState[] = ['voter', 'spare', 'muted', 'relieved', 'standby']

/** The members on which the meta group has agreed. */
export interface MemberList {
  /** Grows by 1 with each change; 0 for the list of the founders. */
  readonly version: number
  readonly members: readonly ListedMember[]
  /** The names of the last nodes that an operator has removed: they do not join again by themselves. */
  readonly removed: readonly string[]
  /** The last nodes that the cluster has dropped by itself. They may return. Default: none. */
  readonly dismissed?: readonly Omit<Member, 'address'>[] | undefined
  /** How many replicas each group should have, if there are as many members. */
  readonly copies: number
}

/** How many replicas each group has, unless a node asks for more. */
export const DEFAULT_COPIES = 3

export function listOf(founders: readonly Member[]): MemberList {
  return {
    version: 0,
    members: founders.map((member) => ({ ...member, state: 'voter' })),
    removed: [],
    copies: DEFAULT_COPIES,
  }
}

export function zonesOf({ members }: MemberList): Zones {
  return new Map(members.flatMap(({ node, zone }) => (zone === undefined ? [] : [[node, zone] as const])))
}

export function hasZones({ members }: MemberList): boolean {
  return members.some(({ zone }) => zone !== undefined)
}

/** The members that have the place of a voter. */
export function seatsOf({ members }: MemberList): readonly NodeId[] {
  return namesOf(members.filter(hasSeat))
}

export function standbysOf({ members }: MemberList): readonly NodeId[] {
  return namesOf(members.filter(({ state }) => state === 'standby'))
}

/** The members that have announced their stop, and have not started again. */
export function stoppingOf({ members }: MemberList): readonly NodeId[] {
  return namesOf(members.filter(({ stoppedIn }) => stoppedIn !== undefined))
}

function namesOf(members: readonly Member[]): readonly NodeId[] {
  return members.map(({ node }) => node as NodeId)
}

/** The members that `troupe recover` has given up, and whose copies are not replaced yet. */
export function lostOf({ members }: MemberList): readonly NodeId[] {
  return namesOf(members.filter(({ directory }) => directory === LOST_DIRECTORY))
}

/** The members that lose their votes at once. One that leaves does so when it stops, or together with others. */
export function mutedOf({ members }: MemberList): readonly NodeId[] {
  const isShort = members.some(isMuted)
  return namesOf(members.filter((one) => isMuted(one) || (isLeaving(one) && (isShort || one.stoppedIn !== undefined))))
}

/** Leaves out the nodes that are to have no vote, unless none would be left. */
export function withVote(list: MemberList, nodes: readonly NodeId[]): readonly NodeId[] {
  const silent = [...mutedOf(list), ...standbysOf(list)]
  const others = nodes.filter((node) => !silent.includes(node))
  return others.length > 0 ? others : nodes
}

/**
 * Returns the replicas of a shard that are to vote. The shard map names the stand-bys last. So one that has become a
 * spare gets no vote while the map still has it.
 */
export function votersAmong(list: MemberList, replicas: readonly NodeId[]): readonly NodeId[] {
  return withVote(list, replicas).slice(0, list.copies)
}

/** Whether `writeDetails` writes anything. */
export function hasDetails(list: MemberList): boolean {
  return hasZones(list) || hasRoles(list)
}

function hasRoles({ members, dismissed = [] }: MemberList): boolean {
  const isDetailed = (one: ListedMember): boolean =>
    ROLES.indexOf(one.state) > 0 || one.stoppedIn !== undefined || one.joinedIn !== undefined
  return dismissed.length > 0 || members.some(isDetailed)
}

export function writeMember(writer: ByteWriter, member: Member): void {
  writer.text(member.node)
  writer.text(member.directory)
  writer.text(member.address)
}

export function readMember(reader: ByteReader): Member {
  return { node: reader.text(64), directory: reader.text(64), address: reader.text(256) }
}

export function writeMemberList(writer: ByteWriter, { version, members, removed, copies }: MemberList): void {
  writer.u53(version)
  writer.u32(members.length)
  for (const member of members) {
    writeMember(writer, member)
    writer.u8(Math.max(0, DEPARTURES.indexOf(member.state)))
  }
  writer.u32(removed.length)
  for (const node of removed) writer.text(node)
  writer.u8(copies)
}

export function readMemberList(reader: ByteReader): MemberList {
  const version = reader.u53()
  const members = readUpTo(reader, 'members', () => ({
    ...readMember(reader),
    state: DEPARTURES[reader.u8()] ?? 'voter',
  }))
  const removed = readUpTo(reader, 'removed nodes', () => reader.text(64))
  return { version, members, removed, copies: reader.u8() }
}

/** Writes the zones and roles of a list, if it has any. They must end a file or frame: earlier versions ignore them there. */
export function writeDetails(writer: ByteWriter, list: MemberList): void {
  const { members, dismissed = [] } = list
  if (hasDetails(list)) for (const { zone } of members) writeZone(writer, zone)
  if (!hasRoles(list)) return
  for (const { state, stoppedIn = 0 } of members) {
    writer.u8(Math.max(0, ROLES.indexOf(state)))
    writer.u53(stoppedIn)
  }
  writer.u32(dismissed.length)
  for (const { node, directory } of dismissed) {
    writer.text(node)
    writer.text(directory)
  }
  if (members.some(({ joinedIn }) => joinedIn !== undefined))
    for (const { joinedIn = 0 } of members) writer.u53(joinedIn)
}

/** Adds to a list what `writeDetails` has written. */
export function readDetails(reader: ByteReader, list: MemberList): MemberList {
  if (reader.remaining === 0) return list
  const zoned = list.members.map((member) => ({ ...member, zone: readZone(reader) }))
  if (reader.remaining === 0) return { ...list, members: zoned }
  const members = zoned.map((member): ListedMember => {
    const role = ROLES[reader.u8()] ?? 'spare'
    return { ...member, state: isLeaving(member) ? member.state : role, stoppedIn: reader.u53() || undefined }
  })
  const dismissed = readUpTo(reader, 'dismissed nodes', () => ({ node: reader.text(64), directory: reader.text(64) }))
  if (reader.remaining === 0) return { ...list, members, dismissed }
  return { ...list, members: members.map((one) => ({ ...one, joinedIn: reader.u53() || undefined })), dismissed }
}

export function writeZone(writer: ByteWriter, zone: string | undefined): void {
  writer.text(zone ?? '')
}

export function readZone(reader: ByteReader): string | undefined {
  return reader.text(64) || undefined
}

function readUpTo<Item>(reader: ByteReader, items: string, read: () => Item): Item[] {
  const count = reader.u32()
  if (count > MEMBERS_LIMIT) throw malformed(`a cluster must have at most ${MEMBERS_LIMIT} ${items}, got ${count}`)
  return Array.from({ length: count }, read)
}
