/**
 * The state of a consumer group: its members, the owner of each partition, and where reading goes on. The members change
 * the state by themselves. Their engine only has to store a text, and to refuse a change of an outdated one.
 */

import { randomUUID } from 'node:crypto'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { keptFor, OMITTED } from '../../../contract/convention/retention.ts'

/** Where a partition is read next: at an offset, or at a time if the engine cannot tell its offset. */
export type Start = number | { readonly time: WallMillis }

interface PartitionState {
  /** The member that reads the partition; `''` for none. */
  readonly owner: string
  readonly next: Start
}

export interface GroupState {
  readonly name: string
  /** Tells the group from a deleted one of the same name. */
  readonly id: string
  /** The members, each with the time of its last sign of life by its own clock. */
  readonly members: Readonly<Record<string, WallMillis>>
  readonly partitions: readonly PartitionState[]
  /** When a member last changed the state. */
  readonly usedAt: WallMillis
  /** How long the offsets are kept without a member. */
  readonly keepMs: Millis
}

/** After how long without a sign of life a member counts as gone. Its clock may differ by some seconds. */
export const GONE_MS: Millis = 15_000

export function newGroup(name: string, starts: readonly Start[], now: WallMillis): GroupState {
  const partitions = starts.map((next) => ({ owner: '', next }))
  return { name, id: randomUUID(), members: {}, partitions, usedAt: now, keepMs: OMITTED.expires }
}

/** Whether there is no group, or nobody has used it for as long as it keeps its offsets. */
export function isExpired(state: GroupState | undefined, now: WallMillis): boolean {
  if (state === undefined) return true
  // A short time may pass between two signs of life of a member.
  return (
    state.usedAt + Math.max(keptFor('expires', state.keepMs), Object.keys(state.members).length > 0 ? GONE_MS : 0) < now
  )
}

export function ownedBy({ partitions }: GroupState, member: string): readonly number[] {
  return partitions.flatMap(({ owner }, partition) => (owner === member ? [partition] : []))
}

/**
 * Notes a sign of life of a member.
 *
 * @param keepMs how long the group keeps its offsets from now on
 */
export function renewed(state: GroupState, member: string, now: WallMillis, keepMs: Millis = state.keepMs): GroupState {
  const members = { ...state.members, [member]: Math.max(now, (state.members[member] ?? 0) + 1) }
  // JSON has no infinity.
  return { ...state, members, usedAt: now, keepMs: Math.min(keepMs, Number.MAX_SAFE_INTEGER) }
}

/** Removes members, and frees their partitions. */
export function without(state: GroupState, gone: readonly string[]): GroupState {
  if (gone.length === 0) return state
  const members = Object.fromEntries(Object.entries(state.members).filter(([member]) => !gone.includes(member)))
  return { ...state, members, partitions: freed(state, ({ owner }) => gone.includes(owner)) }
}

/**
 * The number of partitions that a member should have. If the partitions cannot be divided evenly, the members that have
 * most of them keep one more, so that few partitions move.
 */
export function shareOf(state: GroupState, member: string): number {
  const ranked = Object.keys(state.members)
    .map((name) => ({ name, owned: ownedBy(state, name).length }))
    .sort((a, b) => b.owned - a.owned || (a.name < b.name ? -1 : 1))
  const at = ranked.findIndex(({ name }) => name === member)
  return Math.floor((state.partitions.length + ranked.length - 1 - at) / ranked.length)
}

/** Frees the partitions that a member has beyond its share, or gives it free ones up to its share. */
export function balanced(state: GroupState, member: string): GroupState {
  const share = shareOf(state, member)
  const own = ownedBy(state, member)
  const excess = new Set(own.slice(share))
  if (excess.size > 0) return { ...state, partitions: freed(state, (_, partition) => excess.has(partition)) }
  const gained = new Set(ownedBy(state, '').slice(0, share - own.length))
  const take = (one: PartitionState, at: number): PartitionState => (gained.has(at) ? { ...one, owner: member } : one)
  return gained.size === 0 ? state : { ...state, partitions: state.partitions.map(take) }
}

/** Moves partitions forward to these offsets, as far as the member owns them. */
export function committed(state: GroupState, member: string, offsets: ReadonlyMap<number, number>): GroupState {
  const partitions = state.partitions.map((one, partition) => {
    const offset = offsets.get(partition)
    const isLater = offset !== undefined && (typeof one.next === 'object' || offset > one.next)
    return isLater && one.owner === member ? { ...one, next: offset } : one
  })
  return { ...state, partitions }
}

function freed(state: GroupState, isFree: (one: PartitionState, at: number) => boolean): readonly PartitionState[] {
  return state.partitions.map((one, at) => (isFree(one, at) ? { ...one, owner: '' } : one))
}
