/**
 * Lists the registers that have a value. A value that a quorum has accepted is known to at least one acceptor of any other
 * quorum, so the lists of a quorum together name all registers. Their states must then be read one by one.
 */

import { compareKeys } from '../../../../base/key/key-order.ts'
import type { Millis } from '../../../../base/time.ts'
import type { KeySpan } from './acceptor.ts'
import { isQuorum } from './acceptors.ts'
import type { PaxosMessage } from './message.ts'
import { type ProposerPorts, sendToAcceptors, TIMEOUTS } from './request.ts'

export interface KeyPage {
  readonly keys: readonly string[]
  /** Where the next page begins; undefined at the end. */
  readonly next: string | undefined
}

export interface ListRequest extends KeySpan {
  /** The most keys that each acceptor names. */
  readonly limit: number
  readonly deadline: Millis
  done(outcome: KeyPage | 'no-quorum'): void
}

type Listed = Extract<PaxosMessage, { type: 'listed' }>

interface Listing {
  readonly request: ListRequest
  readonly message: Extract<PaxosMessage, { type: 'list' }>
  readonly answers: Listed[]
  sentAt: Millis
}

export class Listings {
  readonly #ports: ProposerPorts
  readonly #listings = new Map<number, Listing>()
  /** Requests that wait for the first acceptors. */
  #waiting: ListRequest[] = []

  constructor(ports: ProposerPorts) {
    this.#ports = ports
  }

  get isActive(): boolean {
    return this.#listings.size + this.#waiting.length > 0
  }

  submit(request: ListRequest, now: Millis): void {
    const { acceptors } = this.#ports
    if (acceptors === undefined) {
      this.#waiting.push(request)
      return
    }
    const { from: key, until, limit } = request
    const message = { type: 'list', epoch: acceptors.epoch, id: this.#ports.nextId(), key, until, limit } as const
    this.#listings.set(message.id, { request, message, answers: [], sentAt: now })
    sendToAcceptors(this.#ports, message)
  }

  /** Starts all listings anew, because the acceptors have changed. */
  configured(now: Millis): void {
    const requests = [...this.#waiting, ...Array.from(this.#listings.values(), ({ request }) => request)]
    this.#waiting = []
    this.#listings.clear()
    for (const request of requests) this.submit(request, now)
  }

  receive(listed: Listed): void {
    const { acceptors } = this.#ports
    const listing = this.#listings.get(listed.id)
    if (acceptors === undefined || listing === undefined) return
    const { answers, request } = listing
    if (!answers.some(({ life }) => life === listed.life)) answers.push(listed)
    if (!isQuorum(acceptors, (life) => answers.some((answer) => answer.life === life))) return
    this.#listings.delete(listed.id)
    request.done(joined(answers, request.limit))
  }

  /** Ends overdue listings, and asks the acceptors again that have not answered. */
  review(now: Millis): void {
    for (const request of this.#waiting.filter(({ deadline }) => deadline <= now)) request.done('no-quorum')
    this.#waiting = this.#waiting.filter(({ deadline }) => deadline > now)
    for (const [id, { request, message, answers, sentAt }] of this.#listings) {
      if (request.deadline <= now) {
        this.#listings.delete(id)
        request.done('no-quorum')
      } else if (now - sentAt >= TIMEOUTS.firstMs) {
        sendToAcceptors(
          this.#ports,
          message,
          answers.map(({ life }) => life),
        )
        this.#listings.set(id, { request, message, answers, sentAt: now })
      }
    }
  }
}

/** Joins lists, up to the point that all of them have reached. */
function joined(answers: readonly Listed[], limit: number): KeyPage {
  const ends = answers.filter(({ keys }) => keys.length >= limit).map(({ keys }) => keys.at(-1) ?? '')
  const [end] = ends.toSorted(compareKeys)
  const keys = [...new Set(answers.flatMap((answer) => answer.keys))].toSorted(compareKeys)
  if (end === undefined) return { keys, next: undefined }
  return { keys: keys.filter((key) => compareKeys(key, end) <= 0), next: `${end}\0` }
}
