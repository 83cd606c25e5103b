/** Lets a worker handle each message alone that was being handled at two crashes. See decision 114. */

import type { Millis, Timer } from '../../../base/time.ts'
import type { MessageParts } from '../parts.ts'
import { postpone } from '../settlement.ts'
import type { Permit } from '../solitude.ts'
import type { HandlerRun } from './handler-run.ts'

/** How long a handler keeps others from beginning. A longer one may hang, which must not stop the worker. */
const QUIET_MS: Millis = 10_000
/** How long a worker handles suspects in a row. Then new messages get as much time. */
const SHIFT_MS: Millis = 100_000
const LOOK_MS: Millis = 1000
/** Without a new error, a message stays a suspect. */
const NO_ERROR = new Uint8Array(0)

interface SuspectPorts {
  readonly running: Iterable<HandlerRun>
  readonly prefetch: number
  hasRoom(): boolean
  begin(run: HandlerRun): void
  /** Lets the worker call `serve` again. */
  readonly wake: () => void
}

export class Suspects {
  /** The suspects that have not begun. The worker extends their leases. */
  waiting: HandlerRun[] = []
  readonly #parts: MessageParts
  readonly #ports: SuspectPorts
  /** The permit of the first suspect. Only that one is in the program's line, and only while a handler is free. */
  #permit: Permit | undefined
  /** When the latest suspect has begun, or the first one has come. */
  #movedAt: Millis = 0
  /** Since when suspects wait here without a break. */
  #since: Millis = 0
  #timer: Timer | undefined

  constructor(parts: MessageParts, ports: SuspectPorts) {
    this.#parts = parts
    this.#ports = ports
  }

  add(run: HandlerRun): void {
    if (this.waiting.push(run) > 1) return
    this.#movedAt = this.#parts.clock.now()
    this.#since = this.#movedAt
  }

  /** Begins the next suspect if it would be alone. Returns whether other messages must wait. */
  serve(): boolean {
    const { clock, scheduler, solitude } = this.#parts
    const now = clock.now()
    if (this.waiting.length === 0 && this.#permit === undefined && now >= this.#movedAt + QUIET_MS) return false
    const recent = [...this.#ports.running].filter(({ isLost, begunAt }) => !isLost && now < begunAt + QUIET_MS)
    this.waiting = this.waiting.filter(({ isLost }) => !isLost)
    const [next] = this.waiting
    this.#timer?.cancel()
    if (next === undefined) this.takeAll()
    else if (now >= this.#since + SHIFT_MS) this.#postponeAll(SHIFT_MS)
    else if (this.#ports.hasRoom()) {
      this.#permit ??= solitude.ask(next.attempt - 1, this.#ports.wake)
      if (!this.#permit.isGiven && now >= Math.min(this.#movedAt, solitude.since) + QUIET_MS) this.#postponeAll()
      else if (this.#permit.isGiven && recent.length === 0) return this.#begin(next, now)
    } else if (this.waiting.length > this.#ports.prefetch && now >= this.#movedAt + QUIET_MS) this.#postponeAll()
    const isQuiet = this.waiting.length > 0 || recent.some(({ permit }) => permit !== undefined)
    if (isQuiet) this.#timer = scheduler.at(now + LOOK_MS, this.#ports.wake)
    return isQuiet
  }

  /** Leaves the line, and returns the suspects that have not begun. */
  takeAll(): HandlerRun[] {
    this.#timer?.cancel()
    this.#permit?.end()
    this.#permit = undefined
    return this.waiting.splice(0)
  }

  #begin(run: HandlerRun, now: Millis): boolean {
    this.waiting.shift()
    run.permit = this.#permit
    this.#permit = undefined
    this.#movedAt = now
    this.#ports.begin(run)
    return this.serve()
  }

  /** While a long suspect runs, the others make room for new messages. Another worker may get them, too. */
  #postponeAll(pauseMs: Millis = QUIET_MS): void {
    for (const { delivered } of this.takeAll()) void postpone(this.#parts, delivered, pauseMs, NO_ERROR)
  }
}
