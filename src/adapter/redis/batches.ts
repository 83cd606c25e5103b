/**
 * Gathers the calls of a turn of the event loop into one run of a Lua program, because Redis and its client spend most
 * time between calls.
 */

import { TroupeError } from '../../base/error.ts'
import { DEFAULT_TIMEOUT_MS } from '../../base/time.ts'
import type { CallOptions } from '../../contract/contract.ts'
import { Backlog } from '../shared/backlog.ts'
import { type PendingCall, PendingCalls } from '../shared/pending-calls.ts'
import { type Argument, type Executed, LATE, type Progress, type RedisLink, reasonOf, unclear } from './link.ts'
import { packCalls } from './packed-calls.ts'
import { listOf } from './reply.ts'
import type { Program } from './script.ts'

/** A run with so many calls leaves at once, so that Redis works while the application makes more calls. */
const MOST_CALLS = 128
const MOST_BYTES: number = 1024 * 1024

/** The Lua program of several calls, and the arguments that these calls share. */
export interface Shared {
  readonly program: Program
  readonly key: string
  /** Arguments of the Lua program before those of the single calls. */
  readonly first?: string | undefined
  /** Whether a second execution does no harm. */
  readonly isRepeatable: boolean
}

interface Waiting extends PendingCall {
  readonly turn: Turn
  readonly given: readonly Argument[]
  readonly length: number
  readonly resolve: (executed: Executed) => void
  readonly reject: (error: unknown) => void
}

interface Turn extends Shared {
  readonly name: string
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
  readonly #waiting = new PendingCalls<Waiting>({
    late: (call) => this.#giveUp(call, new TroupeError('TIMEOUT', LATE)),
    aborted: (call) => this.#giveUp(call, call.signal?.reason),
  })
  readonly #backlog = new Backlog('Redis')
  #last: Turn | undefined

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
      // Send the other runs too, so that this one overtakes none.
      if (turn.calls.length >= MOST_CALLS || turn.bytes >= MOST_BYTES)
        for (const open of this.#open.values()) this.#close(open)
    })
  }

  #turnFor({ program, key, first, isRepeatable }: Shared): Turn {
    const last = this.#last
    if (last?.program === program && last.key === key && last.first === first && last.isRepeatable === isRepeatable)
      return last
    const name = `${program.sha} ${isRepeatable} ${key} ${first}`
    this.#last = this.#open.get(name)
    if (this.#last !== undefined) return this.#last
    const progress: Progress = { mayHaveHappened: false, last: undefined }
    const end = new AbortController()
    const turn: Turn = { name, program, key, first, isRepeatable, calls: [], progress, end, bytes: 0, left: 0 }
    this.#open.set(name, turn)
    this.#last = turn
    setImmediate(() => this.#close(turn))
    return turn
  }

  /** Sends a run, unless it has left already. */
  #close(turn: Turn): void {
    if (this.#open.get(turn.name) !== turn) return
    this.#open.delete(turn.name)
    this.#last = undefined
    void this.#send(turn)
  }

  async #send({ program, key, first, calls, isRepeatable, progress, end }: Turn): Promise<void> {
    const left = calls.filter((call) => this.#waiting.has(call))
    if (left.length === 0) return
    const given = [...(first === undefined ? [] : [first]), packCalls(left.map((call) => call.given))]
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
    return true
  }
}
