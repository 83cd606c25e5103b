/** Encodes the members of a cluster: in introductions, in the manifest, and in the data of the meta group. */

import { type ByteReader, type ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import type { NodeId } from '../../../base/identity.ts'
import { MEMBERS_LIMIT } from '../../../base/limit.ts'
import type { Zones } from '../../format/sharding/zones.ts'

export interface Member {
  readonly node: string
  /**
   * A random name of the node's data directory. With an emptied directory, a node of the same name is another member.
   */
  readonly directory: string
  readonly address: string
}

/** Stands for the directory of a member that `troupe recover` has given up. No node has it, so all refuse that member. */
export const LOST_DIRECTORY = 'lost'

export interface ZonedMember extends Member {
  /** The zone that the node has named last; undefined for none. */
  readonly zone?: string | undefined
}

export interface ListedMember extends ZonedMember {
  /**
   * Why the node leaves the cluster as soon as other nodes have its replicas; undefined if it stays. After `'replaced'`
   * a node with the same name may join.
   */
  readonly departure: 'removed' | 'replaced' | undefined
  /** Whether the node is to have no shard and no vote. This and the next two fields need level 5. */
  readonly isSpare?: true | undefined
  /** Whether the node loses its votes even where no other node is ready to take them. */
  readonly isMuted?: true | undefined
  /** The generation in which the node has announced its stop; undefined once it has started again. */
  readonly stoppedIn?: number | undefined
}

const [IS_SPARE, IS_MUTED] = [1, 2]
const DEPARTURES = [undefined, 'removed', 'replaced'] as const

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
    members: founders.map((member) => ({ ...member, departure: undefined })),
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

/** The members that are to keep shards. */
export function keepersOf({ members }: MemberList): readonly NodeId[] {
  return members.filter(isKeeper).map(({ node }) => node as NodeId)
}

export function isKeeper({ departure, isSpare }: ListedMember): boolean {
  return departure === undefined && !isSpare
}

/** The members that `troupe recover` has given up, and whose copies are not replaced yet. */
export function lostOf({ members }: MemberList): readonly NodeId[] {
  return members.filter(({ directory }) => directory === LOST_DIRECTORY).map(({ node }) => node as NodeId)
}

export function mutedOf({ members }: MemberList): readonly NodeId[] {
  return members.filter(({ isMuted }) => isMuted).map(({ node }) => node as NodeId)
}

/** Leaves out the nodes that are to have no vote, unless none would be left. */
export function unmuted(list: MemberList, nodes: readonly NodeId[]): readonly NodeId[] {
  const muted = mutedOf(list)
  const others = nodes.filter((node) => !muted.includes(node))
  return others.length > 0 ? others : nodes
}

/** Whether `writeDetails` writes anything. */
export function hasDetails(list: MemberList): boolean {
  return hasZones(list) || hasRoles(list)
}

function hasRoles({ members, dismissed = [] }: MemberList): boolean {
  return dismissed.length > 0 || members.some((one) => one.isSpare || one.isMuted || one.stoppedIn !== undefined)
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
    writer.u8(DEPARTURES.indexOf(member.departure))
  }
  writer.u32(removed.length)
  for (const node of removed) writer.text(node)
  writer.u8(copies)
}

export function readMemberList(reader: ByteReader): MemberList {
  const version = reader.u53()
  const members = readUpTo(reader, 'members', () => ({ ...readMember(reader), departure: DEPARTURES[reader.u8()] }))
  const removed = readUpTo(reader, 'removed nodes', () => reader.text(64))
  return { version, members, removed, copies: reader.u8() }
}

/** Writes the zones and roles of a list, if it has any. They must end a file or frame: earlier versions ignore them there. */
export function writeDetails(writer: ByteWriter, list: MemberList): void {
  const { members, dismissed = [] } = list
  if (hasDetails(list)) for (const { zone } of members) writeZone(writer, zone)
  if (!hasRoles(list)) return
  for (const { isSpare, isMuted, stoppedIn = 0 } of members) {
    writer.u8((isSpare ? IS_SPARE : 0) | (isMuted ? IS_MUTED : 0))
    writer.u53(stoppedIn)
  }
  writer.u32(dismissed.length)
  for (const { node, directory } of dismissed) {
    writer.text(node)
    writer.text(directory)
  }
}

/** Adds to a list what `writeDetails` has written. */
export function readDetails(reader: ByteReader, list: MemberList): MemberList {
  if (reader.remaining === 0) return list
  const zoned = list.members.map((member) => ({ ...member, zone: readZone(reader) }))
  if (reader.remaining === 0) return { ...list, members: zoned }
  const members = zoned.map((member): ListedMember => {
    const flags = reader.u8()
    const has = (flag: number): true | undefined => (flags & flag) !== 0 || undefined
    return { ...member, isSpare: has(IS_SPARE), isMuted: has(IS_MUTED), stoppedIn: reader.u53() || undefined }
  })
  const dismissed = readUpTo(reader, 'dismissed nodes', () => ({ node: reader.text(64), directory: reader.text(64) }))
  return { ...list, members, dismissed }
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
