/** The part of etcd's API that the driver uses, with the numbers of its fields (`rpc.proto` and `kv.proto` of etcd 3.4). */

import { Fields, type Message } from './protobuf.ts'

/**
 * The methods that the driver calls, and whether each changes something. A member without a leader answers only the
 * local ones.
 */
export const METHODS = {
  range: { path: '/etcdserverpb.KV/Range', isWrite: false },
  localRange: { path: '/etcdserverpb.KV/Range', isWrite: false, isLocal: true },
  put: { path: '/etcdserverpb.KV/Put', isWrite: true },
  deleteRange: { path: '/etcdserverpb.KV/DeleteRange', isWrite: true },
  transaction: { path: '/etcdserverpb.KV/Txn', isWrite: true },
  /** An unused lease ends by itself, so a repeated request does no harm. */
  grantLease: { path: '/etcdserverpb.Lease/LeaseGrant', isWrite: false },
  renewLease: { path: '/etcdserverpb.Lease/LeaseKeepAlive', isWrite: false },
  revokeLease: { path: '/etcdserverpb.Lease/LeaseRevoke', isWrite: false },
  watch: { path: '/etcdserverpb.Watch/Watch', isWrite: false },
  members: { path: '/etcdserverpb.Cluster/MemberList', isWrite: false, isLocal: true },
  status: { path: '/etcdserverpb.Maintenance/Status', isWrite: false, isLocal: true },
  authenticate: { path: '/etcdserverpb.Auth/Authenticate', isWrite: false },
} as const
export type Method = (typeof METHODS)[keyof typeof METHODS]

/** Keys from `from` (included) to `until` (excluded), in the order of their bytes. */
export interface Range {
  readonly from: string
  readonly until: string
}

export interface StoredKey {
  readonly key: string
  readonly value: Uint8Array
  /** The revision of etcd that created the key. */
  readonly created: bigint
  /** The revision of etcd that changed the key last. */
  readonly changed: bigint
}

interface RangeOptions {
  readonly limit?: number
  /** Whether the member answers from its own data, which may be outdated. */
  readonly isLocal?: boolean
  readonly what?: 'keys' | 'count'
}

export function rangeRequest(range: string | Range, options: RangeOptions = {}): Message {
  const [from, until] = typeof range === 'string' ? [range, undefined] : [range.from, range.until]
  return [
    [1, from],
    [2, until],
    [3, options.limit],
    [7, options.isLocal],
    [8, options.what === 'keys'],
    [9, options.what === 'count'],
  ]
}

export function keysOf(answer: Fields): StoredKey[] {
  return answer.messages(2).map(storedKey)
}

export function countOf(answer: Fields): number {
  return Number(answer.number(4))
}

export function deleteRequest({ from, until }: Range): Message {
  return [
    [1, from],
    [2, until],
  ]
}

/** Returns how many keys a `deleteRequest` has deleted. */
export function deletedOf(answer: Fields): number {
  return Number(answer.number(2))
}

function storedKey(fields: Fields): StoredKey {
  // The value gets a buffer of its own, because callers may change it.
  const value = new Uint8Array(fields.bytes(5))
  return { key: fields.text(1), value, created: fields.number(2), changed: fields.number(3) }
}

/** The revision that the whole store had when etcd answered. */
export function revisionOf(answer: Fields): bigint {
  return answer.message(1).number(3)
}

export function putRequest(key: string, value: Uint8Array, lease?: bigint): Message {
  return [
    [1, key],
    [2, value],
    [3, lease],
  ]
}

/** The steps that a transaction of etcd can have. */
export const step = {
  /** Changes the value of a key, which keeps its lease. */
  replace: (key: string, value: Uint8Array): Message => [[2, [...putRequest(key, value), [6, true]]]],
  range: (range: string | Range): Message => [[1, rangeRequest(range)]],
  put: (key: string, value: Uint8Array, lease?: bigint): Message => [[2, putRequest(key, value, lease)]],
  delete: (key: string): Message => [[3, [[1, key]]]],
} as const

/**
 * The conditions that a transaction of etcd can have. For a range, each of its keys must fulfil the condition; an empty
 * range does.
 */
export const condition = {
  /** Whether this revision changed the key last; 0 if the key must be absent. */
  changedAt: (key: string, revision: bigint): Message =>
    comparison(EQUAL, CHANGED, [
      [3, key],
      [6, revision],
    ]),
  exists: (key: string): Message =>
    comparison(GREATER, CREATED, [
      [3, key],
      [5, 0n],
    ]),
  isEmpty: ({ from, until }: Range): Message =>
    comparison(LESS, CREATED, [
      [3, from],
      [64, until],
      [5, 0n],
    ]),
} as const
const [EQUAL, GREATER, LESS] = [0, 1, 2]
const [CREATED, CHANGED] = [1, 2]

function comparison(result: number, target: number, rest: Message): Message {
  return [[1, result], [2, target], ...rest]
}

export interface Transaction {
  readonly conditions: readonly Message[]
  readonly steps: readonly Message[]
  /** The steps that run if a condition does not hold. */
  readonly otherwise: readonly Message[]
}

export function transactionRequest({ conditions, steps, otherwise }: Transaction): Message {
  return [
    ...conditions.map((each) => [1, each] as const),
    ...steps.map((each) => [2, each] as const),
    ...otherwise.map((each) => [3, each] as const),
  ]
}

export interface TransactionAnswer {
  readonly revision: bigint
  /** Whether all conditions of the transaction held. */
  readonly succeeded: boolean
  /** For each step of type `range` the keys that it found. */
  readonly found: readonly StoredKey[][]
  /** For each step of type `delete` whether the key existed. */
  readonly deleted: readonly boolean[]
}

export function transactionAnswer(answer: Fields): TransactionAnswer {
  const steps = answer.messages(3)
  return {
    revision: revisionOf(answer),
    succeeded: answer.isTrue(2),
    found: steps.filter((each) => each.has(1)).map((each) => keysOf(each.message(1))),
    deleted: steps.filter((each) => each.has(3)).map((each) => each.message(3).isTrue(2)),
  }
}

export function leaseRequest(id: bigint): Message {
  return [[1, id]]
}

/**
 * Encodes a request for a lease.
 *
 * @param seconds after which the lease ends if nobody renews it
 */
export function grantRequest(seconds: number): Message {
  return [[1, seconds]]
}

/** Reads a lease and the seconds that it has left: 0 if it has ended. */
export function leaseOf(answer: Fields): { readonly id: bigint; readonly seconds: number } {
  return { id: answer.number(2), seconds: Number(answer.number(3)) }
}

/** Asks etcd to report its revision even while no key changes. */
export function watchRequest({ from, until }: Range, start: bigint | undefined): Message {
  const watch: Message = [
    [1, from],
    [2, until],
    [3, start],
    [4, true],
  ]
  return [[1, watch]]
}

export interface WatchAnswer {
  readonly revision: bigint
  readonly isFirst: boolean
  /** Why etcd ended the watch. */
  readonly end: string | undefined
  /** The oldest revision that etcd keeps, if the watch needs an older one. */
  readonly compactedTo: bigint
  readonly events: readonly KeyEvent[]
}

export interface KeyEvent {
  readonly isDelete: boolean
  readonly stored: StoredKey
}

export function watchAnswer(bytes: Buffer): WatchAnswer {
  const answer = new Fields(bytes)
  return {
    revision: revisionOf(answer),
    isFirst: answer.isTrue(3),
    end: answer.isTrue(4) ? answer.text(6) : undefined,
    compactedTo: answer.number(5),
    events: answer.messages(11).map((event) => ({ isDelete: event.isTrue(1), stored: storedKey(event.message(2)) })),
  }
}

/** All keys that begin with `folder`, which ends with `/`: in ASCII, `0` follows `/`. */
export function below(folder: string): Range {
  return { from: folder, until: `${folder.slice(0, -1)}0` }
}
