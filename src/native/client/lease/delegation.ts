/** Carries out a delegation, in the renewer's thread and over its own connections. */

import { ByteWriter } from '../../../base/binary/bytes.ts'
import { type Millis, untilBeat } from '../../../base/time.ts'
import type { Renewals } from '../../../call/held-lease.ts'
import { encodeLease, readLeaseIds } from '../../format/command/lease.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { anyNodeVerb, requestVerb } from '../route/body.ts'
import { Operation, type Verb } from '../route/operation.ts'
import type { Delegation, Renewed } from '../route/renewer.ts'
import type { Router } from '../route/router.ts'

/** Extends leases. The answer lists those that do not exist any more. */
export const KEEP_ALIVE: Verb<readonly number[]> = {
  ...requestVerb(OPERATION.keepAlive, readLeaseIds),
  isRenewal: true,
}
const VOUCH: Verb<readonly number[]> = anyNodeVerb(OPERATION.vouch, () => [])

/** A program renews the locks of its entities at these beats: a third of their shortest ttl. */
export const LEASE_BEAT_MS: Millis = 1000 / 3
/** The part of the ttl after which a renewal is late. The program itself renews after a third at the latest. */
const LATE = 0.35
/** The renewer looks at multiples of this time, when the engine's thread is awake for its heartbeats. */
const LOOK_MS: Millis = 100

/** Renews whenever the program is late, until the delegation ends. */
export function runDelegation(router: Router, { renewed, ttl, pauseLimit }: Delegation, renewals: Renewals): void {
  const { clock, scheduler } = router
  const renew = async (now: number): Promise<void> => {
    const missing = await router.submit(renewalOf(renewed), { timeout: ttl })
    if (missing.length === 0) renewals.renewerSentAt = Math.max(renewals.renewerSentAt, now)
  }
  const look = (): void => {
    if (renewals.isEnded || router.isClosed) return
    const now = clock.now()
    const due = renewals.sentAt + ttl * LATE
    // A failed renewal needs no handling, because the next one follows in time.
    if (now >= due && now - renewals.answeredAt < pauseLimit) renew(now).catch(() => {})
    const pause = now < due ? due - now : ttl / 4
    scheduler.at(now + pause + untilBeat(clock.wallTime() + pause, LOOK_MS, 0), look)
  }
  look()
}

function renewalOf(renewed: Renewed): Operation<readonly number[]> {
  const writer = new ByteWriter(32)
  if ('program' in renewed) {
    writer.text(renewed.program)
    return new Operation(VOUCH, { value: writer.take() })
  }
  encodeLease(writer, renewed.lease)
  return new Operation(KEEP_ALIVE, { shard: renewed.shard, value: writer.take() })
}
