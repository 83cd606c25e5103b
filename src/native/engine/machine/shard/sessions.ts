import { assert } from '../../../../base/assert.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import {
  type CommandHead,
  FIRST_DATED,
  isCommitted,
  type Outcome,
  type Resolution,
  STATUS,
  unconditionalHead,
} from '../../../format/command/command.ts'
import { LEVEL_0_2, LEVEL_0_4, type Level } from '../../../format/command/level.ts'
import { takePredecessor, type WillTake } from '../../../format/command/predecessor.ts'
import type { MachineLimits } from '../table/limits.ts'
import type { Task } from '../table/table.ts'
import { DatedSessions } from './dated-sessions.ts'
import { SESSION_IDLE_MICROS, ShardSession, TOUCH_MICROS } from './session.ts'

/**
 * The sessions of a shard, for exactly-once execution as in the Raft thesis (Ongaro 2014, §6.3). Replies are kept for
 * every command whose client may still wait, so many commands can be under way. They may arrive in any order, unless
 * they name their predecessors (`native/format/command/predecessor.ts`).
 *
 * Sessions that count from 1 are those of version 0.1.0 and are handled here; see `DatedSessions` for all others. A
 * command with `acknowledged` 1 creates its session, unless the session's id is among the expired ones. Any other
 * command of an unknown session is refused as `expired`, because it may have run before. Ids of expired sessions are
 * kept until their limit is reached, and for at least {@link SESSION_IDLE_MICROS}. If that leaves no room, new sessions
 * are refused as `overloaded`. So a command that is sent again within that time never runs twice.
 *
 * Invariant: the state depends only on the commands and the times of their batches.
 * Invariant: live and expired sessions are in the order in which they were last touched.
 */
export class ShardSessions {
  readonly dated: DatedSessions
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
    this.dated = new DatedSessions(limits.sessions)
  }

  /**
   * Yields the sessions for a snapshot: first those of version 0.1.0, which count from 1, then those that count from
   * their start time.
   */
  get live(): Iterable<ShardSession> {
    return [...this.#live.values(), ...this.dated.live]
  }

  get expired(): ReadonlyMap<number, LeaderMicros> {
    return this.#expired
  }

  get hasForgottenIds(): boolean {
    return this.#hasForgottenIds
  }

  /** Returns the session that keeps the result, if the command must run now. Otherwise `outcome` has the answer. */
  admit(
    head: CommandHead,
    { time, level, outcome }: Pick<Task, 'time' | 'level' | 'outcome'>,
  ): ShardSession | undefined {
    outcome.revision = 0
    const dated = isDated(head.sequence, level)
    // A snapshot tells the two kinds of sessions apart by what they have acknowledged.
    const least = dated ? FIRST_DATED : 1
    if (head.sequence === 0 || head.acknowledged < least || head.acknowledged > head.sequence) {
      outcome.status = STATUS.malformed
      return undefined
    }
    const session = dated
      ? this.dated.enter(head, time, outcome)
      : this.#enter(head.session, head.acknowledged === 1, time, outcome)
    session?.acknowledge(head.acknowledged)
    return session?.admits(head.sequence, outcome) === true ? session : undefined
  }

  /** Whether the command is a write without a condition, whose session `admit` will accept. False in case of doubt. */
  willAdmit(command: Uint8Array, time: LeaderMicros, level: Level, willTake: WillTake): boolean {
    const head = unconditionalHead(command)
    if (head === undefined || !isDated(head.sequence, level)) return false
    const predecessor = { sequence: 0, needsRoom: false }
    const isInOrder =
      !takePredecessor(head, predecessor) ||
      (level >= LEVEL_0_4 &&
        (willTake(head.session, predecessor.sequence) || this.dated.hasTaken(head.session, predecessor)))
    return isInOrder && this.dated.willAdmit(head, time)
  }

  /** Decides the outcome of a command: if the command has not run yet, it never will. */
  resolve(id: number, sequence: number, { time, level }: Pick<Task, 'time' | 'level'>): Resolution {
    const scratch: Outcome = { status: 0, revision: 0 }
    if (id === 0 || sequence === 0) return 'unknown'
    const session = isDated(sequence, level)
      ? this.dated.find(id, sequence, time)
      : this.#enter(id, !this.#hasForgottenIds, time, scratch)
    if (session === undefined) return 'unknown'
    if (session.admits(sequence, scratch)) {
      session.settle(sequence, { status: STATUS.cancelled, revision: 0 })
      return 'not-committed'
    }
    if (scratch.status === STATUS.expired || scratch.status === STATUS.overloaded) return 'unknown'
    return isCommitted(scratch.status) ? 'committed' : 'not-committed'
  }

  /** Begins to load a snapshot, whose sessions follow in order. */
  begin({ hasForgottenIds, forgotten }: { readonly hasForgottenIds: boolean; readonly forgotten: number }): void {
    assert(this.#live.size === 0 && this.#expired.size === 0, 'a snapshot is loaded into new sessions')
    this.#hasForgottenIds = hasForgottenIds
    this.dated.forgotten = forgotten
  }

  load(session: ShardSession): void {
    if (session.acknowledged >= FIRST_DATED) this.dated.load(session)
    else this.#live.set(session.id, session)
  }

  loadExpired(id: number, touched: LeaderMicros): void {
    this.#expired.set(id, touched)
  }

  #enter(id: number, mayCreate: boolean, now: LeaderMicros, outcome: Outcome): ShardSession | undefined {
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

/**
 * Whether the sequence number belongs to a dated session, which counts from the time when it began. A log entry below
 * level 3 handles such a session like an expired one, as version 0.1.0 does.
 */
function isDated(sequence: number, level: Level): boolean {
  return sequence >= FIRST_DATED && level >= LEVEL_0_2
}
