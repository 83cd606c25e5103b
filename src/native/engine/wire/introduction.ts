/** Encodes introductions: the first frame that a node sends a peer, with its identity and its cluster. */

import type { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import { malformed } from '../../../base/binary/bytes.ts'
import type { GroupId } from '../../../base/identity.ts'
import { MEMBERS_LIMIT } from '../../../base/limit.ts'
import type { Level } from '../../format/command/level.ts'
import {
  hasDetails,
  listOf,
  type Member,
  type MemberList,
  readDetails,
  readMember,
  readMemberList,
  readZone,
  writeDetails,
  writeMember,
  writeMemberList,
  writeZone,
} from './member.ts'

export interface Introduction {
  readonly self: Member
  /**
   * The members that this node, on its disk, has agreed to found a cluster with, sorted by node. Empty before the
   * agreement.
   */
  readonly founders: readonly Member[]
  /** Whether all founders have agreed, so that the cluster exists. */
  readonly founded: boolean
  /** How many members the node's settings name, itself included; 0 if it only joins an existing cluster. */
  readonly expected: number
  readonly shards: number
  /** Whether the sender has no cluster, but has met one. */
  readonly hasMetCluster?: true | undefined
  /** Whether the sender has a cluster, and reaches no leader of it. */
  readonly isStalled?: true | undefined
  /** Whether the sender is stalled, and has no shard. */
  readonly isStray?: true | undefined
  readonly levels: Levels
  readonly past: Past
  /** The present members, as far as the sender knows; undefined while they are the founders. */
  readonly members?: MemberList | undefined
  /**
   * The groups whose replicas on the sender have lost entries that they had confirmed, so that the leaders send them
   * again. Default: none.
   */
  readonly damaged?: readonly GroupId[] | undefined
  /** The zone in the sender's settings. Default: none. */
  readonly zone?: string | undefined
}

export interface Levels {
  /** The level that the sender's version executes. */
  readonly own: Level
  /** The level that the members have agreed on, as far as the sender knows. The lowest one is told as 0. */
  readonly agreed: Level
}

/** The starts of a node: they show whether its data directory was replaced by an older copy. */
export interface Past {
  /** How many times the node has started, this start included. */
  readonly generation: number
  /** A random number for each of the last starts, this start last. */
  readonly starts: readonly number[]
  /** Whether the sender's data directory is an older copy. The sender then has no vote until it has caught up. */
  readonly isOutdated: boolean
  /** Whether the receiver's data directory is an older copy, which the receiver has not noticed. */
  readonly isReceiverOutdated: boolean
}

/**
 * The most starts that an introduction may list. Nodes list fewer, because a data directory remembers only the last
 * ones.
 */
const STARTS_LIMIT = 1024
const IS_OUTDATED = 1
const IS_RECEIVER_OUTDATED = 2
const HAS_MET_CLUSTER = 4
const IS_STALLED = 8
const IS_STRAY = 16

export function writeIntroduction(writer: ByteWriter, introduction: Introduction): void {
  writeMember(writer, introduction.self)
  writer.u32(introduction.founders.length)
  for (const member of introduction.founders) writeMember(writer, member)
  writer.u8(introduction.founded ? 1 : 0)
  writer.u32(introduction.expected)
  writer.u32(introduction.shards)
  writer.u8(introduction.levels.own)
  writer.u8(introduction.levels.agreed)
  writePast(writer, introduction)
  const { damaged = [], members = listOf(introduction.founders), zone } = introduction
  const isDetailed = zone !== undefined || hasDetails(members)
  if (introduction.members === undefined && damaged.length === 0 && !isDetailed) return
  writeMemberList(writer, members)
  if (damaged.length === 0 && !isDetailed) return
  writer.u32(damaged.length)
  for (const group of damaged) writer.u32(group)
  if (!isDetailed) return
  writeZone(writer, zone)
  writeDetails(writer, members)
}

export function readIntroduction(reader: ByteReader): Introduction {
  const self = readMember(reader)
  const count = reader.u32()
  if (count > MEMBERS_LIMIT)
    throw malformed(`an introduction must list at most ${MEMBERS_LIMIT} founders, got ${count}`)
  const founders: Member[] = []
  for (let at = 0; at < count; at++) founders.push(readMember(reader))
  const rest = { founded: reader.u8() === 1, expected: reader.u32(), shards: reader.u32() }
  const levels = { own: reader.u8(), agreed: reader.u8() }
  const past = readPast(reader)
  const members = reader.remaining === 0 ? undefined : readMemberList(reader)
  const damaged = reader.remaining === 0 ? undefined : reader.list(reader.u32(), () => reader.u32() as GroupId)
  const zone = reader.remaining === 0 ? undefined : readZone(reader)
  return { self, founders, ...rest, levels, ...past, members: members && readDetails(reader, members), damaged, zone }
}

function writePast(writer: ByteWriter, { past, hasMetCluster, isStalled, isStray }: Introduction): void {
  const { generation, starts, isOutdated, isReceiverOutdated } = past
  const outdated = (isOutdated ? IS_OUTDATED : 0) | (isReceiverOutdated ? IS_RECEIVER_OUTDATED : 0)
  writer.u8(outdated | (hasMetCluster ? HAS_MET_CLUSTER : 0) | (isStalled ? IS_STALLED : 0) | (isStray ? IS_STRAY : 0))
  writer.u53(generation)
  writer.u32(starts.length)
  for (const start of starts) writer.u53(start)
}

function readPast(reader: ByteReader): Pick<Introduction, 'past' | 'hasMetCluster' | 'isStalled' | 'isStray'> {
  const flags = reader.u8()
  const generation = reader.u53()
  const count = reader.u32()
  if (count > STARTS_LIMIT)
    throw malformed(`an introduction must list at most ${STARTS_LIMIT} starts of its node, got ${count}`)
  const starts = Array.from({ length: count }, () => reader.u53())
  const isOutdated = (flags & IS_OUTDATED) !== 0
  const past = { generation, starts, isOutdated, isReceiverOutdated: (flags & IS_RECEIVER_OUTDATED) !== 0 }
  const has = (flag: number): true | undefined => (flags & flag) !== 0 || undefined
  return { past, hasMetCluster: has(HAS_MET_CLUSTER), isStalled: has(IS_STALLED), isStray: has(IS_STRAY) }
}
