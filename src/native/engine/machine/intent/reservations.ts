/** The rules by which transactions get their turn in a shard: see docs/decisions/0089-transactions-take-turns.md. */

import { TURN_LIMIT_MS } from '../../../../base/limit.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import type { Reservation } from '../../../format/command/intent.ts'
import type { Claim, Claims } from './claims.ts'

/** The rank of a client before level 5. It holds intents while it waits, and those cannot give way. */
const FIRST = { rank: 0, turn: 0 } as const

/** Whether a claim is a reservation that holds its keys, and that no intent has taken over. */
export function isGranted({ state, usedBy }: Claim): boolean {
  return state === 'reserved' && usedBy === 0
}

/** Grants a ready reservation, or renews a granted one. */
export function grant(claim: Claim, { holdMs }: Reservation, time: LeaderMicros): void {
  claim.state = 'reserved'
  claim.until = time + Math.min(holdMs, TURN_LIMIT_MS) * 1000
}

/** Returns the ids of the reservations that have held their keys for their whole time. */
export function lapsedIn(claims: Claims, now: LeaderMicros): readonly number[] {
  const lapsed = [...claims.reservations()].filter((claim) => isGranted(claim) && claim.until <= now)
  return lapsed.flatMap(({ preparation }) => preparation?.id ?? [])
}

/**
 * Lets a `prepare` wait for its keys. If it adds keys to a running turn, it passes all claims that wait for this turn.
 * Behind them, the turn would wait for itself.
 */
export function enqueue(claims: Claims, claim: Claim): void {
  claims.addAhead(claim, claim.reservation === undefined ? [] : claims.ofTurn(claim.reservation.turn).filter(isGranted))
  overtake(claims, claim)
}

/**
 * Ends the reservations of later turns for which a new `prepare` would wait (wound-wait). Its client may hold keys of other
 * shards for which they wait. It also ends those of its own turn, which would never leave.
 */
function overtake(claims: Claims, newest: Claim): void {
  const own = newest.reservation ?? (newest.preparation?.isStrict === true ? undefined : FIRST)
  if (own === undefined) return
  const later = [...claims.reservations()].filter((claim) => claim !== newest && givesWay(claim, own))
  if (later.length === 0) return
  const awaited = claims.awaitedBy(newest)
  // The order of the tickets is the same on a replica that has loaded a snapshot.
  for (const claim of later.filter((one) => awaited.has(one)).sort((one, other) => one.ticket - other.ticket)) {
    if (claim.state === 'waiting') claims.dismiss(claim)
    else claims.remove(claim)
  }
}

function givesWay(claim: Claim, { rank, turn }: Omit<Reservation, 'holdMs'>): boolean {
  const { reservation, state } = claim
  if (reservation === undefined || (state !== 'waiting' && !isGranted(claim))) return false
  return reservation.rank === rank ? reservation.turn >= turn : reservation.rank > rank
}
