/**
 * The `share` workload: programs hold permits of a semaphore, read and write locks, and an office that they release or
 * hand over, and write under their tokens. Another program attaches keys to leases.
 */

import type { Office } from '../../src/api/data/lock/election.ts'
import type { Lock } from '../../src/api/data/lock/lock.ts'
import { defineMap } from '../../src/api/data/map/map.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { Millis } from '../../src/base/time.ts'
import type { Program, ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import { checkLocks } from './check/lock.ts'
import { CALL_MS, type HoldParts, LockHold, type LockLog, registers, type Share } from './lock-hold.ts'
import { attempt, auditor, producer, type Workload, type WorkloadPorts } from './workload.ts'

const HOLDERS = 6
/** The number of shares of the read and write lock: a reader takes one, a writer all. */
const SHARES = HOLDERS + 2
/** How long a candidate waits for the office: longer than all other candidates together hold it. */
const OFFICE_MS: Millis = 60_000
/** How long a candidate takes to get a place in the queue for the office, in a run without faults. */
const ENQUEUE_MS: Millis = 500
/** The mean pause of a program between a release and the next request. */
const PAUSE_MS: Millis = 100

export function shareWorkload({ scenario, random, coverage }: WorkloadPorts): Workload {
  const lockDelay = random.next() < 0.3 ? random.below(1000) : 0
  const ttl = 1000 + random.below(3000)
  const terms = { ttl, lockDelay, permits: 1 + random.below(4), isBeside: random.next() < 0.5 }
  // Expect quiet only without faults and with long leases: a lease that is shorter than some round trips expires
  // without any fault, together with the candidate's place in line.
  const isQuiet = scenario.faults.length === 0 && terms.ttl > 20 * scenario.network.delayMs[1]
  const log: ShareLog = { events: [], coverage, working: new Set(), isAudited: false, waiting: new Map() }
  const rules = { terms, isQuiet }
  return {
    programs: [
      auditorOf(log, rules),
      ...Array.from({ length: HOLDERS }, (_, at) => holderOf(at, log, rules)),
      keeper(log, ttl, PAUSE_MS),
    ],
    isDone: () => log.isAudited,
    judge: () => checkLocks(log.events),
    history: log.events,
  }
}

interface ShareLog extends LockLog {
  /** The candidates for the office, and since when they have waited. */
  readonly waiting: Map<string, Millis>
}

interface Terms {
  readonly ttl: Millis
  readonly lockDelay: Millis
  readonly permits: number
  /** Whether the semaphore and the lock are in the shard of the register that is written under them. */
  readonly isBeside: boolean
}

interface Rules {
  readonly terms: Terms
  readonly isQuiet: boolean
}

interface Parts extends HoldParts {
  readonly log: ShareLog
}

function holderOf(number: number, log: ShareLog, rules: Rules): ReturnType<typeof producer> {
  return producer(`holder-${number}`, {
    working: log.working,
    pauseMs: PAUSE_MS,
    make(context, _, troupe) {
      const holder = new Holder({ troupe, context, log }, rules)
      const kind = context.random.below(5)
      if (kind < 2) return holder.permit()
      return kind < 4 ? holder.book(context.random.next() < 0.6) : holder.office()
    },
  })
}

/**
 * Creates the program that checks after the faults that all permits, the lock and the office are free, so nothing
 * stayed taken.
 */
function auditorOf(log: ShareLog, rules: Rules): ReturnType<typeof auditor> {
  return auditor(log, async (troupe, context) => {
    const holder = new Holder({ troupe, context, log }, rules)
    for (let all = false; !all;) {
      const permits = await Promise.all(Array.from({ length: rules.terms.permits }, () => holder.take('gate')))
      all = permits.every((lock) => lock !== undefined)
      await Promise.all(
        permits.map(async (lock) => lock === undefined || (await attempt(lock.release({ timeout: CALL_MS })))),
      )
    }
    while (!(await holder.book(false)));
    while (!(await holder.office()));
  })
}

/** Acquires the semaphore ("gate"), the read and write lock ("book") and the office for one program. */
class Holder {
  readonly #parts: Parts
  readonly #rules: Rules

  constructor(parts: Parts, rules: Rules) {
    this.#parts = parts
    this.#rules = rules
  }

  async permit(): Promise<boolean> {
    const { permits: of } = this.#rules.terms
    const asked = this.#parts.context.now()
    const lock = await this.take('gate')
    if (lock !== undefined) await this.#keep(this.#hold(lock, { name: 'gate', permits: 1, of }, asked))
    return lock !== undefined
  }

  async book(isShared: boolean): Promise<boolean> {
    const asked = this.#parts.context.now()
    const lock = await this.take('book', isShared)
    const share = { name: 'book', permits: isShared ? 1 : SHARES, of: SHARES }
    if (lock !== undefined) await this.#keep(this.#hold(lock, share, asked))
    return lock !== undefined
  }

  async office(): Promise<boolean> {
    const { troupe, context, log } = this.#parts
    const { name, now, random } = context
    const { ttl } = this.#rules.terms
    const asked = now()
    log.waiting.set(name, asked)
    const campaign = troupe.campaign('office', { ttl, candidate: name, timeout: OFFICE_MS })
    const got = await attempt(campaign, 'LEASE_LOST')
    log.waiting.delete(name)
    if (got.outcome !== 'ok') return false
    const hold = this.#hold(got.value, { name: 'office', permits: 1, of: 1 }, asked)
    if (random.next() < 0.5) await this.#keep(hold)
    else await this.#handOver(hold)
    return true
  }

  async take(name: 'gate' | 'book', shared = false): Promise<Lock | undefined> {
    const { troupe, context } = this.#parts
    const { random } = context
    const { ttl, lockDelay, permits, isBeside } = this.#rules.terms
    const place = isBeside ? { with: { map: registers, key: name } } : {}
    const options = { ttl, lockDelay, timeout: 1000 + random.below(10_000), wait: random.next() < 0.9, ...place }
    const asked = name === 'gate' ? troupe.semaphore(name, permits, options) : troupe.lock(name, { ...options, shared })
    const got = await attempt(asked, 'LOCKED', 'LEASE_LOST')
    return got.outcome === 'ok' ? got.value : undefined
  }

  #hold<Held extends Lock>(lock: Held, share: Share, asked: Millis): LockHold<Held> {
    return new LockHold(lock, share, asked, this.#parts)
  }

  async #handOver(hold: LockHold<Office>): Promise<void> {
    const { context, log } = this.#parts
    const { random, now } = context
    await hold.stay(random.below(400))
    const others = [...log.waiting]
    const [candidate, since] = others[random.below(others.length)] ?? ['nobody', now()]
    const { lock, token } = hold.grant
    if (this.#rules.isQuiet && now() - since > ENQUEUE_MS) log.events.push({ type: 'handover', lock, token, candidate })
    hold.leave()
    await attempt(hold.lock.handover(candidate, { timeout: CALL_MS }))
  }

  /**
   * Writes under the lock and releases it. Some holders stay until the lock expires, and some write after the release.
   */
  async #keep(hold: LockHold): Promise<void> {
    const { random, sleep } = this.#parts.context
    const { ttl } = this.#rules.terms
    for (let writes = random.below(3); writes > 0; writes--) {
      if (random.next() < 0.5) await hold.write({ count: writes })
      else await hold.send()
      await hold.stay(random.below(200))
    }
    await hold.stay(random.next() < 0.9 ? random.below(500) : random.below(2 * ttl))
    await hold.release()
    if (random.next() >= 0.2) return
    await sleep(random.below(ttl))
    if (random.next() < 0.5) await hold.write({ count: 0 })
    else await hold.send()
  }
}

const attached = defineMap<string>('attached')
/** A character that decoders drop at the start of a text, unless they are told not to. */
const BYTE_ORDER_MARK = '\uFEFF'

/**
 * Attaches keys to a lease, then writes one of these keys again without the lease: only that key may survive the lease.
 */
function keeper(log: LockLog, ttl: Millis, pauseMs: Millis): Program {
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
