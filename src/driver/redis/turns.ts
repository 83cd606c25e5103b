/**
 * Gathers the calls of a turn of the event loop into one run of a Lua program, because Redis and its client spend most
 * time between calls.
 */

import { Aborts } from '../../base/aborts.ts'
import { TroupeError } from '../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, LONGEST_TIMER_MS, type Millis } from '../../base/time.ts'
import { TurnoverSet } from '../../base/turnover.ts'
import { Backlog } from '../broker/backlog.ts'
import type { CallOptions } from '../contract.ts'
import { type Argument, type Executed, LATE, type Progress, type RedisLink, reasonOf, unclear } from './link.ts'
import type { Program } from './program.ts'
import { listOf } from './reply.ts'

const MOST_CALLS = 200
const MOST_BYTES: number = 1024 * 1024

/** The Lua program of several calls, and the arguments that these calls share. */
export interface Shared {
  readonly program: Program
  readonly key: string
  /** Arguments of the Lua program before those of the single calls. */
  readonly first?: string
  /** Whether a second execution does no harm. */
  readonly isRepeatable: boolean
}

interface Waiting {
  readonly turn: Turn
  readonly given: readonly Argument[]
  readonly length: number
  readonly dueAt: Millis
  readonly signal: AbortSignal | undefined
  readonly resolve: (executed: Executed) => void
  readonly reject: (error: unknown) => void
}

interface Turn extends Shared {
  readonly calls: Waiting[]
  readonly progress: Progress
  /** Aborts when no caller waits any more. */
  readonly end: AbortController
  bytes: number
  left: number
}

export class Turns {
  readonly #link: RedisLink
  /** The runs that still take calls. */
  readonly #open = new Map<string, Turn>()
  /** The calls that have no answer yet. */
  readonly #waiting = new TurnoverSet<Waiting>()
  readonly #backlog = new Backlog('Redis')
  readonly #aborts = new Aborts<Waiting>((call) => this.#giveUp(call, call.signal?.reason))
  #timer: NodeJS.Timeout | undefined
  #timerAt: Millis = Number.POSITIVE_INFINITY

  constructor(link: RedisLink) {
    this.#link = link
    const { closing } = link.calls
    closing.addEventListener('abort', () => {
      for (const call of this.#waiting) this.#giveUp(call, closing.reason)
    })
  }

  /** Runs a program with these arguments. Its answer is a list with an item for each call. */
  run(
    shared: Shared,
    given: readonly Argument[],
    { signal, timeout = DEFAULT_TIMEOUT_MS }: CallOptions,
  ): Promise<Executed> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted()
      this.#link.calls.throwIfClosed()
      let length = 0
      for (const each of given) if (each instanceof Uint8Array) length += each.length
      this.#backlog.add({ length })
      const turn = this.#turnFor(shared)
      turn.bytes += length
      turn.left++
      const dueAt = performance.now() + timeout
      const call: Waiting = { turn, given, length, dueAt, signal, resolve, reject }
      turn.calls.push(call)
      this.#waiting.add(call)
      if (signal !== undefined) this.#aborts.add(call, signal)
      this.#wakeAt(dueAt)
    })
  }

  #turnFor(shared: Shared): Turn {
    const name = `${shared.program.sha} ${shared.isRepeatable} ${shared.key} ${shared.first}`
    const present = this.#open.get(name)
    if (present !== undefined && present.calls.length < MOST_CALLS && present.bytes < MOST_BYTES) return present
    const progress: Progress = { mayHaveHappened: false, last: undefined }
    const turn: Turn = { ...shared, calls: [], progress, end: new AbortController(), bytes: 0, left: 0 }
    this.#open.set(name, turn)
    setImmediate(() => {
      if (this.#open.get(name) === turn) this.#open.delete(name)
      void this.#send(turn)
    })
    return turn
  }

  async #send({ program, key, first, calls, isRepeatable, progress, end }: Turn): Promise<void> {
    const left = calls.filter((call) => this.#waiting.has(call))
    if (left.length === 0) return
    const given: Argument[] = first === undefined ? [] : [first]
    for (const call of left) given.push(...call.given)
    try {
      const options = { signal: end.signal, isRepeatable, progress }
      const { reply, isUnclear } = await this.#link.program(program, key, given, options)
      const replies = listOf(reply)
      for (const [at, call] of left.entries()) {
        if (this.#forget(call)) call.resolve({ reply: replies[at] ?? null, isUnclear })
      }
    } catch (error) {
      for (const call of left) if (this.#forget(call)) call.reject(error)
    }
  }

  /** Ends a call that has no answer. */
  #giveUp(call: Waiting, reason: unknown): void {
    if (!this.#forget(call)) return
    const { progress, isRepeatable, end, left } = call.turn
    if (left === 0) end.abort(reason)
    call.reject(progress.mayHaveHappened && !isRepeatable ? unclear(reason) : reasonOf({ reason }, progress))
  }

  /** Forgets a call that has ended. Returns false if it was forgotten before. */
  #forget(call: Waiting): boolean {
    if (!this.#waiting.delete(call)) return false
    call.turn.left--
    this.#backlog.remove(call)
    if (call.signal !== undefined) this.#aborts.remove(call, call.signal)
    return true
  }

  /** Sets the timer to a time. One timer serves all calls, because most have their answer long before. */
  #wakeAt(at: Millis): void {
    if (at >= this.#timerAt) return
    clearTimeout(this.#timer)
    this.#timerAt = at
    const left = Math.max(0, at - performance.now())
    this.#timer = setTimeout(() => this.#expire(), Math.min(left, LONGEST_TIMER_MS)).unref()
  }

  #expire(): void {
    const now = performance.now()
    this.#timerAt = Number.POSITIVE_INFINITY
    let next = Number.POSITIVE_INFINITY
    for (const call of this.#waiting) {
      if (call.dueAt > now) next = Math.min(next, call.dueAt)
      else this.#giveUp(call, new TroupeError('TIMEOUT', LATE))
    }
    if (next < Number.POSITIVE_INFINITY) this.#wakeAt(next)
  }
}
