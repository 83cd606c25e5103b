/**
 * Holds a lock in a program and writes with the lock's token. Records the last time at which the running program still
 * considered itself the holder.
 */

import type { Lock } from '../../src/api/data/lock/lock.ts'
import { defineMap, type MapDefinition } from '../../src/api/data/map/map.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { Millis } from '../../src/base/time.ts'
import type { ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import type { Coverage } from '../../src/testing/simulation/world/coverage.ts'
import type { FencedRecord, GrantRecord, LockEvent } from './check/lock.ts'
import { type Attempt, type Audited, attempt } from './workload.ts'

/** The pause between two checks of the lock's signal. */
export const CHECK_MS: Millis = 25
export const CALL_MS: Millis = 5000

export interface Count {
  readonly count: number
}

/** The registers that programs write under locks: one for each lock, under the lock's name. */
export const registers: MapDefinition<Count> = defineMap<Count>('registers')
const effects = defineQueue<string>('effects')

export interface LockLog extends Audited {
  readonly events: LockEvent[]
  readonly coverage: Coverage
}

/** The part of a lock that a program holds. */
export interface Share extends Pick<GrantRecord, 'permits' | 'of'> {
  readonly name: string
}

export interface HoldParts {
  readonly troupe: Troupe
  readonly context: ProgramContext
  readonly log: LockLog
}

export class LockHold<Held extends Lock = Lock> {
  readonly lock: Held
  readonly grant: GrantRecord
  readonly #share: Share
  readonly #parts: HoldParts
  #isOver = false

  constructor(lock: Held, share: Share, askedAt: Millis, parts: HoldParts) {
    const { now, name: holder } = parts.context
    const { name, permits, of } = share
    const { token } = lock
    this.lock = lock
    this.#share = share
    this.#parts = parts
    const grantedAt = now()
    const ends = { heldAt: grantedAt, releasedAt: Number.POSITIVE_INFINITY }
    this.grant = { type: 'grant', lock: name, holder, token, permits, of, askedAt, grantedAt, ...ends }
    parts.log.events.push(this.grant)
    void this.#watch()
  }

  async stay(duration: Millis): Promise<void> {
    await this.#parts.context.sleep(duration)
  }

  /** Notes that the holder no longer relies on the lock, because it is about to release it or hand it over. */
  leave(): void {
    this.#isOver = true
  }

  async release(): Promise<void> {
    const { log, context } = this.#parts
    this.leave()
    // Ask first whether the holder has lost the lock: its lease ends before the one in the cluster, so a late release
    // may still succeed.
    const isLost = this.lock.signal.aborted
    if (isLost) log.coverage.reached('lock-lost')
    const released = await attempt(this.lock.release({ timeout: CALL_MS }))
    if (!isLost && released.outcome === 'ok') this.grant.releasedAt = context.now()
  }

  /** Writes the lock's register under the lock's token. `count` is the new value of an increment. */
  async write(value: Count, count?: number): Promise<boolean> {
    const { troupe } = this.#parts
    const record = this.#fenced('register', count)
    const options = { fence: this.lock, timeout: CALL_MS }
    const map = troupe.map(registers)
    const written = await attempt(map.set(this.#share.name, value, options), 'FENCED')
    if (written.outcome === 'ok') record.position = written.value.revision
    return this.#note(record, written)
  }

  async send(): Promise<boolean> {
    const { troupe } = this.#parts
    const record = this.#fenced('queue', undefined)
    const options = { key: this.#share.name, fence: this.lock, timeout: CALL_MS }
    const sent = await attempt(troupe.queue(effects).send(`by ${this.lock.token}`, options), 'FENCED')
    if (sent.outcome === 'ok') record.position = BigInt(sent.value.id.split('.')[1] ?? 0)
    return this.#note(record, sent)
  }

  async verify(): Promise<void> {
    const { troupe, context, log } = this.#parts
    const invokedAt = context.now()
    const { name, token } = this.lock
    const verified = await attempt(troupe.verify({ name, token }, { timeout: CALL_MS }))
    if (verified.outcome !== 'ok') return
    log.events.push({ type: 'verify', lock: this.grant.lock, token, invokedAt, isHeld: verified.value })
  }

  /**
   * Records the last time at which the running holder still saw itself as the holder: until then no other program may
   * get the lock. The time during which a holder is suspended does not count. The time during which it waits for an
   * answer does, even if its node is cut off.
   */
  async #watch(): Promise<void> {
    const { now, sleep } = this.#parts.context
    while (!this.#isOver && !this.lock.signal.aborted) {
      const before = now()
      await sleep(CHECK_MS)
      const wasAwake = now() - before < CHECK_MS + 1
      if (wasAwake && !this.#isOver && !this.lock.signal.aborted) this.grant.heldAt = now()
    }
  }

  #fenced(kind: string, count: number | undefined): FencedRecord {
    const { now } = this.#parts.context
    const { lock, token } = this.grant
    const place = `${kind} ${lock}`
    const [invokedAt, returnedAt] = [now(), Number.POSITIVE_INFINITY]
    const ends = { outcome: 'unknown' as const, position: undefined }
    const record: FencedRecord = { type: 'fenced', lock, place, token, count, invokedAt, returnedAt, ...ends }
    this.#parts.log.events.push(record)
    return record
  }

  #note(record: FencedRecord, made: Attempt<unknown>): boolean {
    record.returnedAt = this.#parts.context.now()
    const isFenced = made.outcome !== 'ok' && made.code === 'FENCED'
    record.outcome = isFenced ? 'fenced' : made.outcome
    if (isFenced) this.#parts.log.coverage.reached('write-fenced')
    return made.outcome === 'ok'
  }
}
