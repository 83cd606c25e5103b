/**
 * Reads without a write: a state that a quorum has accepted with the same ballot is the present one. While a change is
 * under way, the acceptors may differ. The read then asks again, and at last has a proposer settle the state.
 */

import { type Pauses, pauseLength } from '../../../../base/backoff.ts'
import { Heap } from '../../../../base/collection/heap.ts'
import type { Millis } from '../../../../base/time.ts'
import type { StoredRegister } from './acceptor.ts'
import { allAcceptors, isQuorum } from './acceptors.ts'
import type { PaxosMessage } from './message.ts'
import { type ProposerPorts, type RegisterRequest, sendToAcceptors, TIMEOUTS } from './request.ts'
import { absentState, decodeState, isSameBallot, NO_BALLOT, resultOf } from './state.ts'

type Found = Extract<PaxosMessage, { type: 'found' }>

/** How often a read asks before a proposer settles the state. */
const TRIES = 3
/** The longest pause after a try in which the acceptors differed. A read waits for a random part of it. */
const PAUSES: Pauses = { firstMs: 4, longestMs: 16 }

interface Read {
  readonly request: RegisterRequest
  readonly message: Extract<PaxosMessage, { type: 'read' }>
  /** The state that this node had when the read began. Acceptors with the same ballot do not send theirs. */
  readonly own: StoredRegister | undefined
  readonly answers: Found[]
  readonly tries: number
  sentAt: Millis
  /** How often the message was sent again. */
  repetitions: number
  isRetrying: boolean
}

export class RegisterReads {
  readonly #ports: ProposerPorts
  readonly #settle: (request: RegisterRequest, now: Millis) => void
  readonly #reads = new Map<number, Read>()
  readonly #retries = new Heap<Read>()
  /** Requests that wait for the first acceptors. */
  #waiting: RegisterRequest[] = []

  /** @param settle has a proposer read a register whose acceptors differ */
  constructor(ports: ProposerPorts, settle: (request: RegisterRequest, now: Millis) => void) {
    this.#ports = ports
    this.#settle = settle
  }

  get isActive(): boolean {
    return this.#reads.size + this.#waiting.length > 0
  }

  /** When the next pause ends. */
  get wakeAt(): Millis {
    return this.#retries.lowest
  }

  submit(request: RegisterRequest, now: Millis, tries = 1): void {
    const { acceptors, registers } = this.#ports
    if (acceptors === undefined) {
      this.#waiting.push(request)
      return
    }
    const { key } = request
    const own = registers.get(key)
    const id = this.#ports.nextId()
    const known = own?.accepted ?? NO_BALLOT
    const message = { type: 'read', epoch: acceptors.epoch, id, key, known } as const
    const read = { request, message, own, answers: [], tries, sentAt: now, repetitions: 0, isRetrying: false }
    this.#reads.set(id, read)
    sendToAcceptors(this.#ports, message)
  }

  /** Starts all reads anew, because the acceptors have changed. */
  configured(now: Millis): void {
    for (const request of this.#waiting.splice(0)) this.submit(request, now)
    for (const read of Array.from(this.#reads.values())) this.#again(read, now, read.tries)
  }

  receive(found: Found, now: Millis): void {
    const read = this.#reads.get(found.id)
    if (read === undefined || read.answers.some(({ life }) => life === found.life)) return
    read.answers.push(found)
    const agreeing = read.answers.filter(({ accepted }) => isSameBallot(accepted, found.accepted))
    if (this.#areEnough(read, agreeing)) this.#finish(read, found)
    else if (!read.isRetrying && this.#areEnough(read, read.answers)) {
      read.isRetrying = true
      this.#retries.add(read, now + pauseLength(PAUSES, read.tries - 1) * this.#ports.random.next())
    }
  }

  /** Repeats the reads whose pauses are over. */
  wake(now: Millis): void {
    while (this.#retries.lowest <= now) {
      const read = this.#retries.take()
      if (read === undefined || !this.#reads.has(read.message.id)) continue
      if (read.tries < TRIES) this.#again(read, now, read.tries + 1)
      else {
        this.#reads.delete(read.message.id)
        if (read.request.isWhole === true) read.request.done('no-quorum')
        else this.#settle(read.request, now)
      }
    }
  }

  /** Ends overdue reads, and asks the acceptors again that have not answered. */
  review(now: Millis): void {
    const isOverdue = ({ deadline }: RegisterRequest): boolean => deadline <= now
    const late = this.#waiting.filter(isOverdue)
    if (late.length > 0) this.#waiting = this.#waiting.filter((request) => !isOverdue(request))
    for (const request of late) request.done('no-quorum')
    for (const read of Array.from(this.#reads.values())) {
      if (isOverdue(read.request)) {
        this.#reads.delete(read.message.id)
        read.request.done('no-quorum')
      } else if (now - read.sentAt >= pauseLength(TIMEOUTS, read.repetitions) && !read.isRetrying) {
        const answered = read.answers.map(({ life }) => life)
        sendToAcceptors(this.#ports, read.message, answered)
        read.sentAt = now
        read.repetitions++
      }
    }
  }

  #again(read: Read, now: Millis, tries: number): void {
    this.#reads.delete(read.message.id)
    this.submit(read.request, now, tries)
  }

  /** Whether these answers are from a quorum, or from every acceptor if the read needs all. */
  #areEnough({ request }: Read, answers: readonly Found[]): boolean {
    const { acceptors } = this.#ports
    if (acceptors === undefined) return false
    const has = (life: number): boolean => answers.some((answer) => answer.life === life)
    return request.isWhole === true ? allAcceptors(acceptors).every(({ life }) => has(life)) : isQuorum(acceptors, has)
  }

  #finish(read: Read, { accepted }: Found): void {
    this.#reads.delete(read.message.id)
    const isOwn = read.own !== undefined && isSameBallot(read.own.accepted, accepted)
    const sent = read.answers.find((answer) => answer.state !== undefined && isSameBallot(answer.accepted, accepted))
    const state = isOwn ? read.own?.state : sent?.state
    read.request.done(resultOf(state === undefined ? absentState(0) : decodeState(state)), accepted)
  }
}
