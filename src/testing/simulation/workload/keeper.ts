/**
 * Attaches keys to a lease, then writes one of these keys again without the lease: only that key may survive the lease.
 */

import { defineMap } from '../../../api/data/map/map.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'
import type { Millis } from '../../../base/time.ts'
import type { Program, ProgramContext } from '../cluster/program.ts'
import { attempt } from './attempt.ts'
import { CALL_MS, type LockLog } from './lock-hold.ts'
import { producer } from './producer.ts'

const attached = defineMap<string>('attached')
/** A character that decoders drop at the start of a text, unless they are told not to. */
const BYTE_ORDER_MARK = '\uFEFF'

export function keeper(log: LockLog, ttl: Millis, pauseMs: Millis): Program {
  return producer('keeper', {
    working: log.working,
    pauseMs,
    make: (context, number, troupe) => keep(`${context.name}.${number}`, troupe, { context, log, ttl }),
  })
}

interface KeeperParts {
  readonly context: ProgramContext
  readonly log: LockLog
  readonly ttl: Millis
}

/** Attaches keys to a lease. Gives up at the first call that fails, because the call may still be executed later. */
async function keep(name: string, troupe: Troupe, { context, log, ttl }: KeeperParts): Promise<void> {
  const options = { timeout: CALL_MS }
  const map = troupe.map(attached)
  const granted = await attempt(troupe.lease({ ttl, ...options }))
  if (granted.outcome !== 'ok') return
  const lease = granted.value
  const keys = [name, `${BYTE_ORDER_MARK}${name}`]
  const kept = keys[context.random.below(keys.length)] ?? name
  let isCertain = true
  for (const key of keys) {
    isCertain &&= (await attempt(lease.set(attached, key, 'leased', options), 'LEASE_LOST')).outcome === 'ok'
  }
  isCertain &&= (await attempt(map.set(kept, 'kept', options))).outcome === 'ok'
  // The keys of a lost lease are deleted a little later.
  isCertain &&= (await attempt(lease.end(options))).outcome === 'ok' && !lease.signal.aborted
  for (const key of isCertain ? keys : []) {
    const found = await attempt(map.get(key, options))
    if (found.outcome !== 'ok') continue
    log.events.push({ type: 'attached', key, isKept: key === kept, isThere: found.value !== undefined })
  }
  await attempt(map.delete(kept, options))
}
