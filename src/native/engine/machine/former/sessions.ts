/** The sessions of version 0.1.0, which count their commands from 1. */

import { assert } from '../../../../base/assert.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { type Outcome, STATUS } from '../../../format/command/command.ts'
import type { MachineLimits } from '../table/limits.ts'
import { SESSION_IDLE_MICROS, ShardSession, TOUCH_MICROS } from '../table/session.ts'

/**
 * A command with `acknowledged` 1 creates its session, unless the session's id is among the expired ones. Any other
 * command of an unknown session is refused as `expired`, because it may have run before. Ids of expired sessions are
 * kept until their limit is reached, and for at least {@link SESSION_IDLE_MICROS}. If that leaves no room, new sessions
 * are refused as `overloaded`. So a command that is sent again within that time never runs twice.
 *
 * Invariant: live and expired sessions are in the order in which they were last touched.
 */
export class FormerSessions {
  readonly #limits: MachineLimits
  readonly #live: Map<number, ShardSession> = new Map()
  /** When each expired session was last used. */
  readonly #expired: Map<number, LeaderMicros> = new Map()
  /** Whether the id of an expired session was forgotten, so an unknown session is not certainly new. */
  #hasForgottenIds = false
  /** The session of the previous command, which is often that of the next one too. */
  #last: ShardSession | undefined = undefined

  constructor(limits: MachineLimits) {
    this.#limits = limits
  }

  get live(): Iterable<ShardSession> {
    return this.#live.values()
  }

  get expired(): ReadonlyMap<number, LeaderMicros> {
    return this.#expired
  }

  get hasForgottenIds(): boolean {
    return this.#hasForgottenIds
  }

  begin(hasForgottenIds: boolean): void {
    assert(this.#live.size === 0 && this.#expired.size === 0, 'a snapshot is loaded into new sessions')
    this.#hasForgottenIds = hasForgottenIds
  }

  load(session: ShardSession): void {
    this.#live.set(session.id, session)
  }

  loadExpired(id: number, touched: LeaderMicros): void {
    this.#expired.set(id, touched)
  }

  enter(id: number, mayCreate: boolean, now: LeaderMicros, outcome: Outcome): ShardSession | undefined {
    const known = this.#last?.id === id ? this.#last : this.#live.get(id)
    const session = known ?? this.#create(id, mayCreate, now, outcome)
    if (session === undefined) return undefined
    this.#last = session
    if (now - session.touched < TOUCH_MICROS) return session
    session.touched = now
    this.#live.delete(id)
    this.#live.set(id, session)
    return session
  }

  #create(id: number, mayCreate: boolean, now: LeaderMicros, outcome: Outcome): ShardSession | undefined {
    outcome.status = STATUS.expired
    if (!mayCreate || this.#expired.has(id)) return undefined
    this.#expire(now)
    if (this.#live.size >= this.#limits.sessions) {
      outcome.status = STATUS.overloaded
      return undefined
    }
    const session = new ShardSession(id, now)
    this.#live.set(id, session)
    return session
  }

  /** Expires idle sessions, and at the limit also the longest idle one. Stops when no more ids can be remembered. */
  #expire(now: LeaderMicros): void {
    for (const session of this.#live.values()) {
      const full = this.#live.size >= this.#limits.sessions
      if (!full && now - session.touched < SESSION_IDLE_MICROS) return
      if (!this.#makeRoom(now)) return
      this.#live.delete(session.id)
      this.#expired.set(session.id, session.touched)
      if (this.#last === session) this.#last = undefined
    }
  }

  #makeRoom(now: LeaderMicros): boolean {
    if (this.#expired.size < this.#limits.expiredSessions) return true
    for (const [id, touched] of this.#expired) {
      if (now - touched < SESSION_IDLE_MICROS) return false
      this.#expired.delete(id)
      this.#hasForgottenIds = true
      return true
    }
    return false
  }
}
