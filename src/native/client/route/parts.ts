/** Encodes the parts of transactions: changes of keys, conditions and fences. */

import type { Effect, Expectation, Fence, TransactionEffect } from '../../../contract/contract.ts'
import { COMMAND, encodeDelete } from '../../format/command/command.ts'
import { encodeWrite, kindOfWrite, lifetimeOf } from '../../format/command/key.ts'
import { fencePart, placeOfLock } from '../../format/command/lease.ts'
import { LEVEL_0_6 } from '../../format/command/level.ts'
import { encodeSplice } from '../../format/command/splice.ts'
import type { Part } from '../../format/command/transaction.ts'
import type { Router } from './router.ts'

export type ChangeEffect = Extract<Effect, { type: 'set' | 'delete' }>

export function changePart(change: ChangeEffect): Part {
  const { map, key } = change
  const ifRevision = revisionNumber(change.ifRevision)
  if (change.type === 'delete')
    return { kind: COMMAND.delete, encode: (writer) => encodeDelete(writer, { map, key, ifRevision }) }
  const write = { map, key, value: change.value, ifRevision, lifetime: lifetimeOf(change) }
  return { kind: kindOfWrite(write), encode: (writer) => encodeWrite(writer, write) }
}

/** Encodes a changed value by the parts that differ, where these parts are known. */
export function splicePart(change: Extract<TransactionEffect, { type: 'set' }>): Part {
  const { map, key, hunks } = change
  const ifRevision = revisionNumber(change.ifRevision)
  if (hunks === undefined || ifRevision === undefined || lifetimeOf(change) !== 0) return changePart(change)
  return { kind: COMMAND.splice, encode: (writer) => encodeSplice(writer, { map, key, ifRevision, hunks }) }
}

/** Turns a revision into the number that shards store. A revision above the safe integers never matches. */
export function revisionNumber(revision: bigint | undefined): number | undefined {
  if (revision === undefined) return undefined
  return revision >= 0n && revision < NEVER ? Number(revision) : Number(NEVER)
}

/** Encodes a condition that changes nothing. */
export function expectPart({ map, key, ifRevision }: Expectation): Part {
  const expected = { map, key, ifRevision: revisionNumber(ifRevision) }
  return { kind: COMMAND.expect, encode: (writer) => encodeDelete(writer, expected) }
}

const NEVER = BigInt(Number.MAX_SAFE_INTEGER)

/** Encodes a fence as a part of a transaction in this shard. The driver must know the shards already. */
export function fenceOf(router: Router, fence: Fence, shard: number): Part {
  return fencePart(fence.name, tokenNumber(fence.token), shardOfLock(router, fence) === shard)
}

export function shardOfLock(router: Router, { name }: Fence): number {
  const { map, key } = placeOfLock(name)
  return router.shardOf(map, key)
}

/** Below level 7, programs of version 0.5.0 rely on the highest token that a hash shard has seen. */
export function tokenParts(router: Router, fence: Fence | undefined, shard: number): readonly Part[] {
  const isNeeded = fence !== undefined && router.sessions.level < LEVEL_0_6 && shard < router.shards.length
  return isNeeded ? [fenceOf(router, fence, shard)] : []
}

/**
 * Turns a fencing token into the number that shards store. A token above the safe integers was never granted, and
 * becomes 0, the oldest.
 */
export function tokenNumber(token: bigint): number {
  return token > 0n && token <= BigInt(Number.MAX_SAFE_INTEGER) ? Number(token) : 0
}
