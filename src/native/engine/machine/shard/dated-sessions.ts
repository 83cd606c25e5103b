/** Sessions that count their commands from the time at which they begin, so that a shard can forget old sessions. */

import type { LeaderMicros } from '../../../format/command/batch.ts'
import { type CommandHead, FIRST_DATED, type Outcome, STATUS, sequenceAt } from '../../../format/command/command.ts'
import type { Predecessor } from '../../../format/command/predecessor.ts'
import { SESSION_IDLE_MICROS, SESSION_WINDOW, ShardSession, TOUCH_MICROS } from '../table/session.ts'

/** How far the clock of a client may be ahead. Beyond that, the client is refused, and told the time. */
const AHEAD_MICROS: LeaderMicros = 3_600_000_000

/** Some of the sessions of another shard. */
export interface SessionsPart {
  readonly live: readonly ShardSession[]
  readonly forgotten: number
  readonly isFirst: boolean
  readonly isLast: boolean
}

/**
 * The sessions whose sequences begin at a time. A command of an unknown session cannot have run before if its sequence
 * is above all that forgotten sessions have used. So any session can be forgotten at any time, and a new one is always
 * admitted. A client whose session was forgotten is told from where to count in a new one.
 *
 * Invariant: no forgotten session has had a command beyond `forgotten`. Invariant: sessions are in the order in which
 * they were last touched.
 */
export class DatedSessions {
  readonly #limit: number
  readonly #live: Map<number, ShardSession> = new Map()
  #last: ShardSession | undefined = undefined
  /** The highest sequence that forgotten sessions can have used; 0 if no session was forgotten. */
  forgotten = 0

  constructor(limit: number) {
    this.#limit = limit
  }

  get live(): Iterable<ShardSession> {
    return this.#live.values()
  }

  /**
   * Finds or creates the session of a command. Undefined if the command must not run; `outcome` then has the first
   * sequence that a new session may have.
   */
  enter(head: Omit<CommandHead, 'kind'>, now: LeaderMicros, outcome: Outcome): ShardSession | undefined {
    const { session: id, sequence, acknowledged } = head
    const known = this.#known(id)
    const isNew = known === undefined && acknowledged > this.forgotten
    if ((known === undefined && !isNew) || sequence > sequenceAt(now) + AHEAD_MICROS) {
      outcome.status = STATUS.expired
      outcome.revision = Math.max(this.forgotten + 1, sequenceAt(now))
      return undefined
    }
    if (isNew) this.#makeRoom(now)
    const session = known ?? new ShardSession(id, now, acknowledged)
    this.#last = session
    if (!isNew && now - session.touched < TOUCH_MICROS) return session
    session.touched = now
    this.#live.delete(id)
    this.#live.set(id, session)
    return session
  }

  /**
   * Finds the session of a command that `resolve` asks about; undefined if the command may have run in a forgotten
   * session.
   */
  find(id: number, sequence: number, now: LeaderMicros): ShardSession | undefined {
    const least = Math.max(FIRST_DATED, this.forgotten + 1, sequence - SESSION_WINDOW / 2)
    const acknowledged = Math.min(sequence, least)
    return this.enter({ session: id, sequence, acknowledged }, now, { status: 0, revision: 0 })
  }

  /** Whether a command has run, or has failed for good. After one that was cancelled, earlier ones may be missing. */
  hasTaken(id: number, { sequence, needsRoom }: Predecessor): boolean {
    const status = this.#known(id)?.statusOf(sequence) ?? 0
    return status !== 0 && status !== STATUS.cancelled && !(needsRoom && status === STATUS.full)
  }

  /** Whether `enter` will find or create the session of a command, even if a few other sessions begin before. */
  willAdmit({ session, sequence, acknowledged }: CommandHead, now: LeaderMicros): boolean {
    if (sequence > sequenceAt(now) + AHEAD_MICROS) return false
    const known = this.#live.get(session)
    if (known !== undefined) return now - known.touched < SESSION_IDLE_MICROS / 2
    // A session that began long ago may count from below the sessions that are forgotten next.
    return acknowledged > Math.max(this.forgotten, sequenceAt(now - SESSION_IDLE_MICROS / 2))
  }

  /** Whether a known session would admit all sequences from that of the head up to `last`. */
  areNew({ session: id, sequence, acknowledged }: CommandHead, last: number, now: LeaderMicros): boolean {
    const session = this.#known(id)
    if (session === undefined || sequence < session.acknowledged || sequence > sequenceAt(now) + AHEAD_MICROS)
      return false
    if (acknowledged < FIRST_DATED || acknowledged > sequence || last - acknowledged >= SESSION_WINDOW) return false
    for (let at = sequence; at <= last; at++) if (session.statusOf(at) !== 0) return false
    return true
  }

  load(session: ShardSession): void {
    this.#live.set(session.id, session)
  }

  /**
   * Adds the sessions of another shard, whose keys this one takes over. The clock of its leader may be ahead. A session
   * that either shard may have forgotten is forgotten, because the other's copy of it may lack replies.
   */
  adopt({ live, forgotten, isFirst, isLast }: SessionsPart, now: LeaderMicros): void {
    const lost = isFirst ? [...this.#live.values()].filter(({ acknowledged }) => acknowledged <= forgotten) : []
    for (const session of lost) this.#forget(session)
    for (const session of live) {
      session.touched = Math.min(session.touched, now)
      const known = this.#live.get(session.id)
      if (known !== undefined) known.merge(session)
      else if (session.acknowledged > this.forgotten) this.#live.set(session.id, session)
      else this.#forget(session)
    }
    if (isLast) this.forgotten = Math.max(this.forgotten, forgotten)
    const all = [...this.#live.values()].sort((one, other) => one.touched - other.touched)
    this.#live.clear()
    for (const session of all) this.#live.set(session.id, session)
  }

  /** Ends a session. Call this once the client has left and none of its commands can still arrive. */
  end(id: number): boolean {
    if (this.#last?.id === id) this.#last = undefined
    return this.#live.delete(id)
  }

  #known(id: number): ShardSession | undefined {
    return this.#last?.id === id ? this.#last : this.#live.get(id)
  }

  #makeRoom(now: LeaderMicros): void {
    for (const session of this.#live.values()) {
      if (this.#live.size < this.#limit && now - session.touched < SESSION_IDLE_MICROS) return
      this.#forget(session)
    }
  }

  #forget(session: ShardSession): void {
    this.forgotten = Math.max(this.forgotten, session.end)
    this.end(session.id)
  }
}
