/** The state of a lock, as the lock's keys in etcd show it. */

import type { AcquireOptions, LockStatus } from '../../contract/contract.ts'
import type { StoredKey } from './api.ts'
import type { LockNames } from './names.ts'
import { encodeMessage, Fields } from './protobuf.ts'

/** A process that holds the lock or waits for it. */
export interface Candidate {
  readonly at: string
  readonly permits: number
  readonly of: number
  readonly value: Uint8Array
  /** Whether a former holder of the office has named this candidate as its successor. */
  readonly isNext: boolean
  readonly created: bigint
  readonly changed: bigint
}

export interface LockState {
  /** The revision of the latest grant; 0 if the lock was not in use. */
  readonly lastGrant: bigint
  readonly holders: readonly Candidate[]
  /** The processes that wait for the lock, in the order in which they get it. */
  readonly waiters: readonly Candidate[]
}

type Share = Pick<AcquireOptions, 'permits' | 'of' | 'value'>

export function encodeCandidate({ permits, of, value }: Share, isNext = false): Uint8Array {
  return encodeMessage([
    [1, permits],
    [2, of],
    [3, value],
    [4, isNext],
  ])
}

function candidate({ key, value, created, changed }: StoredKey): Candidate {
  const fields = new Fields(Buffer.from(value))
  const [permits, of] = [Number(fields.number(1)), Number(fields.number(2))]
  return { at: key, permits, of, value: new Uint8Array(fields.bytes(3)), isNext: fields.isTrue(4), created, changed }
}

export function lockState(names: LockNames, keys: readonly StoredKey[]): LockState {
  const below = (folder: string): Candidate[] => keys.filter(({ key }) => key.startsWith(folder)).map(candidate)
  return {
    lastGrant: keys.find(({ key }) => key === names.last)?.changed ?? 0n,
    holders: below(names.holders.from),
    waiters: below(names.waiters.from).sort(byPlaceInLine),
  }
}

function byPlaceInLine(one: Candidate, other: Candidate): number {
  if (one.isNext !== other.isNext) return one.isNext ? -1 : 1
  return one.created < other.created ? -1 : 1
}

export function permitsOf(candidates: readonly Candidate[]): number {
  return candidates.reduce((sum, { permits }) => sum + permits, 0)
}

export function lockStatus(name: string, { holders, waiters }: LockState): LockStatus {
  const shown = holders.map(({ at, value, permits }) => ({
    token: BigInt(at.slice(at.lastIndexOf('/') + 1)),
    value,
    permits,
  }))
  return { name, holders: shown, waiting: waiters.length }
}
