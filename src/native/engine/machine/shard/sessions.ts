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
import type { Level } from '../../../format/command/level.ts'
import { takePredecessor, type WillTake } from '../../../format/command/predecessor.ts'
import { SINCE } from '../former/rules.ts'
import { FormerSessions } from '../former/sessions.ts'
import type { MachineLimits } from '../table/limits.ts'
import type { ShardSession } from '../table/session.ts'
import type { Task } from '../table/table.ts'
import { DatedSessions } from './dated-sessions.ts'

/**
 * The sessions of a shard, for exactly-once execution as in the Raft thesis (Ongaro 2014, §6.3). Replies are kept for
 * every command whose client may still wait, so many commands can be under way. They may arrive in any order, unless
 * they name their predecessors (`native/format/command/predecessor.ts`).
 *
 * `DatedSessions` has the sessions of clients. `FormerSessions` has those of version 0.1.0, which count from 1.
 *
 * Invariant: the state depends only on the commands and the times of their batches.
 */
export class ShardSessions {
  readonly dated: DatedSessions
  readonly former: FormerSessions

  constructor(limits: MachineLimits) {
    this.former = new FormerSessions(limits)
    this.dated = new DatedSessions(limits.sessions)
  }

  /**
   * Yields the sessions for a snapshot: first those of version 0.1.0, which count from 1, then those that count from
   * their start time.
   */
  get live(): Iterable<ShardSession> {
    return [...this.former.live, ...this.dated.live]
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
      : this.former.enter(head.session, head.acknowledged === 1, time, outcome)
    session?.acknowledge(head.acknowledged)
    return session?.admits(head.sequence, outcome) === true ? session : undefined
  }

  /** Whether the command is a write without a condition, whose session `admit` will accept. False in case of doubt. */
  willAdmit(command: Uint8Array, time: LeaderMicros, willTake: WillTake): boolean {
    const head = unconditionalHead(command)
    if (head === undefined || head.sequence < FIRST_DATED) return false
    const predecessor = { sequence: 0, needsRoom: false }
    const isInOrder =
      !takePredecessor(head, predecessor) ||
      willTake(head.session, predecessor.sequence) ||
      this.dated.hasTaken(head.session, predecessor)
    return isInOrder && this.dated.willAdmit(head, time)
  }

  /** Decides the outcome of a command: if the command has not run yet, it never will. */
  resolve(id: number, sequence: number, { time, level }: Pick<Task, 'time' | 'level'>): Resolution {
    const scratch: Outcome = { status: 0, revision: 0 }
    if (id === 0 || sequence === 0) return 'unknown'
    const session = isDated(sequence, level)
      ? this.dated.find(id, sequence, time)
      : this.former.enter(id, !this.former.hasForgottenIds, time, scratch)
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
    this.former.begin(hasForgottenIds)
    this.dated.forgotten = forgotten
  }

  load(session: ShardSession): void {
    if (session.acknowledged >= FIRST_DATED) this.dated.load(session)
    else this.former.load(session)
  }
}

/** Whether the sequence number belongs to a dated session, which counts from the time when it began. */
function isDated(sequence: number, level: Level): boolean {
  return sequence >= FIRST_DATED && level >= SINCE.datedSessions
}
