/** The commands and queries of leases and locks, and their encodings. */

import { ByteReader, type ByteWriter } from '../../../base/binary/bytes.ts'
import { ANSWER_HEAD_BYTES } from './command.ts'
import type { Part } from './transaction.ts'

/**
 * Bodies:
 * - `grant` `[lease u53, ttlMs u53]`: the client chooses a random id; `duplicate` if it exists. `revoke` `[lease u53]`.
 * - `leaseExpire` `[lease u53]`, only from the leader, for a lease that was not kept alive. When a lease ends, its
 *   locks pass to the next in the queue (after their delay, if it expired), its places in queues are removed, and its
 *   keys are deleted.
 * - `acquire` `[lock text, lease u53, permits u32, of u32, flags u8, delayMs u53, value blob]` takes `permits` of `of`.
 *   A mutex is 1 of 1, a semaphore 1 of n, a reader 1 of 2^32 - 1, and a writer all of them. First come, first served:
 *   a later caller never overtakes a waiting one. Flags: bit 0, do not wait (`conflict` with 0). `ok` with the token;
 *   `waiting` with the place; `fenced` without such a lease. `of` must equal that of the holders and waiting callers,
 *   otherwise `conflict` with theirs. A lease has one hold or place in each lock, and asking again returns it.
 *   `delayMs` (lock-delay): how long the lock stays closed after the holder's lease has expired, at most a day.
 * - `letGo` `[lock text, lease u53, to u53]` releases a hold or a place. With `to`, that lease comes next. `absent`
 *   without one.
 * - `fence` (only a part) `[name text, token u53, home u8]`: `fenced` if this shard has seen a higher token of this
 *   name. With `home` 1 the lock itself is in this shard, and every token that does not hold it is `fenced`. 0 is older
 *   than every token.
 * - `attach` `[map text, key text, lease u53]`: the key is deleted when the lease ends, unless it was written or
 *   attached to another lease since. `fenced` without such a lease.
 * - `leaseRemaining` `[(lease u53, leftMs u53)*]`, only from the leader, for leases that it has not heard from lately.
 *   A new leader gives each of them only `leftMs`, and not its full time. When such a lease is heard again, `leftMs` is
 *   its full time again. With a `leftMs` of 0 the lease ends, unless it holds a lock or has keys.
 * - `ephemeral` `[lease u53, isNear u8]`, only from the leader and from level 5 on, says whether the holder of an ephemeral lease runs
 *   beside the leader. `absent` without such a lease.
 *
 * `revoke`, `letGo`, `fence` and `attach` may be parts of a transaction.
 *
 * A token is the revision of its grant, so it grows with every grant of a lock. Each change of a lock is announced on
 * {@link LOCK_MAP} under the lock's name, with its state ({@link LockState}). The end of a lease is announced on
 * {@link LEASE_MAP} under the decimal id.
 */
export const LEASE_COMMAND = {
  grant: 128,
  revoke: 129,
  leaseExpire: 130,
  acquire: 131,
  letGo: 132,
  fence: 133,
  attach: 134,
  leaseRemaining: 135,
  ephemeral: 150,
} as const

/**
 * Queries: `lock` `[lock text]` → `[status, revision, state]`, with the revision of the lock's last change, or `absent`
 * with 0; `verify` `[lock text, token u53]` → `ok`, or `fenced` with the current token; `locks` `[after text, limit
 * u32]` → `[status, 0, more u8, count u32, (name text, state blob)*]` in the order of names.
 */
export const LEASE_QUERY = { lock: 128, verify: 129, locks: 130 } as const

export const LOCK_MAP = '~lock'
/**
 * The reserved map that notifies a lease when it gets a lock for which it had to wait. The key is the decimal id of the
 * lease.
 */
export const GRANT_MAP = '~grant'
/** The value of a grant whose revision is the token. After one without a value, as in a migration, the lease asks again. */
export const FINAL_GRANT: Uint8Array = Uint8Array.of(1)
export const LEASE_MAP = '~lease'

/**
 * The map and key whose shard has the lock. `name@map#key` is in the shard of that key, any other name in a shard of
 * its own. This is part of the format: all nodes and clients must look in the same shard.
 */
export function placeOfLock(name: string): { readonly map: string; readonly key: string } {
  const [, map, key] = PLACED_LOCK.exec(name) ?? []
  return map === undefined || key === undefined ? { map: LOCK_MAP, key: name } : { map, key }
}

/**
 * Finds the map and the key in the name of a lock that is placed beside a key. Names of maps and placements consist of
 * these characters.
 */
const PLACED_LOCK = /^[^@]*@([\w.:/-]+)#(.*)$/s

/** The number in the reply to a write that is `overloaded` because the shard cannot check its token. */
export const FORGOTTEN = 1

/** The approximate size to which the list of holders and waiting callers of a lock is cut. */
export const LOCK_STATE_LIMIT_BYTES = 16_384

/** A hold of a lock, or a place in its queue. */
export interface LockClaim {
  readonly lease: number
  readonly permits: number
  /** The fencing token of a holder, or the place in the queue of a waiting caller. */
  readonly number: number
  readonly value: Uint8Array
}

/**
 * The state of a lock. Format: `[of u32, holding u32, waiting u32, listed holders u32, claims, listed waiters u32,
 * claims]`, claim `[lease u53, number u53, permits u32, value blob]`. A long queue is not listed to its end: a client
 * that is missing in a shortened list sends its `acquire` again to learn its state.
 */
export interface LockState {
  readonly of: number
  /** The number of holders and of waiting callers. */
  readonly holding: number
  readonly waiting: number
  /** The holders of the lock, in the order of their tokens. */
  readonly holders: readonly LockClaim[]
  /** The callers that wait for the lock, in the order in which they will get it. */
  readonly waiters: readonly LockClaim[]
}

export interface AcquireCommand {
  readonly lock: string
  readonly lease: number
  readonly permits: number
  readonly of: number
  readonly wait: boolean
  readonly delayMs: number
  readonly value: Uint8Array
}

export function encodeGrant(writer: ByteWriter, lease: number, ttlMs: number): void {
  writer.u53(lease)
  writer.u53(ttlMs)
}

/** Reads a keep-alive, or its answer. */
export function readLeaseIds(bytes: Uint8Array): readonly number[] {
  const reader = new ByteReader(bytes)
  const leases: number[] = []
  while (reader.remaining > 0) leases.push(reader.u53())
  return leases
}

export function encodeLease(writer: ByteWriter, lease: number): void {
  writer.u53(lease)
}

export function encodeLeaseRemaining(
  writer: ByteWriter,
  leases: readonly { readonly id: number; readonly leftMs: number }[],
): void {
  for (const { id, leftMs } of leases) {
    writer.u53(id)
    writer.u53(leftMs)
  }
}

export function encodeAcquire(writer: ByteWriter, command: AcquireCommand): void {
  writer.text(command.lock)
  writer.u53(command.lease)
  writer.u32(command.permits)
  writer.u32(command.of)
  writer.u8(command.wait ? 0 : 1)
  writer.u53(command.delayMs)
  writer.blob(command.value)
}

/**
 * Writes the command that releases a lock.
 *
 * @param to the lease that gets the lock next; 0 for the first in the queue
 */
export function encodeLetGo(
  writer: ByteWriter,
  { lock, lease, to }: { readonly lock: string; readonly lease: number; readonly to: number },
): void {
  writer.text(lock)
  writer.u53(lease)
  writer.u53(to)
}

/** The part of a transaction that makes it fail unless this fencing token is still valid. */
export function fencePart(name: string, token: number, isHome: boolean): Part {
  return { kind: LEASE_COMMAND.fence, encode: (writer) => encodeFence(writer, name, token, isHome) }
}

export function encodeFence(writer: ByteWriter, name: string, token: number, isHome: boolean): void {
  writer.text(name)
  writer.u53(token)
  writer.u8(isHome ? 1 : 0)
}

/** The part of a transaction that attaches a key to a lease. It comes with the `set` of the key. */
export function attachPart(map: string, key: string, lease: number): Part {
  return {
    kind: LEASE_COMMAND.attach,
    encode(writer) {
      writer.text(map)
      writer.text(key)
      writer.u53(lease)
    },
  }
}

export function encodeLockQuery(writer: ByteWriter, lock: string): void {
  writer.u8(LEASE_QUERY.lock)
  writer.text(lock)
}

export function encodeVerify(writer: ByteWriter, lock: string, token: number): void {
  writer.u8(LEASE_QUERY.verify)
  writer.text(lock)
  writer.u53(token)
}

export function encodeLocks(writer: ByteWriter, after: string, limit: number): void {
  writer.u8(LEASE_QUERY.locks)
  writer.text(after)
  writer.u32(limit)
}

export interface LocksPage {
  readonly locks: readonly { readonly name: string; readonly state: LockState }[]
  readonly hasMore: boolean
}

export function decodeLocks(reply: Uint8Array): LocksPage {
  const reader = new ByteReader(reply, ANSWER_HEAD_BYTES)
  const hasMore = reader.u8() === 1
  const locks: { name: string; state: LockState }[] = []
  for (let left = reader.u32(); left > 0; left--) {
    locks.push({ name: reader.text(), state: decodeLockState(reader.blob()) })
  }
  return { locks, hasMore }
}

/** The state of a lock, to be encoded. The encoder reads the lists only as far as they fit into the limit. */
export interface LockSource {
  readonly of: number
  readonly holding: number
  readonly waiting: number
  readonly holders: Iterable<LockClaim>
  readonly waiters: Iterable<LockClaim>
}

/**
 * Writes the state of a lock.
 *
 * @param isBrief lists at most one waiting caller, for clients that only want to know the holders
 */
export function encodeLockState(writer: ByteWriter, state: LockSource, isBrief = false): void {
  const start = writer.length
  writer.u32(state.of)
  writer.u32(state.holding)
  writer.u32(state.waiting)
  encodeClaims(writer, state.holders, start + LOCK_STATE_LIMIT_BYTES / 2)
  encodeClaims(writer, state.waiters, isBrief ? 0 : start + LOCK_STATE_LIMIT_BYTES)
}

/** The `value` of each claim is a view of `state`, not a copy. */
export function decodeLockState(state: Uint8Array): LockState {
  const reader = new ByteReader(state)
  const [of, holding, waiting] = [reader.u32(), reader.u32(), reader.u32()]
  return { of, holding, waiting, holders: decodeClaims(reader), waiters: decodeClaims(reader) }
}

/** Writes a list of holders or waiting callers up to the limit of bytes, but at least one if there is any. */
function encodeClaims(writer: ByteWriter, claims: Iterable<LockClaim>, until: number): void {
  const start = writer.length
  let count = 0
  writer.u32(count)
  for (const { lease, number, permits, value } of claims) {
    if (count > 0 && writer.length >= until) break
    writer.u53(lease)
    writer.u53(number)
    writer.u32(permits)
    writer.blob(value)
    count++
  }
  writer.patchU32(start, count)
}

function decodeClaims(reader: ByteReader): readonly LockClaim[] {
  const claims: LockClaim[] = []
  for (let left = reader.u32(); left > 0; left--) {
    claims.push({ lease: reader.u53(), number: reader.u53(), permits: reader.u32(), value: reader.blob() })
  }
  return claims
}

export function encodeEphemeral(writer: ByteWriter, lease: number, isNear: boolean): void {
  encodeLease(writer, lease)
  writer.u8(Number(isNear))
}
