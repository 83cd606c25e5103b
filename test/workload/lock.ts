/**
 * The `lock` workload: programs hold locks and an elected office, and write to maps and queues under their tokens, even
 * after they have lost them.
 */

import type { Lock } from '../../src/api/data/lock/lock.ts'
import type { Millis } from '../../src/base/time.ts'
import { checkLocks } from './check/lock.ts'
import { CALL_MS, CHECK_MS, type HoldParts, LockHold, type LockLog, registers, type Share } from './lock-hold.ts'
import { attempt, auditor, producer, untilOk, type Workload, type WorkloadPorts } from './workload.ts'

const CANDIDATES = 4
/** The names of two locks, and of an office that is elected. */
const NAMES = ['left', 'right', 'office'] as const
/** The mean pause of a program between a release and the next request for a lock. */
const PAUSE_MS: Millis = 150

export function lockWorkload({ random, coverage }: WorkloadPorts): Workload {
  const log: LockLog = { events: [], coverage, working: new Set(), isAudited: false }
  const ttl = 1000 + random.below(3000)
  const lockDelay = random.next() < 0.3 ? random.below(1000) : 0
  const terms = { ttl, lockDelay }
  return {
    programs: [auditorOf(log, terms), ...Array.from({ length: CANDIDATES }, (_, at) => candidate(at, log, terms))],
    isDone: () => log.isAudited,
    judge: () => checkLocks(log.events),
    history: log.events,
  }
}

interface Terms {
  readonly ttl: Millis
  readonly lockDelay: Millis
}

function candidate(number: number, log: LockLog, terms: Terms): ReturnType<typeof producer> {
  return producer(`candidate-${number}`, {
    working: log.working,
    pauseMs: PAUSE_MS,
    make(context, _, troupe) {
      const lock = NAMES[context.random.below(NAMES.length)] ?? NAMES[0]
      return new LockUse(lock, { troupe, context, log }).take(terms, 1 + context.random.below(8))
    },
  })
}

/**
 * Creates the program that checks after the faults that every lock can be acquired, and records the final value of its
 * register.
 */
function auditorOf(log: LockLog, terms: Terms): ReturnType<typeof auditor> {
  return auditor(log, async (troupe, context) => {
    for (const lock of NAMES) {
      while (!(await new LockUse(lock, { troupe, context, log }).take(terms, 1)));
      const found = await untilOk(context, () => troupe.map(registers).get(lock, { timeout: CALL_MS }))
      log.events.push({ type: 'final', place: `register ${lock}`, count: found?.value.count ?? 0 })
    }
  })
}

/** A program's use of a lock, from the request to the release. */
class LockUse {
  readonly #share: Share
  readonly #parts: HoldParts

  constructor(name: string, parts: HoldParts) {
    this.#share = { name, permits: 1, of: 1 }
    this.#parts = parts
  }

  /** Acquires the lock and increments its register. Resolves to whether the increment succeeded. */
  async take(terms: Terms, steps: number): Promise<boolean> {
    const { now, random } = this.#parts.context
    const askedAt = now()
    const asked = await attempt(this.#acquire(terms), 'LOCKED', 'LEASE_LOST')
    if (asked.outcome !== 'ok') return false
    const hold = new LockHold(asked.value, this.#share, askedAt, this.#parts)
    const counted = await this.#count(hold, steps)
    await hold.stay(CHECK_MS)
    // Some holders do not release the lock in time, and go on after it has expired.
    if (!counted || random.next() < 0.9) await hold.release()
    else await this.#overstay(hold, terms)
    return counted
  }

  #acquire({ ttl, lockDelay }: Terms): Promise<Lock> {
    const { troupe, context } = this.#parts
    const { random, name: candidate } = context
    const { name } = this.#share
    const timeout = 1000 + random.below(10_000)
    if (name === 'office') return troupe.campaign(name, { ttl, timeout, candidate })
    return troupe.lock(name, { ttl, lockDelay, timeout, wait: random.next() < 0.9 })
  }

  /** Increments the register. Only the fence keeps a former holder from changing the value that this one has read. */
  async #count(hold: LockHold, steps: number): Promise<boolean> {
    const { troupe, context } = this.#parts
    const { random } = context
    const found = await attempt(troupe.map(registers).get(this.#share.name, { timeout: CALL_MS }))
    if (found.outcome !== 'ok') return false
    let count = found.value?.value.count ?? 0
    for (let step = 0; step < steps; step++) {
      await hold.stay(random.below(200))
      count++
      if (!(await hold.write({ count }, count))) return false
      if (random.next() < 0.3) await hold.send()
      if (random.next() < 0.1) await hold.verify()
    }
    return true
  }

  /** Writes after the lock has expired, as a holder does that was suspended in between. */
  async #overstay(hold: LockHold, { ttl }: Terms): Promise<void> {
    const { random, sleep } = this.#parts.context
    await hold.stay(random.below(3 * ttl))
    await hold.release()
    await sleep(random.below(ttl))
    await hold.send()
    await hold.verify()
  }
}
