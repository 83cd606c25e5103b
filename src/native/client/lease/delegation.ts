/** Carries out a delegation, in the renewer's thread and over its own connections. */

import { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import { encodeLease } from '../../format/command/lease.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { anyNodeVerb, requestVerb } from '../route/body.ts'
import { Operation, type Verb } from '../route/operation.ts'
import type { Delegation, Renewals, Renewed } from '../route/renewer.ts'
import type { Router } from '../route/router.ts'

/** Extends a lease. The answer lists the lease if it does not exist any more. */
export const KEEP_ALIVE: Verb<boolean> = {
  ...requestVerb(OPERATION.keepAlive, (bytes): boolean => new ByteReader(bytes).remaining === 0),
  isRenewal: true,
}
const VOUCH: Verb<boolean> = anyNodeVerb(OPERATION.vouch, () => true)

/** The part of the ttl after which a renewal is late. The program itself renews after a third at the latest. */
const LATE = 0.4

/** Renews whenever the program is late, until the delegation ends. */
export function runDelegation(router: Router, { renewed, ttl, pauseLimit }: Delegation, renewals: Renewals): void {
  const { clock, scheduler } = router
  const renew = async (now: number): Promise<void> => {
    const exists = await router.submit(renewalOf(renewed), { timeout: ttl })
    if (exists) renewals.renewerSentAt = Math.max(renewals.renewerSentAt, now)
  }
  const look = (): void => {
    if (renewals.isEnded || router.isClosed) return
    const now = clock.now()
    const due = renewals.sentAt + ttl * LATE
    // A failed renewal needs no handling, because the next one follows in time.
    if (now >= due && now - renewals.answeredAt < pauseLimit) renew(now).catch(() => {})
    scheduler.at(now < due ? due : now + ttl / 4, look)
  }
  look()
}

function renewalOf(renewed: Renewed): Operation<boolean> {
  const writer = new ByteWriter(32)
  if ('program' in renewed) {
    writer.text(renewed.program)
    return new Operation(VOUCH, { value: writer.take() })
  }
  encodeLease(writer, renewed.lease)
  return new Operation(KEEP_ALIVE, { shard: renewed.shard, value: writer.take() })
}
