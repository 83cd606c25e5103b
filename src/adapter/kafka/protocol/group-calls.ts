/** Defines requests about consumer groups. */

import type { Millis } from '../../../base/time.ts'
import { KafkaReader, KafkaWriter } from './bytes.ts'
import type { Call, Place } from './call.ts'
import { readPlaces, writePlaces } from './call.ts'
import type { Address } from './connection.ts'
import type { ReadPlace } from './record-calls.ts'
import { accept } from './refusal.ts'

/** Asks for the broker that coordinates a group. */
export function findCoordinator(group: string): Call<Address & { readonly id: number }> {
  return {
    name: 'FindCoordinator',
    key: 10,
    version: 1,
    write: (out) => out.text(group).int8(0),
    read(from) {
      from.throttle()
      accept(from.int16(), from.text())
      return { id: from.int32(), host: from.text(), port: from.int32() }
    },
  }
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
  return {
    name: 'JoinGroup',
    key: 11,
    version: 5,
    waitMs: rebalanceMs,
    write(out) {
      const subscription = new KafkaWriter().int16(0)
      subscription.list(topics, (topic) => subscription.text(topic)).int32(-1)
      out.text(group).int32(sessionMs).int32(rebalanceMs).text(member).text(undefined).text('consumer')
      out.int32(1).text(PROTOCOL).blob(subscription.since(0))
    },
    read(from) {
      from.throttle()
      const error = from.int16()
      if (error !== MEMBER_ID_REQUIRED) accept(error)
      const generation = from.int32()
      from.text()
      const leader = from.text()
      const own = from.text()
      if (error === MEMBER_ID_REQUIRED) return { member: own }
      const members = from.list(() => {
        const other = from.text()
        from.text()
        const subscription = new KafkaReader(from.blob())
        subscription.int16()
        return { member: other, topics: subscription.list(() => subscription.text()) }
      })
      return { group, member: own, generation, members: leader === own ? members : [] }
    },
  }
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
  return {
    name: 'SyncGroup',
    key: 14,
    version: 1,
    waitMs,
    write(out) {
      out.text(group).int32(generation).text(member)
      out.list([...assignment], ([other, places]) => {
        const partitions = new KafkaWriter().int16(0)
        writePlaces(partitions, places, () => {})
        out.text(other).blob(partitions.int32(-1).since(0))
      })
    },
    read(from) {
      from.throttle()
      accept(from.int16())
      return placesOf(from.blob())
    },
  }
}

/** Reads an assignment. It is empty while the group changes. */
function placesOf(bytes: Buffer): readonly Place[] {
  if (bytes.length === 0) return []
  const reader = new KafkaReader(bytes)
  reader.int16()
  return readPlaces(reader, (place) => place)
}

export function heartbeat({ group, member, generation }: Membership): Call<void> {
  return {
    name: 'Heartbeat',
    key: 12,
    version: 1,
    write: (out) => out.text(group).int32(generation).text(member),
    read(from) {
      from.throttle()
      accept(from.int16())
    },
  }
}

/** Removes a member from its group, also one of another program. */
export function leaveGroup({ group, member }: Omit<Membership, 'generation'>): Call<void> {
  return {
    name: 'LeaveGroup',
    key: 13,
    version: 1,
    write: (out) => out.text(group).text(member),
    read(from) {
      from.throttle()
      accept(from.int16())
    },
  }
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
  return {
    name: 'OffsetCommit',
    key: 8,
    version: 3,
    write(out) {
      // Send -1 as the time to keep the offsets, so that the broker's `offsets.retention.minutes` applies.
      out.text(group).int32(generation).text(member).int64(-1n)
      writePlaces(out, places, ({ offset, note }) => out.int64(offset).text(note ?? ''))
    },
    read(from) {
      from.throttle()
      readPlaces(from, () => accept(from.int16()))
    },
  }
}

/** Returns the offsets that a group has committed; -1 for none. */
export function committedOffsets(group: string, places: readonly Place[]): Call<readonly GroupOffset[]> {
  return {
    name: 'OffsetFetch',
    key: 9,
    version: 3,
    write(out) {
      out.text(group)
      writePlaces(out, places, () => {})
    },
    read(from) {
      from.throttle()
      const found = readPlaces(from, (place) => {
        const found = { ...place, offset: from.int64(), note: from.text() }
        accept(from.int16())
        return found
      })
      accept(from.int16())
      return found
    },
  }
}

/** Lists the groups that one broker coordinates. */
export function listGroups(): Call<readonly string[]> {
  return {
    name: 'ListGroups',
    key: 16,
    version: 1,
    write: () => {},
    read(from) {
      from.throttle()
      accept(from.int16())
      const groups = from.list(() => ({ name: from.text(), kind: from.text() }))
      return groups.flatMap(({ name, kind }) => (kind === 'consumer' || kind === '' ? [name] : []))
    },
  }
}

export interface GroupMember {
  readonly member: string
  readonly places: readonly Place[]
}

/** Returns the members of a group; none if it does not exist. */
export function describeGroup(group: string): Call<readonly GroupMember[]> {
  return {
    name: 'DescribeGroups',
    key: 15,
    version: 1,
    write: (out) => out.int32(1).text(group),
    read(from) {
      from.throttle()
      const groups = from.list(() => {
        accept(from.int16())
        for (let texts = 4; texts > 0; texts--) from.text()
        return from.list(() => {
          const member = from.text()
          from.text()
          from.text()
          from.blob()
          return { member, places: placesOf(from.blob()) }
        })
      })
      return groups.flat()
    },
  }
}

export function deleteGroup(group: string): Call<void> {
  return {
    name: 'DeleteGroups',
    key: 42,
    version: 0,
    write: (out) => out.int32(1).text(group),
    read(from) {
      from.throttle()
      from.list(() => {
        from.text()
        accept(from.int16())
      })
    },
  }
}
