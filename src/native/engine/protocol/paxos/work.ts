/** The work of a proposer on one register: the requests that wait, and the present attempt to carry them out. */

import type { Result } from '../../../format/wire/register.ts'
import { type Ballot, NO_BALLOT } from './ballot.ts'
import { applyChange, type Present } from './change.ts'
import type { PaxosMessage } from './message.ts'
import type { RegisterRequest } from './request.ts'
import { absentState, CHANGES_PER_ROUND, decodeState, type RegisterState } from './state.ts'

export type Results = ReadonlyMap<RegisterRequest, Result>

/** The right to propose the next state without asking: a quorum has promised this ballot, and has accepted `state`. */
export interface Lease {
  readonly epoch: number
  readonly ballot: Ballot
  readonly state: RegisterState
}

type Promised = Extract<PaxosMessage, { type: 'promise' }>

export class Promises {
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

export class Work {
  readonly key: string
  /** All requests that have no result yet, in the order of their arrival. */
  waiting: RegisterRequest[] = []
  phase: 'idle' | 'prepare' | 'accept' = 'idle'
  ballot: Ballot = NO_BALLOT
  /** The highest round that this proposer has used for the register, or that an acceptor has reported. */
  highest: number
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
   * Applies the waiting changes to a state, except those that it already includes.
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
      const known = included?.get(request)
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
    for (const results of this.attempts.values()) {
      const status = results.get(request)?.status
      if (status === 'written' || status === 'deleted') return true
    }
    return false
  }

  /** Removes requests from the waiting ones, and returns them. */
  take(isTaken: (request: RegisterRequest) => boolean): readonly RegisterRequest[] {
    const taken = this.waiting.filter(isTaken)
    if (taken.length > 0) this.waiting = this.waiting.filter((request) => !isTaken(request))
    return taken
  }
}
