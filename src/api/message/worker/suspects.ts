/**
 * Lets the suspects of a worker take turns beside its other messages. Only a prime suspect, which has crashed in its turn,
 * runs alone. See decision 114.
 */

import type { Millis, Timer } from '../../../base/time.ts'
import { PRIME_LOSSES } from '../../../contract/convention/message.ts'
import type { MessageParts } from '../parts.ts'
import { postpone } from '../settlement.ts'
import type { Permit } from '../solitude.ts'
import type { HandlerRun } from './handler-run.ts'

/** How long a handler keeps others from beginning. A longer one may hang, which must not stop the worker. */
const QUIET_MS: Millis = 10_000
/** How long a suspect may take the place of a message that could begin. */
const STAY_MS: Millis = 100
/** The longest pause of a suspect that goes back to the queue. Pauses are random, so that suspects return one by one. */
const PAUSE_MS: Millis = 5000
/** Without a new error, a message stays a suspect. */
const NO_ERROR = new Uint8Array(0)

interface SuspectPorts {
  readonly running: Iterable<HandlerRun>
  readonly prefetch: number
  freeHandlers(): number
  begin(run: HandlerRun): void
  /** Lets the worker call `serve` again. */
  readonly wake: () => void
}

export class Suspects {
  /** The suspects that have not begun. The worker extends their leases. */
  waiting: HandlerRun[] = []
  readonly #parts: MessageParts
  readonly #ports: SuspectPorts
  readonly #cameAt = new WeakMap<HandlerRun, Millis>()
  /** The permit of the next suspect. Only that one is in the program's line, and only while a handler is free. */
  #permit: Permit | undefined
  /** Since when other messages wait for a prime suspect. */
  #quietSince: Millis | undefined
  /** Until when prime suspects wait, so that other messages get as much time as the last one has taken. */
  #restsUntil: Millis = 0
  #timer: Timer | undefined

  constructor(parts: MessageParts, ports: SuspectPorts) {
    this.#parts = parts
    this.#ports = ports
  }

  /** Whether other messages must not begin. */
  get isQuiet(): boolean {
    return this.#quietSince !== undefined
  }

  add(run: HandlerRun): void {
    this.waiting.push(run)
    this.#cameAt.set(run, this.#parts.clock.now())
  }

  /** Begins the next suspect if it is its turn, and gives back those that are in the way. */
  serve(): void {
    if (this.waiting.length === 0 && this.#permit === undefined && !this.isQuiet) return
    const now = this.#parts.clock.now()
    const recent = [...this.#ports.running].filter(({ isLost, begunAt }) => !isLost && now < begunAt + QUIET_MS)
    this.waiting = this.waiting.filter(({ isLost }) => !isLost)
    const next = recent.some(isPrime) ? undefined : this.#nextInLine(now)
    const hasPermit = next !== undefined && this.#permit?.isGiven === true
    if (hasPermit && isPrime(next)) this.#quietSince ??= now
    if (!hasPermit) this.#giveBack(now)
    this.#timer?.cancel()
    this.#timer = this.#parts.scheduler.at(now + STAY_MS, this.#ports.wake)
    if (hasPermit && (!isPrime(next) || recent.length === 0)) this.#begin(next)
  }

  /** Leaves the line, and returns the suspects that have not begun. */
  takeAll(): HandlerRun[] {
    this.#timer?.cancel()
    this.#leaveLine()
    return this.waiting.splice(0)
  }

  /** Called while no prime suspect runs. */
  #nextInLine(now: Millis): HandlerRun | undefined {
    if (this.#quietSince !== undefined && this.#permit === undefined) {
      this.#restsUntil = 2 * now - this.#quietSince
      this.#quietSince = undefined
    }
    const next = this.waiting.find((run) => !isPrime(run) || now >= this.#restsUntil)
    if (next === undefined || this.#ports.freeHandlers() === 0) this.#leaveLine()
    else this.#permit ??= this.#parts.solitude.ask(next.attempt - 1, this.#ports.wake)
    return next
  }

  #leaveLine(): void {
    this.#permit?.end()
    this.#permit = undefined
  }

  #begin(run: HandlerRun): void {
    this.waiting.splice(this.waiting.indexOf(run), 1)
    run.permit = this.#permit
    this.#permit = undefined
    this.#ports.begin(run)
    this.serve()
  }

  /** A waiting suspect uses up the worker's credit, so it makes room for new messages. Another worker may get it, too. */
  #giveBack(now: Millis): void {
    const free = this.#ports.freeHandlers()
    const kept = this.waiting.slice(0, free === 0 ? this.#ports.prefetch : 0)
    for (const [at, run] of this.waiting.slice(kept.length).entries()) {
      const stayMs = at === 0 && free > 1 ? QUIET_MS : STAY_MS
      if (now < (this.#cameAt.get(run) ?? 0) + stayMs) kept.push(run)
      else void postpone(this.#parts, run.delivered, this.#parts.random.below(PAUSE_MS), NO_ERROR)
    }
    this.waiting = kept
    if (kept.length === 0) this.#leaveLine()
  }
}

function isPrime({ delivered }: HandlerRun): boolean {
  return delivered.losses === PRIME_LOSSES
}
