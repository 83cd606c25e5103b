/**
 * Erases registers without a value. That is safe once every acceptor has accepted that the value is gone, because no
 * acceptor can bring an older value back then. While one is away, the registers wait, and writes are not delayed.
 */

import type { Millis } from '../../../../base/time.ts'
import type { Registers } from './acceptor.ts'
import type { Outcome, RegisterRequest } from './request.ts'
import { type Ballot, hasValue } from './state.ts'

export interface CollectorPorts {
  readonly registers: Registers
  /**
   * The place of this node among the acceptors, from 0; -1 if it is no acceptor. The first acceptor usually does all
   * the work.
   */
  place(): number
  /** Whether every acceptor has answered lately. */
  areAllAlive(): boolean
  /** Reads a register from every acceptor. */
  read(request: RegisterRequest): void
  /** Lets a proposer bring all acceptors of a register to the same state. */
  settle(request: RegisterRequest): void
  erase(key: string, accepted: Ballot): void
}

/** How long a register without a value stays, at least. */
const KEEP_MS: Millis = 1000
/** How much later each further acceptor erases a register that the acceptors before it have not erased. */
const NEXT_MS: Millis = 3000
const TIMEOUT_MS: Millis = 5000
/** How long a promise stays for a register in which nothing was ever accepted. */
const KEEP_PROMISE_MS: Millis = 30_000
/** How many registers the collector checks at a time. */
const AT_ONCE = 1024

interface Agreed {
  readonly outcome: Outcome
  readonly accepted: Ballot | undefined
}

export class Collector {
  readonly #ports: CollectorPorts
  /** When each register was last written without a value, the oldest first. */
  readonly #since = new Map<string, Millis>()
  /** When this node last promised something for each register in which it has accepted nothing. */
  readonly #promised = new Map<string, Millis>()
  readonly #busy = new Set<string>()
  /** The registers that the last check has not erased. */
  readonly #differing = new Set<string>()

  constructor(ports: CollectorPorts) {
    this.#ports = ports
  }

  get size(): number {
    return this.#since.size
  }

  get isActive(): boolean {
    return this.#since.size + this.#promised.size > 0
  }

  promised(key: string, now: Millis): void {
    this.#promised.delete(key)
    this.#promised.set(key, now)
  }

  /** Notes that a register has just been written. */
  written(key: string, isGone: boolean, now: Millis): void {
    this.#since.delete(key)
    this.#promised.delete(key)
    if (isGone) this.#since.set(key, now)
    else this.#differing.delete(key)
  }

  review(now: Millis): void {
    this.#forgetPromises(now)
    const place = this.#ports.place()
    if (place < 0 || !this.#ports.areAllAlive()) return
    const due = now - KEEP_MS - place * NEXT_MS
    for (const [key, since] of this.#since) {
      if (since > due || this.#busy.size >= AT_ONCE) return
      if (!this.#busy.has(key)) this.#collect(key, now)
    }
  }

  clear(): void {
    this.#since.clear()
    this.#promised.clear()
    this.#differing.clear()
  }

  /** Erases registers in which nothing was ever accepted. One node can do that alone, because `floor` is stricter. */
  #forgetPromises(now: Millis): void {
    const { registers } = this.#ports
    for (const [key, since] of this.#promised) {
      if (since > now - KEEP_PROMISE_MS) return
      this.#promised.delete(key)
      const found = registers.get(key)
      if (found !== undefined && found.state === undefined) registers.erase(key, found.accepted)
    }
  }

  #collect(key: string, now: Millis): void {
    const { registers } = this.#ports
    const found = registers.get(key)
    if (found?.state === undefined || hasValue(found.state)) this.written(key, false, now)
    else {
      this.#busy.add(key)
      const isRepeated = this.#differing.has(key)
      const deadline = now + TIMEOUT_MS
      const read = { key, change: { type: 'get' }, deadline, isWhole: true } as const
      if (isRepeated) this.#ports.settle({ ...read, done: () => this.#settled(key, now) })
      else this.#ports.read({ ...read, done: (outcome, accepted) => this.#read(key, now, { outcome, accepted }) })
    }
  }

  /**
   * Handles the answers of the acceptors about a key. If the next check finds the register again, it repairs a
   * difference between them: before, another acceptor may be erasing the register.
   */
  #read(key: string, now: Millis, { outcome, accepted }: Agreed): void {
    if (typeof outcome === 'object' && outcome.status === 'absent' && accepted !== undefined)
      this.#ports.erase(key, accepted)
    // If the register is still there at the next check, a proposer was promised a ballot and never used it.
    if (this.#since.has(key)) this.#differing.add(key)
    this.#ended(key, now)
  }

  #settled(key: string, now: Millis): void {
    this.#differing.delete(key)
    this.#ended(key, now)
  }

  /** Checks a register again later, unless it is erased by then. Goes on with others after the last one. */
  #ended(key: string, now: Millis): void {
    this.#busy.delete(key)
    if (this.#since.has(key)) this.written(key, true, now)
    if (this.#busy.size === 0) this.review(now)
  }
}
