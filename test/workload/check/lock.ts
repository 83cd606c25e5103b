/** Checks locks and elections: no two holders at once, and no write that a fence should have refused. */

import { required } from '../../../src/base/assert.ts'
import type { Millis } from '../../../src/base/time.ts'

/** The time in which a program held a lock or an office. */
export interface GrantRecord {
  readonly type: 'grant'
  readonly lock: string
  readonly holder: string
  readonly token: bigint
  /** How many of the lock's permits the holder takes, out of `of`; an exclusive holder takes all. */
  readonly permits: number
  readonly of: number
  readonly askedAt: Millis
  readonly grantedAt: Millis
  /** The last time at which the running holder saw that its signal had not aborted, before it released the lock. */
  heldAt: Millis
  /** When the release of the lock was confirmed; Infinity if it never was. */
  releasedAt: Millis
}

/** A write under a lock's token, to a register of a map or to a queue. */
export interface FencedRecord {
  readonly type: 'fenced'
  readonly lock: string
  /** The register or queue that was written. The order of accepted writes in one place is known. */
  readonly place: string
  readonly token: bigint
  /** The new value of an incremented register, which is unique; undefined for other writes. */
  readonly count: number | undefined
  readonly invokedAt: Millis
  returnedAt: Millis
  outcome: 'ok' | 'failed' | 'unknown' | 'fenced'
  /**
   * Where the write is in the order of its place: the revision of a register, or the number of a message in a queue.
   */
  position: bigint | undefined
}

/** The answer to the question whether a token is held. */
export interface VerifyRecord {
  readonly type: 'verify'
  readonly lock: string
  readonly token: bigint
  readonly invokedAt: Millis
  readonly isHeld: boolean
}

export interface HandoverRecord {
  readonly type: 'handover'
  readonly lock: string
  readonly token: bigint
  readonly candidate: string
}

/** The value of a register at the end of the simulation. */
export interface FinalRecord {
  readonly type: 'final'
  readonly place: string
  readonly count: number
}

/** A key that was attached to a lease, after the end of the lease. */
export interface AttachedRecord {
  readonly type: 'attached'
  readonly key: string
  /** Whether the key was written again without the lease, and so was no longer attached. */
  readonly isKept: boolean
  readonly isThere: boolean
}

export type LockEvent = GrantRecord | FencedRecord | VerifyRecord | FinalRecord | HandoverRecord | AttachedRecord

/** Checks the history of locks and elections. Returns a sentence for each broken promise. */
export function checkLocks(history: readonly LockEvent[]): readonly string[] {
  const grants = Map.groupBy(
    history.filter((event) => event.type === 'grant'),
    ({ lock }) => lock,
  )
  const writes = Map.groupBy(
    history.filter((event) => event.type === 'fenced'),
    ({ place }) => place,
  )
  const grantOf: GrantOf = ({ lock, token }) => grants.get(lock)?.find((grant) => grant.token === token)
  const finals = history.filter((event) => event.type === 'final')
  return [
    ...[...grants.values()].flatMap(checkGrants),
    ...[...writes.values()].flatMap((ofPlace) => checkFences(ofPlace, grantOf)),
    ...history.flatMap((event) => (event.type === 'fenced' ? checkFence(event, grants.get(event.lock) ?? []) : [])),
    ...history.flatMap((event) => (event.type === 'verify' ? checkVerified(event, grants.get(event.lock) ?? []) : [])),
    ...history.flatMap((event) =>
      event.type === 'handover' ? checkHandover(event, grants.get(event.lock) ?? []) : [],
    ),
    ...finals.flatMap((final) => checkFinal(final, writes.get(final.place) ?? [])),
    ...history.flatMap((event) => (event.type === 'attached' ? checkAttached(event) : [])),
  ]
}

/**
 * Checks that each token has one holder, and that tokens grow. No holder overlaps with one that excludes it, and
 * together they never exceed the permits.
 */
function checkGrants(grants: readonly GrantRecord[]): string[] {
  const broken: string[] = []
  for (const grant of grants) {
    const { lock, holder, token, grantedAt } = grant
    const others = grants.filter((other) => other !== grant)
    const twin = others.find((other) => other.token === token)
    if (twin !== undefined) broken.push(`${holder} and ${twin.holder} got ${lock} as ${token}`)
    const since = `${holder} (${token}) since ${grantedAt.toFixed(1)}`
    const late = others.find((other) => other.token < token && excludes(other, grant) && other.heldAt > grantedAt)
    if (late !== undefined) {
      broken.push(`${lock} was held by two: ${late.holder} (${late.token}) until ${late.heldAt.toFixed(1)}, ${since}`)
    }
    const beside = others.filter((other) => other.grantedAt <= grantedAt && other.heldAt > grantedAt)
    const taken = beside.reduce((sum, { permits }) => sum + permits, grant.permits)
    if (taken > grant.of) broken.push(`${lock} was held ${taken} times of ${grant.of}: ${since}`)
  }
  let newest: GrantRecord | undefined
  const byReturn = [...grants].sort((a, b) => a.grantedAt - b.grantedAt)
  let returned = 0
  for (const grant of [...grants].sort((a, b) => a.askedAt - b.askedAt)) {
    for (
      let next = byReturn[returned];
      next !== undefined && next.grantedAt < grant.askedAt;
      next = byReturn[++returned]
    ) {
      if (newest === undefined || next.token > newest.token) newest = next
    }
    if (newest !== undefined && newest.token >= grant.token) {
      broken.push(`${grant.lock} was given as ${grant.token} after it had been given as ${newest.token}`)
    }
  }
  return broken
}

function mayExclude(one: GrantRecord, other: GrantRecord | undefined): boolean {
  return other === undefined || excludes(one, other)
}

function excludes(one: GrantRecord, other: GrantRecord): boolean {
  return one.permits + other.permits > other.of
}

type GrantOf = (write: FencedRecord) => GrantRecord | undefined

/**
 * Checks that no accepted write in a place has an older token than an earlier write, unless both tokens may be held at
 * once, and that no increment is lost.
 */
function checkFences(writes: readonly FencedRecord[], grantOf: GrantOf): string[] {
  const broken: string[] = []
  const accepted = writes.filter(({ outcome, position }) => outcome === 'ok' && position !== undefined)
  accepted.sort((a, b) => compare(required(a.position, 'a position'), required(b.position, 'a position')))
  /** The first write of each token. */
  const before: FencedRecord[] = []
  let count = 0
  for (const write of accepted) {
    const grant = grantOf(write)
    const newer = before.find(
      (other) => write.token < other.token && (grant === undefined || mayExclude(grant, grantOf(other))),
    )
    if (newer !== undefined) {
      broken.push(
        `${write.place} accepted token ${write.token} at ${write.position}, after ${newer.token} at ${newer.position}`,
      )
    }
    if (before.every(({ token }) => token !== write.token)) before.push(write)
    if (write.count === undefined) continue
    if (write.count <= count)
      broken.push(`${write.place} was counted to ${write.count} after ${count}: an update was lost`)
    count = Math.max(count, write.count)
  }
  return broken
}

/** Checks that the writes of a holder are accepted, and none after its release or after the lock has passed on. */
function checkFence(write: FencedRecord, grants: readonly GrantRecord[]): string[] {
  const { place, token, outcome, invokedAt, returnedAt } = write
  const grant = grants.find((one) => one.token === token)
  if (grant === undefined) return []
  if (outcome === 'fenced' && grant.heldAt > returnedAt) {
    return [`${place} refused token ${token} at ${returnedAt}, which was held until ${grant.heldAt}`]
  }
  if (outcome !== 'ok') return []
  if (invokedAt > grant.releasedAt) {
    return [`${place} accepted token ${token} at ${invokedAt}, which was released by ${grant.releasedAt}`]
  }
  const next = grants.find((other) => other.token > token && excludes(grant, other) && other.grantedAt < invokedAt)
  return next === undefined ? [] : [`${place} accepted token ${token} at ${invokedAt}, after ${next.token} was granted`]
}

/** Checks that a token does not count as held once a newer one was granted. */
function checkVerified({ lock, token, invokedAt, isHeld }: VerifyRecord, grants: readonly GrantRecord[]): string[] {
  const newer = grants.find((grant) => grant.token > token && grant.grantedAt < invokedAt)
  if (!isHeld || newer === undefined) return []
  return [`${lock} was reported as held with token ${token} after ${newer.holder} got it as ${newer.token}`]
}

/** Checks that the candidate of a handover is the next holder. */
function checkHandover({ lock, token, candidate }: HandoverRecord, grants: readonly GrantRecord[]): string[] {
  const [next] = grants.filter((grant) => grant.token > token).sort((a, b) => compare(a.token, b.token))
  if (next === undefined || next.holder === candidate) return []
  return [`${lock} was handed over to ${candidate} by ${token}, and ${next.holder} got it as ${next.token}`]
}

/** Checks that the end of a lease deletes its keys, and no others. */
function checkAttached({ key, isKept, isThere }: AttachedRecord): string[] {
  if (isKept === isThere) return []
  return [isThere ? `${key} survived its lease` : `${key} was deleted with a lease to which it no longer belonged`]
}

function checkFinal({ place, count }: FinalRecord, writes: readonly FencedRecord[]): string[] {
  const counts = (outcome: FencedRecord['outcome']): number[] =>
    writes.flatMap((write) => (write.outcome === outcome && write.count !== undefined ? [write.count] : []))
  const least = Math.max(0, ...counts('ok'))
  if (count < least) return [`${place} ended at ${count}, and had been counted to ${least}`]
  if (count > least && !counts('unknown').includes(count)) return [`${place} ended at ${count}, which nobody wrote`]
  return []
}

function compare(a: bigint, b: bigint): number {
  return a < b ? -1 : a > b ? 1 : 0
}
