/** Gathers calls that are made while an earlier statement is under way, and sends them in one statement. */

import { clearTimeout, setTimeout } from 'node:timers'
import { setTimeout as sleep } from 'node:timers/promises'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, LONGEST_TIMER_MS, type Millis } from '../../base/time.ts'
import { Aborts } from '../../call/aborts.ts'
import type { CallOptions } from '../../contract/contract.ts'
import { Backlog } from '../shared/backlog.ts'
import type { Calls } from '../shared/calls.ts'
import { late, unclear } from './failure.ts'

const MOST_ITEMS = 1000
const MOST_BYTES = 4 * 1024 * 1024
/** The pause after a statement that had no effect and may succeed later. */
const PAUSE_MS: Millis = 100

interface BatchRules<Item, Answer> extends SharedRules<Item> {
  /**
   * Sends items in one statement. The answers have the same order; an error in the place of an answer rejects that call
   * alone.
   */
  readonly send: (items: readonly Item[], signal: AbortSignal) => Promise<readonly (Answer | TroupeError)[]>
  /** Called when no call is left to send. */
  readonly onIdle?: () => void
}

interface SharedRules<Item> {
  /** How many statements may be under way at once. With 1, calls take effect in their order. */
  readonly lanes: number
  readonly isWrite: boolean
  readonly bytesOf: (item: Item) => number
  /**
   * Returns a name that only one item of a statement may have; `''` for none. Undefined if the item needs a statement
   * of its own.
   */
  readonly uniqueOf?: (item: Item) => string | undefined
}

interface NamedRules<Item, Answer> extends SharedRules<Item> {
  readonly send: (
    name: string,
    items: readonly Item[],
    signal: AbortSignal,
  ) => Promise<readonly (Answer | TroupeError)[]>
}

/** A call that waits for its answer. */
class Waiting<Item, Answer> {
  readonly item: Item
  readonly signal: AbortSignal | undefined
  readonly #resolve: (answer: Answer) => void
  readonly #reject: (error: unknown) => void
  timer: NodeJS.Timeout | undefined
  isSent = false
  isOver = false
  /** Whether the call needs a statement of its own, because the server has refused one with several items. */
  isAlone = false
  /** The reason why the last statement had no effect. */
  failure: TroupeError | undefined

  constructor(
    item: Item,
    signal: AbortSignal | undefined,
    settle: { readonly resolve: (answer: Answer) => void; readonly reject: (error: unknown) => void },
  ) {
    this.item = item
    this.signal = signal
    this.#resolve = settle.resolve
    this.#reject = settle.reject
  }

  settle(answer: Answer | TroupeError | undefined): void {
    if (answer === undefined || answer instanceof TroupeError) this.#reject(answer)
    else this.#resolve(answer)
  }

  fail(error: unknown): void {
    this.#reject(error)
  }
}

export class Batches<Item, Answer> {
  readonly #calls: Calls
  readonly #rules: BatchRules<Item, Answer>
  readonly #aborts = new Aborts<Waiting<Item, Answer>>((each) => this.#giveUp(each, each.signal?.reason))
  #waiting: Waiting<Item, Answer>[] = []
  #underWay = 0
  #isDue = false

  constructor(calls: Calls, rules: BatchRules<Item, Answer>) {
    this.#calls = calls
    this.#rules = rules
  }

  async run(item: Item, { signal, timeout = DEFAULT_TIMEOUT_MS }: CallOptions): Promise<Answer> {
    signal?.throwIfAborted()
    this.#calls.closing.throwIfAborted()
    return new Promise<Answer>((resolve, reject) => {
      const each = new Waiting(item, signal, { resolve, reject })
      if (Number.isFinite(timeout)) {
        const expire = (): void => this.#giveUp(each, each.failure ?? late())
        each.timer = setTimeout(expire, Math.min(timeout, LONGEST_TIMER_MS))
      }
      if (signal !== undefined) this.#aborts.add(each, signal)
      this.#waiting.push(each)
      this.#soon()
    })
  }

  /** Ends a call. Returns false if the call has ended already. */
  #end(each: Waiting<Item, Answer>): boolean {
    if (each.isOver) return false
    each.isOver = true
    clearTimeout(each.timer)
    if (each.signal !== undefined) this.#aborts.remove(each, each.signal)
    return true
  }

  #giveUp(each: Waiting<Item, Answer>, reason: unknown): void {
    if (this.#end(each)) each.fail(each.isSent && this.#rules.isWrite ? unclear(reason) : reason)
  }

  /**
   * Sends the waiting calls at the end of the turn of the event loop, so that all calls of a turn share a statement.
   */
  #soon(): void {
    if (this.#isDue || this.#underWay >= this.#rules.lanes) return
    this.#isDue = true
    queueMicrotask(() => {
      this.#isDue = false
      while (this.#underWay < this.#rules.lanes) {
        const batch = this.#next()
        if (batch.length === 0) return
        void this.#send(batch)
      }
    })
  }

  #next(): readonly Waiting<Item, Answer>[] {
    const { bytesOf, uniqueOf } = this.#rules
    const batch: Waiting<Item, Answer>[] = []
    const names = new Set<string | undefined>()
    let [at, bytes] = [0, 0]
    for (; at < this.#waiting.length && batch.length < MOST_ITEMS; at++) {
      const next = this.#waiting[at]
      if (next === undefined || next.isOver) continue
      bytes += bytesOf(next.item)
      const name = uniqueOf?.(next.item)
      if (uniqueOf !== undefined && name === undefined) next.isAlone = true
      const isAlone = next.isAlone || batch[0]?.isAlone === true
      if (batch.length > 0 && (isAlone || bytes > MOST_BYTES || names.has(name))) break
      batch.push(next)
      if (name) names.add(name)
    }
    this.#waiting = this.#waiting.slice(at)
    return batch
  }

  async #send(batch: readonly Waiting<Item, Answer>[]): Promise<void> {
    this.#underWay++
    for (const each of batch) each.isSent = true
    try {
      const items = batch.map(({ item }) => item)
      const answers = await this.#rules.send(items, this.#calls.closing)
      for (const [at, each] of batch.entries()) if (this.#end(each)) each.settle(answers[at])
    } catch (error) {
      if (this.#calls.closing.aborted || !isTroupeError(error)) this.#fail(batch, error)
      else if (error.retryable) await this.#repeat(batch, error)
      else if (batch.length > 1 && isTroupeError(error, 'TOO_LARGE', 'INTERNAL')) this.#split(batch)
      else this.#fail(batch, error)
    } finally {
      this.#underWay--
      if (this.#underWay === 0 && this.#waiting.length === 0) this.#rules.onIdle?.()
      this.#soon()
    }
  }

  #fail(batch: readonly Waiting<Item, Answer>[], error: unknown): void {
    for (const each of batch) if (this.#end(each)) each.fail(error)
  }

  /** Sends each item again by itself, so that only the one that the server refuses is rejected. */
  #split(batch: readonly Waiting<Item, Answer>[]): void {
    for (const each of batch) each.isAlone = true
    this.#waiting = [...batch, ...this.#waiting]
  }

  /** Puts calls that had no effect back to the front, and sends them again later. */
  async #repeat(batch: readonly Waiting<Item, Answer>[], failure: TroupeError): Promise<void> {
    for (const each of batch) {
      each.isSent = false
      each.failure = failure
    }
    await sleep(PAUSE_MS, undefined, { signal: this.#calls.closing }).catch(() => {})
    this.#waiting = [...batch, ...this.#waiting]
  }
}

/** Gathers calls for each of many names, such as those of maps. */
export class NamedBatches<Item, Answer> {
  readonly #calls: Calls
  readonly #rules: NamedRules<Item, Answer>
  readonly #busy = new Map<string, Batches<Item, Answer>>()
  readonly #backlog = new Backlog('PostgreSQL')

  constructor(calls: Calls, rules: NamedRules<Item, Answer>) {
    this.#calls = calls
    this.#rules = rules
  }

  run(name: string, item: Item, options: CallOptions): Promise<Answer> {
    let batches = this.#busy.get(name)
    if (batches === undefined) {
      const { send, ...shared } = this.#rules
      batches = new Batches(this.#calls, {
        ...shared,
        send: (items, signal) => send(name, items, signal),
        onIdle: () => this.#busy.delete(name),
      })
      this.#busy.set(name, batches)
    }
    const present = batches
    const length = this.#rules.bytesOf(item)
    return length === 0
      ? present.run(item, options)
      : this.#backlog.during({ length }, () => present.run(item, options))
  }
}
