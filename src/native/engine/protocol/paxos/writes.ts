/**
 * The changes that a proposer makes: CASPaxos (Rystsov 2018) for each register.
 *
 * The proposer first asks a quorum to promise a ballot (`prepare`), applies all waiting changes to the last accepted
 * state among the answers, and asks the acceptors to accept the result. With that, they also promise the proposer's next
 * ballot, so a proposer that repeats needs one round trip. Two proposers that race refuse each other's ballots, and try
 * again after random pauses.
 *
 * A proposer's rounds for a register only grow, and it applies the changes in the order of their arrival. The order of a
 * program's writes relies on both: see decision 59.
 */

import { pauseLength } from '../../../../base/backoff.ts'
import { Heap } from '../../../../base/collection/heap.ts'
import type { Millis } from '../../../../base/time.ts'
import { CHANGES_PER_ROUND, type Result } from '../../../format/wire/register.ts'
import { isQuorum } from './acceptors.ts'
import type { PaxosMessage } from './message.ts'
import { type ProposerPorts, type RegisterRequest, sendToAcceptors, TIMEOUTS } from './request.ts'
import {
  absentState,
  applyChange,
  type Ballot,
  decodeState,
  encodeState,
  lateResult,
  marked,
  NO_BALLOT,
  type Present,
  promisedWith,
  type RegisterState,
} from './state.ts'

/** For how many registers a proposer remembers that it may skip `prepare`, and the bytes of their values. */
const LEASES_LIMIT = 65_536
const LEASED_BYTES_LIMIT = 32 * 1024 * 1024
const LONGEST_PAUSE_MS: Millis = 1000

export class RegisterWrites {
  readonly #ports: ProposerPorts
  /** The registers that this proposer has changed lately, the last one last. */
  readonly #works = new Map<string, Work>()
  readonly #byId = new Map<number, Work>()
  /** The registers with waiting requests. */
  readonly #active = new Set<Work>()
  readonly #retries = new Heap<Work>()
  #leasedBytes = 0
  /** The highest round of the registers that this proposer has forgotten: it must not use a ballot twice. */
  #spent = 0
  /** How long a change takes without a race, roughly. */
  #usualMs: Millis = 1

  constructor(ports: ProposerPorts) {
    this.#ports = ports
  }

  get isActive(): boolean {
    return this.#active.size > 0
  }

  /** When the next pause ends. */
  get wakeAt(): Millis {
    return this.#retries.lowest
  }

  submit(request: RegisterRequest, now: Millis): void {
    let work = this.#works.get(request.key)
    if (work === undefined) {
      work = new Work(request.key, this.#spent)
      this.#works.set(request.key, work)
    }
    const { key, change } = request
    if (change.type !== 'get' && change.rounds !== undefined) {
      work.highest = Math.max(work.highest, this.#ports.registers.refusedRound(key))
      const late = lateResult(change, work.highest)
      if (late !== undefined) {
        request.done(late)
        this.#forgetOldest()
        return
      }
      work.skipped = Math.max(work.skipped, change.rounds.after)
    }
    work.waiting.push(request)
    work.isJoined = true
    this.#active.add(work)
    if (work.phase === 'idle') this.#begin(work, now)
  }

  /** Starts all work anew, because the acceptors have changed. */
  configured(now: Millis): void {
    for (const work of this.#active) this.#begin(work, now)
  }

  /** Handles the answer of an acceptor. Returns false if it belongs to no present attempt. */
  receive(message: Extract<PaxosMessage, { type: 'promise' | 'accepted' | 'refused' }>, now: Millis): boolean {
    const work = this.#byId.get(message.id)
    if (work === undefined) return false
    if (message.type === 'promise') this.#promised(work, message, now)
    else if (message.type === 'accepted') this.#accepted(work, message.life, now)
    else this.#refused(work, message.round, now)
    return true
  }

  /** Starts the attempts again whose pauses are over. */
  wake(now: Millis): void {
    while (this.#retries.lowest <= now) {
      const work = this.#retries.take()
      if (work === undefined) return
      const isDue = work.isRetrying
      work.isRetrying = false
      if (isDue && work.phase !== 'idle') this.#prepare(work, now)
    }
  }

  /** Ends overdue requests, and sends unanswered messages again. */
  review(now: Millis): void {
    for (const work of this.#active) {
      for (const request of work.take(({ deadline }) => deadline <= now))
        request.done(work.mayHaveHappened(request) ? 'unknown' : 'no-quorum')
      if (work.waiting.length === 0) this.#rest(work)
      else if (work.message !== undefined && now - work.sentAt >= pauseLength(TIMEOUTS, work.repetitions)) {
        sendToAcceptors(this.#ports, work.message, work.phase === 'prepare' ? work.promises.lives : work.accepted)
        work.sentAt = now
        work.repetitions++
      }
    }
    this.#forgetOldest()
  }

  #begin(work: Work, now: Millis): void {
    const { acceptors } = this.#ports
    const { lease } = work
    this.#setLease(work, undefined)
    if (acceptors === undefined) return
    if (lease === undefined || lease.epoch !== acceptors.epoch || work.attempts.size > 0) this.#prepare(work, now)
    else {
      work.ballot = lease.ballot
      this.#propose(work, lease.state, now)
    }
  }

  #prepare(work: Work, now: Millis): void {
    const { acceptors, registers, proposer } = this.#ports
    if (acceptors === undefined) return
    // No scan has passed on the promises that earlier acceptors had erased. Only the floor of the epoch is above them.
    work.highest = Math.max(work.highest, work.skipped, acceptors.floor, registers.refusedRound(work.key)) + 1
    work.ballot = { round: work.highest, proposer }
    work.promises = new Promises()
    work.isJoined = false
    work.phase = 'prepare'
    this.#ask(work, { type: 'prepare', epoch: acceptors.epoch, key: work.key, ballot: work.ballot }, now)
  }

  #ask(work: Work, message: Unnumbered, now: Millis): void {
    if (work.message !== undefined) this.#byId.delete(work.message.id)
    const id = this.#ports.nextId()
    work.message = { ...message, id }
    work.sentAt = now
    work.repetitions = 0
    work.isRetrying = false
    this.#byId.set(id, work)
    sendToAcceptors(this.#ports, work.message)
  }

  #promised(work: Work, promise: Extract<PaxosMessage, { type: 'promise' }>, now: Millis): void {
    const { acceptors } = this.#ports
    if (acceptors === undefined || work.phase !== 'prepare') return
    const { promises } = work
    promises.add(promise)
    if (isQuorum(acceptors, (life) => promises.lives.includes(life))) this.#propose(work, promises.state(), now)
  }

  #propose(work: Work, base: RegisterState, now: Millis): void {
    const { acceptors, proposer } = this.#ports
    if (acceptors === undefined) return
    // Another proposer may have used the same round. Revisions must grow, so this one then needs a later round.
    work.skipped = Math.max(work.skipped, Math.floor(base.revision / CHANGES_PER_ROUND))
    if (work.ballot.round <= work.skipped) {
      this.#prepare(work, now)
      return
    }
    if (work.isUncertain(base, proposer)) this.#giveUpAttempts(work)
    const { results, next } = work.plan(base, proposer)
    work.results = results
    const isSettled = work.phase === 'prepare' && work.promises.isUniform && !work.isJoined && work.attempts.size === 0
    // Even a write that changes nothing needs a new state. It outdates an earlier write that a minority has accepted.
    if (isSettled && work.waiting.every(({ change, isWhole }) => change.type === 'get' && isWhole !== true)) {
      this.#succeed(work, { epoch: acceptors.epoch, ballot: work.ballot, state: copyOf(base) }, now)
      return
    }
    work.proposed = marked(next, base, work.ballot)
    work.attempts.set(work.ballot.round, results)
    work.accepted = []
    work.phase = 'accept'
    const { ballot, key } = work
    const following = promisedWith(ballot, next)
    work.highest = Math.max(work.highest, following.round)
    const state = encodeState(work.proposed)
    // Keep a copy of the state: its value would otherwise keep the whole received frame in memory.
    work.proposed = decodeState(state)
    this.#ask(work, { type: 'accept', epoch: acceptors.epoch, key, ballot, next: following, state }, now)
  }

  #accepted(work: Work, life: number, now: Millis): void {
    const { acceptors } = this.#ports
    const { message, proposed } = work
    if (acceptors === undefined || message?.type !== 'accept' || proposed === undefined) return
    if (!work.accepted.includes(life)) work.accepted.push(life)
    if (!isQuorum(acceptors, (one) => work.accepted.includes(one))) return
    this.#usualMs = this.#usualMs * 0.9 + Math.max(1, now - work.sentAt) * 0.1
    this.#succeed(work, { epoch: acceptors.epoch, ballot: message.next, state: proposed }, now)
  }

  /** Answers the requests of the attempt, and begins with those that have come since. */
  #succeed(work: Work, lease: Lease, now: Millis): void {
    const { results } = work
    const done = work.take((request) => results.has(request))
    this.#rest(work)
    if (lease.state.value !== undefined) this.#setLease(work, lease)
    for (const request of done) request.done(results.get(request) ?? 'unknown')
    if (work.waiting.length > 0 && work.phase === 'idle') {
      this.#active.add(work)
      this.#begin(work, now)
    }
    this.#forgetOldest()
  }

  #rest(work: Work): void {
    if (work.message !== undefined) this.#byId.delete(work.message.id)
    work.message = undefined
    work.proposed = undefined
    work.results = new Map()
    work.phase = 'idle'
    work.failures = 0
    work.isRetrying = false
    work.attempts.clear()
    this.#active.delete(work)
    this.#works.delete(work.key)
    this.#works.set(work.key, work)
  }

  /** Tries again: at once if this proposer only had to learn the present round, otherwise after a random pause. */
  #refused(work: Work, round: number, now: Millis): void {
    work.highest = Math.max(work.highest, round)
    if (work.isRetrying) return
    work.failures++
    if (work.phase === 'prepare' && work.failures === 1) {
      this.#prepare(work, now)
      return
    }
    const longest = pauseLength({ firstMs: this.#usualMs, longestMs: LONGEST_PAUSE_MS }, work.failures)
    work.isRetrying = true
    this.#retries.add(work, now + longest * this.#ports.random.next())
  }

  /**
   * Ends the writes of the attempts for which nobody can tell any more whether they have happened. That includes a write
   * that has changed nothing: in another attempt, it could undo a later one.
   */
  #giveUpAttempts(work: Work): void {
    const doubtful = [...work.attempts.values()].filter((results) => [...results.values()].some(isChange))
    const isDoubtful = (one: RegisterRequest): boolean =>
      work.mayHaveHappened(one) || (one.change.type !== 'get' && doubtful.some((results) => results.has(one)))
    for (const request of work.take(isDoubtful)) request.done('unknown')
    work.attempts.clear()
  }

  #setLease(work: Work, lease: Lease | undefined): void {
    this.#leasedBytes += (lease?.state.value?.length ?? 0) - (work.lease?.state.value?.length ?? 0)
    work.lease = lease
  }

  /** Keeps the memory bounded, even while every request fails. */
  #forgetOldest(): void {
    while (this.#works.size > LEASES_LIMIT || this.#leasedBytes > LEASED_BYTES_LIMIT) {
      const [oldest] = this.#works.values()
      if (oldest === undefined || this.#active.has(oldest)) return
      this.#setLease(oldest, undefined)
      this.#spent = Math.max(this.#spent, oldest.highest)
      this.#works.delete(oldest.key)
    }
  }
}

function isChange(result: Result | undefined): boolean {
  return result?.status === 'written' || result?.status === 'deleted'
}

function copyOf(state: RegisterState): RegisterState {
  return state.value === undefined ? state : { ...state, value: state.value.slice() }
}

type Unnumbered =
  Omit<Extract<PaxosMessage, { type: 'prepare' }>, 'id'> | Omit<Extract<PaxosMessage, { type: 'accept' }>, 'id'>

type Results = ReadonlyMap<RegisterRequest, Result>

/** The right to propose the next state without asking: a quorum has promised this ballot, and has accepted `state`. */
interface Lease {
  readonly epoch: number
  readonly ballot: Ballot
  readonly state: RegisterState
}

type Promised = Extract<PaxosMessage, { type: 'promise' }>

class Promises {
  readonly lives: number[] = []
  /** Whether all answers had the same state, so that a quorum has accepted it. */
  isUniform = true
  #latest: Promised | undefined
  #floor = 0

  add(promise: Promised): void {
    if (this.lives.includes(promise.life)) return
    this.lives.push(promise.life)
    this.#floor = Math.max(this.#floor, promise.floor)
    const { accepted } = this.#latest ?? promise
    const order = promise.accepted.round - accepted.round || promise.accepted.proposer - accepted.proposer
    if (order !== 0) this.isUniform = false
    if (this.#latest === undefined || order > 0) this.#latest = promise
  }

  /** The last accepted state, on which the next one must be based. */
  state(): RegisterState {
    const state = this.#latest?.state
    return state === undefined ? absentState(this.#floor) : decodeState(state)
  }
}

/** The work of a proposer on one register: the requests that wait, and the present attempt to carry them out. */
class Work {
  readonly key: string
  /** All requests that have no result yet, in the order of their arrival. */
  waiting: RegisterRequest[] = []
  phase: 'idle' | 'prepare' | 'accept' = 'idle'
  ballot: Ballot = NO_BALLOT
  /** The highest round that this proposer has used for the register, or that an acceptor has reported. */
  highest: number
  /** The next state needs a round above this one. */
  skipped = 0
  /** The request that was sent last to the acceptors. */
  message: Extract<PaxosMessage, { type: 'prepare' | 'accept' }> | undefined
  promises: Promises = new Promises()
  /** Whether requests have come since the last `prepare`. The answers to it may be too old for them. */
  isJoined = false
  /** The acceptors that have accepted the present state. */
  accepted: number[] = []
  proposed: RegisterState | undefined
  results: Results = new Map()
  /**
   * The results of each state that was proposed since the last success, by its round. Another proposer may have carried
   * any of these states on, so their changes must not be repeated before that is known.
   */
  readonly attempts: Map<number, Results> = new Map()
  lease: Lease | undefined
  failures = 0
  isRetrying = false
  sentAt = 0
  /** How often `message` was sent again. */
  repetitions = 0

  constructor(key: string, highest: number) {
    this.key = key
    this.highest = highest
  }

  /**
   * Applies the waiting changes to a state, except those that it already includes, and those that are late.
   *
   * @param proposer the number of this proposer in the marks of states
   */
  plan(base: RegisterState, proposer: number): { readonly results: Results; readonly next: Present } {
    const mark = base.marks.find((ballot) => ballot.proposer === proposer)
    const included = mark && this.attempts.get(mark.round)
    const results = new Map<RegisterRequest, Result>()
    let next: Present = base
    let revision = this.ballot.round * CHANGES_PER_ROUND
    const end = revision + CHANGES_PER_ROUND
    for (const request of this.waiting) {
      if (revision === end) break
      const known = included?.get(request) ?? lateResult(request.change, this.ballot.round)
      if (known !== undefined) {
        results.set(request, known)
        continue
      }
      const [result, changed] = applyChange(request.change, next, revision)
      if (changed !== next) revision++
      next = changed
      results.set(request, result)
    }
    return { results, next }
  }

  /**
   * Whether a state may include an attempt of this proposer although it has no mark of it: the mark was dropped, or the
   * register was erased since.
   */
  isUncertain(base: RegisterState, proposer: number): boolean {
    if (this.attempts.size === 0 || base.marks.some((ballot) => ballot.proposer === proposer)) return false
    return Math.min(...this.attempts.keys()) <= base.dropped
  }

  /** Whether an attempt may have carried out the change of a request. */
  mayHaveHappened(request: RegisterRequest): boolean {
    for (const results of this.attempts.values()) if (isChange(results.get(request))) return true
    return false
  }

  /** Removes requests from the waiting ones, and returns them. */
  take(isTaken: (request: RegisterRequest) => boolean): readonly RegisterRequest[] {
    const taken = this.waiting.filter(isTaken)
    if (taken.length > 0) this.waiting = this.waiting.filter((request) => !isTaken(request))
    return taken
  }
}
