/** Defines requests about consumer groups. */

import { Writer } from '@platformatic/kafka'
import {
  deleteGroupsV2,
  describeGroupsV5,
  findCoordinatorV2,
  heartbeatV4,
  joinGroupV6,
  leaveGroupV4,
  listGroupsV4,
  offsetCommitV8,
  offsetFetchV5,
  syncGroupV4,
} from '@platformatic/kafka/apis'
import { required } from '../../../base/assert.ts'
import type { Millis } from '../../../base/time.ts'
import {
  byPlace,
  byTopic,
  type Call,
  callOf,
  type Place,
  readList,
  readPlaces,
  writeList,
  writePlaces,
} from './call.ts'
import type { Address } from './connection.ts'
import { ForwardReader } from './forward-reader.ts'
import type { ReadPlace } from './record-calls.ts'
import { accept } from './refusal.ts'

const GROUP_KEY = 0

/** Asks for the broker that coordinates a group. MSK Serverless and Redpanda 24 lack version 4 of the request. */
export function findCoordinator(group: string): Call<Address & { readonly id: number }> {
  return callOf(findCoordinatorV2.api, [GROUP_KEY, [group]], ({ coordinators }) => {
    const { errorCode, errorMessage, nodeId, host, port } = required(coordinators[0], 'a coordinator in the answer')
    accept(errorCode, errorMessage)
    return { id: nodeId, host, port }
  })
}

/** A member of a group, and the version of the group's assignment that it knows. */
export interface Membership {
  readonly group: string
  readonly member: string
  readonly generation: number
}

export interface JoinOptions {
  readonly group: string
  /** `''` for a new member. */
  readonly member: string
  readonly sessionMs: Millis
  /** How long the group waits for its members when the assignment changes. */
  readonly rebalanceMs: Millis
  readonly topics: readonly string[]
}

export interface Joined extends Membership {
  /** The topics of each member; empty unless this member assigns the partitions. */
  readonly members: readonly { readonly member: string; readonly topics: readonly string[] }[]
}

/** The new member's id, if the broker asks it to join again under this id. */
export interface MemberIdNeeded {
  readonly member: string
}

const MEMBER_ID_REQUIRED = 79
/** The kind of assignment, which consumers of all languages know. */
const PROTOCOL = 'range'

export function joinGroup(options: JoinOptions): Call<Joined | MemberIdNeeded> {
  const { group, member, sessionMs, rebalanceMs, topics } = options
  const out = Writer.create().appendInt16(0)
  const metadata = writeList(out, [...topics], (topic) => out.appendString(topic, false)).appendInt32(-1).buffer
  return callOf(
    joinGroupV6.api,
    [group, sessionMs, rebalanceMs, member, null, 'consumer', [{ name: PROTOCOL, metadata }]],
    ({ errorCode, generationId, leader, memberId, members }) => {
      if (errorCode === MEMBER_ID_REQUIRED) return { member: memberId }
      accept(errorCode)
      const all = members.map((other) => ({ member: other.memberId, topics: topicsOf(other.metadata) }))
      return { group, member: memberId, generation: generationId, members: leader === memberId ? all : [] }
    },
    rebalanceMs,
  )
}

/** Reads the subscription of a member. */
function topicsOf(bytes: Buffer | null): readonly string[] {
  if (bytes === null || bytes.length === 0) return []
  const from = ForwardReader.from(bytes).skip(2)
  return readList(from, () => from.readString(false))
}

/** The partitions of each member. */
export type Assignment = ReadonlyMap<string, readonly Place[]>

/**
 * Tells the group the assignment, and asks for this member's partitions.
 *
 * @param assignment empty unless this member assigns the partitions
 */
export function syncGroup(
  { group, member, generation }: Membership,
  assignment: Assignment,
  waitMs: Millis,
): Call<readonly Place[]> {
  const assignments = Array.from(assignment, ([memberId, places]) => ({
    memberId,
    assignment: writePlaces(Writer.create().appendInt16(0), places, () => {}).appendInt32(-1).buffer,
  }))
  const read = (response: syncGroupV4.SyncGroupResponse): readonly Place[] => {
    accept(response.errorCode)
    return placesOf(response.assignment)
  }
  return callOf(syncGroupV4.api, [group, generation, member, null, null, null, assignments], read, waitMs)
}

/** Reads an assignment. It is empty while the group changes. */
function placesOf(bytes: Buffer): readonly Place[] {
  return bytes.length === 0 ? [] : readPlaces(ForwardReader.from(bytes).skip(2), (place) => place)
}

export function heartbeat({ group, member, generation }: Membership): Call<void> {
  return callOf(heartbeatV4.api, [group, generation, member, null], ({ errorCode }) => accept(errorCode))
}

/** Removes a member from its group, also one of another program. */
export function leaveGroup({ group, member }: Omit<Membership, 'generation'>): Call<void> {
  return callOf(leaveGroupV4.api, [group, [{ memberId: member }]], (response) => {
    for (const { errorCode } of [response, ...response.members]) accept(errorCode)
  })
}

/** Stands for the membership of a program that is no member. It can commit only while the group has no members. */
export function nobodyIn(group: string): Membership {
  return { group, member: '', generation: -1 }
}

/** An offset of a group, and a text that belongs to it. */
export interface GroupOffset extends ReadPlace {
  readonly note?: string
}

export function commitOffsets({ group, member, generation }: Membership, places: readonly GroupOffset[]): Call<void> {
  const offsets = byTopic(places, ({ partition, offset, note = '' }) => ({
    partitionIndex: partition,
    committedOffset: offset,
    committedLeaderEpoch: -1,
    committedMetadata: note,
  }))
  return callOf(offsetCommitV8.api, [group, generation, member, null, offsets], ({ topics }) => {
    for (const { partitions } of topics) for (const { errorCode } of partitions) accept(errorCode)
  })
}

/** Returns the offsets that a group has committed; -1 for none. MSK Serverless and Redpanda 24 lack version 8. */
export function committedOffsets(group: string, places: readonly Place[]): Call<readonly GroupOffset[]> {
  const topics = byTopic(places, ({ partition }) => partition)
  const asked = topics.map(({ name, partitions }) => ({ name, partitionIndexes: partitions }))
  return callOf(offsetFetchV5.api, [[{ groupId: group, topics: asked }], false], (response) => {
    const offsets = byPlace(response.topics, (place, { errorCode, committedOffset, metadata }) => {
      accept(errorCode)
      return { ...place, offset: committedOffset, note: metadata ?? '' }
    })
    accept(response.errorCode)
    return offsets
  })
}

/** Lists the groups that one broker coordinates. */
export function listGroups(): Call<readonly string[]> {
  return callOf(listGroupsV4.api, [[], []], ({ errorCode, groups }) => {
    accept(errorCode)
    return groups.flatMap(({ groupId, protocolType: kind }) => (kind === 'consumer' || kind === '' ? [groupId] : []))
  })
}

export interface GroupMember {
  readonly member: string
  readonly places: readonly Place[]
}

/** Returns the members of a group; none if it does not exist. */
export function describeGroup(group: string): Call<readonly GroupMember[]> {
  return callOf(describeGroupsV5.api, [[group], false], ({ groups }) =>
    groups.flatMap(({ errorCode, members }) => {
      accept(errorCode)
      return members.map(({ memberId, memberAssignment }) => ({ member: memberId, places: placesOf(memberAssignment) }))
    }),
  )
}

export function deleteGroup(group: string): Call<void> {
  return callOf(deleteGroupsV2.api, [[group]], ({ results }) => accept(results[0]?.errorCode ?? 0))
}
