/** Commands of leases, locks and transactions for tests of the machine. */

import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { COMMAND, COMMAND_HEAD_BYTES, decodeGetReply } from '../../../../../../src/native/format/command/command.ts'
import {
  type AcquireCommand,
  attachPart,
  decodeLockState,
  decodeLocks,
  encodeAcquire,
  encodeGrant,
  encodeLease,
  encodeLetGo,
  encodeLockQuery,
  encodeLocks,
  encodeVerify,
  LEASE_COMMAND,
  type LockState,
} from '../../../../../../src/native/format/command/lease.ts'
import { encodeTransaction, type Part } from '../../../../../../src/native/format/command/transaction.ts'
import { anyone, bytes, command } from '../operations.ts'

export const granting = (lease: number, envelope = anyone, ttlMs = 10_000) =>
  command(LEASE_COMMAND.grant, (writer) => encodeGrant(writer, lease, ttlMs), envelope)
export const revoking = (lease: number) => command(LEASE_COMMAND.revoke, (writer) => encodeLease(writer, lease))
export const expiring = (lease: number) => command(LEASE_COMMAND.leaseExpire, (writer) => encodeLease(writer, lease))
export const acquiring = (lock: string, lease: number, more: Partial<AcquireCommand> = {}, envelope = anyone) =>
  command(LEASE_COMMAND.acquire, (writer) => encodeAcquire(writer, { ...mutex(lock, lease), ...more }), envelope)
export const lettingGo = (lock: string, lease: number, to = 0) =>
  command(LEASE_COMMAND.letGo, (writer) => encodeLetGo(writer, { lock, lease, to }))
export const together = (parts: readonly Part[], envelope = anyone) =>
  command(COMMAND.transaction, (writer) => encodeTransaction(writer, parts), envelope)

const mutex = (lock: string, lease: number): AcquireCommand => ({
  lock,
  lease,
  permits: 1,
  of: 1,
  wait: true,
  delayMs: 0,
  value: Uint8Array.of(lease),
})

/** A command without its head, as a part of a transaction. */
export function part(whole: Uint8Array): Part {
  return { kind: whole[0] ?? 0, encode: (writer) => writer.raw(whole.subarray(COMMAND_HEAD_BYTES)) }
}

export const revokePart = (lease: number): Part => ({
  kind: LEASE_COMMAND.revoke,
  encode: (writer) => encodeLease(writer, lease),
})

export const attaching = (key: string, lease: number) => attachPart('m', key, lease)

/** `[status, revision of the last change, state]` */
export const lockQuery = (shard: Shard, lock: string) =>
  shard.query(bytes((writer) => encodeLockQuery(writer, lock))).slice()

export function lockState(shard: Shard, lock: string): LockState | undefined {
  const { status, value } = decodeGetReply(lockQuery(shard, lock))
  return status === 'ok' ? decodeLockState(value) : undefined
}

export const holders = (shard: Shard, lock: string) => lockState(shard, lock)?.holders.map(({ lease }) => lease) ?? []
export const waiters = (shard: Shard, lock: string) => lockState(shard, lock)?.waiters.map(({ lease }) => lease) ?? []
export const tokenOf = (shard: Shard, lock: string) => lockState(shard, lock)?.holders.at(-1)?.number ?? 0

export function verify(shard: Shard, lock: string, token: number): { status: string; revision: number } {
  const { status, revision } = decodeGetReply(shard.query(bytes((writer) => encodeVerify(writer, lock, token))))
  return { status, revision }
}

export const locks = (shard: Shard, after = '', limit = 100) =>
  decodeLocks(shard.query(bytes((writer) => encodeLocks(writer, after, limit))))

export function restored(shard: Shard): Shard {
  const copy = new Shard()
  const frozen = shard.freeze()
  copy.restore(frozen.chunks())
  frozen.release()
  return copy
}
