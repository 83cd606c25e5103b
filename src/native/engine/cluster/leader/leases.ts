/**
 * Tracks the leases of a shard at its leader. A lease that is not extended in time ends by a log entry. The leader also
 * logs how much time a silent lease has left. Otherwise each new leader would give a dead holder its full time again,
 * and frequent changes of leader would keep its locks for ever.
 */

import { ByteWriter } from '../../../../base/binary/bytes.ts'
import { Heap, type HeapEntry } from '../../../../base/collection/heap.ts'
import type { Millis, TimePorts, Timer } from '../../../../base/time.ts'
import { anonymousCommand, STATUS } from '../../../format/command/command.ts'
import { encodeLease, encodeLeaseRemaining, LEASE_COMMAND } from '../../../format/command/lease.ts'
import { REPLY } from '../../../format/wire/request.ts'
import type { LeaseView } from '../../machine/table/leader-view.ts'
import { leaderHint } from '../stream/refusal.ts'
import type { ReplyTarget, Source } from '../stream/source.ts'

export interface LeasePorts extends TimePorts {
  isActive(): boolean
  leases(): LeaseView
  propose(target: ReplyTarget, id: number, command: Uint8Array): void
}

/**
 * The shortest pause before the leader looks for new leases. The time of a lease begins when the leader finds it, so
 * the lease lasts a little longer than its TTL.
 */
const REVIEW_MS: Millis = 50
/**
 * How many leases lengthen the pause between two reviews by 1 ms. Each review reads all leases. The pause before it is
 * 1 ms longer for every `LEASES_PER_MS` leases, so that reviews take about 1 % of the time.
 */
const LEASES_PER_MS = 200
/** The pause before the end of a lease that could not be proposed is proposed again. */
const RETRY_DELAY_MS: Millis = 100
/**
 * How often a leader logs the time that is left of leases without keep-alives. A new leader extends such a lease by at
 * most this time.
 */
const NOTE_MS: Millis = 1000
/** The most leases in one command, so that the command stays small. */
const NOTED_LEASES = 4096

interface Kept {
  readonly id: number
  readonly ttlMs: Millis
  endsAt: Millis
  /**
   * The deadline of the lease: when it ends, or earlier to log its remaining time. Undefined while its end is on the
   * way.
   */
  deadline: HeapEntry<Kept> | undefined
  /** Whether the log has less than the lease's full time. The next extension first logs the full time again. */
  notedAt: Millis | undefined
}

/**
 * Extends and ends the leases of a shard. A deposed leader cannot end a lease, because an expiry is a command that
 * needs a majority.
 */
export class LeaseKeeper {
  readonly #ports: LeasePorts
  readonly #kept = new Map<number, Kept>()
  readonly #deadlines = new Heap<Kept>()
  readonly #wake = (): void => this.#review()
  #version = -1
  #timer: Timer | undefined
  #wakesAt: Millis = Number.POSITIVE_INFINITY

  constructor(ports: LeasePorts) {
    this.#ports = ports
  }

  /** Looks for new leases when log entries were applied, or when this replica begins to lead. */
  advance(): void {
    if (this.#ports.leases().version === this.#version || !this.#ports.isActive()) return
    // A new leader looks at once, because others wait for the locks of the holders that have died with the last one.
    const pause = this.#version === -1 ? 0 : REVIEW_MS + this.#kept.size / LEASES_PER_MS
    this.#wakeAt(this.#ports.clock.now() + pause)
  }

  /** Extends leases, and answers with the ids of the missing ones. Call this once a majority has confirmed the leader. */
  keepAlive(source: Source, id: number, leases: readonly number[]): void {
    if (!this.#ports.isActive()) {
      source.reply(id, REPLY.notLeader, leaderHint(undefined))
      return
    }
    // A lease that a new leader has not found yet would get only the time that the log says is left.
    if (this.#version === -1) this.#review()
    const missing = new ByteWriter(16)
    const noted: Kept[] = []
    const now = this.#ports.clock.now()
    for (const lease of leases) {
      const kept = this.#kept.get(lease)
      if (kept?.deadline !== undefined) {
        kept.endsAt = now + kept.ttlMs
        // Look at the lease again after half of its ttl, because its owner extends it three times in each ttl.
        this.#deadlines.update(kept.deadline, now + kept.ttlMs / 2)
        if (kept.notedAt !== undefined) noted.push(kept)
      } else if (kept !== undefined || !this.#ports.leases().has(lease)) missing.u53(lease)
    }
    // Move the timer along, so that it does not wake this thread in vain. A new lease still needs its review.
    if (this.#ports.leases().version === this.#version && this.#deadlines.lowest > this.#wakesAt) {
      this.#wakesAt = Number.POSITIVE_INFINITY
      this.#wakeAt(this.#deadlines.lowest)
    }
    if (noted.length === 0) source.reply(id, REPLY.answered, missing.take())
    else this.#restore(noted, (status, bytes) => source.reply(id, status, bytes ?? missing.take()))
  }

  stepDown(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#wakesAt = Number.POSITIVE_INFINITY
    for (const { deadline } of this.#kept.values()) if (deadline !== undefined) this.#deadlines.remove(deadline)
    this.#kept.clear()
    this.#version = -1
  }

  #review(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#wakesAt = Number.POSITIVE_INFINITY
    if (!this.#ports.isActive()) return
    const view = this.#ports.leases()
    const now = this.#ports.clock.now()
    if (view.version !== this.#version) this.#meet(view, now)
    const silent: Kept[] = []
    while (this.#deadlines.lowest <= now) {
      const kept = this.#deadlines.take()
      if (kept === undefined) continue
      if (kept.endsAt <= now) this.#expire(kept, view)
      else silent.push(kept)
    }
    if (silent.length > 0) this.#note(silent, now)
    if (this.#deadlines.size > 0) this.#wakeAt(this.#deadlines.lowest)
  }

  #meet(view: LeaseView, now: Millis): void {
    const isNewLeader = this.#version === -1
    this.#version = view.version
    for (const [id, { deadline }] of this.#kept) {
      if (view.has(id)) continue
      this.#kept.delete(id)
      if (deadline !== undefined) this.#deadlines.remove(deadline)
    }
    for (const { id, ttlMs, leftMs } of view.leases()) {
      if (this.#kept.has(id)) continue
      const notedAt = leftMs < ttlMs ? now : undefined
      const kept: Kept = { id, ttlMs, endsAt: now + leftMs, deadline: undefined, notedAt }
      const noteAt = now + (isNewLeader ? NOTE_MS : ttlMs / 2)
      kept.deadline = this.#deadlines.add(kept, Math.min(kept.endsAt, noteAt))
      this.#kept.set(id, kept)
    }
  }

  /** Logs the remaining time of the leases that are not extended. */
  #note(silent: readonly Kept[], now: Millis): void {
    for (const kept of silent) {
      kept.notedAt = now
      kept.deadline = this.#deadlines.add(kept, Math.min(kept.endsAt, now + NOTE_MS))
    }
    const left = silent.map(({ id, endsAt }) => ({ id, leftMs: Math.ceil(endsAt - now) }))
    // Ignore the reply: if the command is lost, the next one replaces it.
    const target = { reply(): void {} }
    for (let at = 0; at < left.length; at += NOTED_LEASES) this.#proposeLeft(target, left.slice(at, at + NOTED_LEASES))
  }

  /**
   * Logs that these leases have their full time again, and only then answers their owners, because the next leader
   * reads the times from the log.
   */
  #restore(noted: readonly Kept[], done: (status: number, bytes?: Uint8Array) => void): void {
    const before = noted.map(({ notedAt }) => notedAt)
    const reply = (_id: number, status: number, bytes: Uint8Array): void => {
      if (status !== REPLY.answered) {
        done(status, bytes)
        return
      }
      for (const [at, kept] of noted.entries()) if (kept.notedAt === before[at]) kept.notedAt = undefined
      done(status)
    }
    this.#proposeLeft(
      { reply },
      noted.map(({ id, ttlMs }) => ({ id, leftMs: ttlMs })),
    )
  }

  #proposeLeft(target: ReplyTarget, left: readonly { readonly id: number; readonly leftMs: Millis }[]): void {
    const command = anonymousCommand(LEASE_COMMAND.leaseRemaining, (writer) => encodeLeaseRemaining(writer, left))
    this.#ports.propose(target, 0, command)
  }

  #expire(kept: Kept, view: LeaseView): void {
    kept.deadline = undefined
    if (!view.has(kept.id)) {
      this.#kept.delete(kept.id)
      return
    }
    const command = anonymousCommand(LEASE_COMMAND.leaseExpire, (writer) => encodeLease(writer, kept.id))
    const reply: ReplyTarget['reply'] = (_id, status, bytes) =>
      this.#expired(kept, status === REPLY.answered && bytes[0] !== STATUS.overloaded)
    this.#ports.propose({ reply }, 0, command)
  }

  #expired(kept: Kept, hasEnded: boolean): void {
    if (this.#kept.get(kept.id) !== kept) return
    if (hasEnded) {
      this.#kept.delete(kept.id)
      return
    }
    kept.deadline = this.#deadlines.add(kept, this.#ports.clock.now() + RETRY_DELAY_MS)
    this.#wakeAt(kept.deadline.priority)
  }

  #wakeAt(at: Millis): void {
    if (at >= this.#wakesAt) return
    this.#timer?.cancel()
    this.#wakesAt = at
    this.#timer = this.#ports.scheduler.at(at, this.#wake)
  }
}
