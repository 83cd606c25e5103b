/**
 * Gathers calls with the same name, such as the sends to one queue, into batches. Each call keeps its own timeout and
 * signal, and learns whether it may have taken effect when it gives up.
 */

import { DEFAULT_TIMEOUT_MS, type Millis, type TimePorts } from '../base/time.ts'
import type { DeadlineList, Expiring } from './deadlines.ts'
import { type PendingCall, PendingCalls } from './pending-calls.ts'
import { reasonOf } from './retry.ts'

export interface BatchRules<Item, Answer> {
  readonly mostCalls: number
  /** The most bytes of a batch. A larger call gets a batch of its own. */
  readonly mostBytes: number
  /** How many batches of one name may be under way. With 1, calls take effect in their order. */
  readonly concurrency: number
  /** From so many open calls on, only one batch is under way, because more would only divide the calls. */
  readonly gathersFrom?: number
  /**
   * When batches leave: after the present task, or at the end of the turn of the event loop. With `'full'` they also
   * leave as soon as one is full: all of them, so that it overtakes none.
   */
  readonly flush: 'microtask' | 'turn' | 'full'
  /** Settles all calls of a batch, with as many attempts as it needs. A rejection fails the calls that are left. */
  readonly send: (batch: Batch<Item, Answer>) => Promise<void>
  readonly bytesOf: (item: Item) => number
  /** Returns a key that only one call of a batch may have; `''` for none; undefined if the call must be alone. */
  readonly uniqueOf?: ((item: Item) => string | undefined) | undefined
  /** Returns the group of a call. The calls of a group keep their order, because only one batch at a time has some. */
  readonly groupOf?: (item: Item) => string | undefined
  /** Throws if a call must not begin. `open` calls with its name have not ended yet. */
  readonly admit: (bytes: number, open: number) => void
  readonly ended?: (bytes: number) => void
  readonly late: () => Error
  /** Returns the error of a call that gives up although it may have taken effect. */
  readonly unclear: (cause: unknown) => Error
}

export class Batch<Item, Answer> {
  readonly name: string
  readonly #calls: readonly BatchedCall<Item, Answer>[]
  #open: number
  #abandoned: AbortController | undefined

  constructor(name: string, calls: readonly BatchedCall<Item, Answer>[]) {
    this.name = name
    this.#calls = calls
    this.#open = calls.length
    for (const call of calls) call.batch = this
  }

  /** Returns the calls that have not ended, in their order. */
  openCalls(): readonly BatchedCall<Item, Answer>[] {
    return this.#open === this.#calls.length ? this.#calls : this.#calls.filter(({ isOver }) => !isOver)
  }

  /** Aborts when the last call gives up. */
  get abandoned(): AbortSignal {
    this.#abandoned ??= new AbortController()
    return this.#abandoned.signal
  }

  /** Notes the end of a call, with the reason if it has given up. */
  leave(reason: unknown): void {
    if (--this.#open === 0 && reason !== undefined) this.#abandoned?.abort(reason)
  }
}

/** The calls with one name. */
interface Line<Item, Answer> {
  readonly name: string
  /** The calls that the next batches take. */
  readonly ready: BatchedCall<Item, Answer>[]
  /** For each group with a call that is ready or under way: the later calls of the group. */
  readonly groups: Map<string, BatchedCall<Item, Answer>[]>
  readonly end: (call: BatchedCall<Item, Answer>, reason?: unknown) => boolean
  /** The bytes that were added since the last flush. */
  bytes: number
  open: number
  underWay: number
  /** The last failure of an attempt, until a call succeeds. It also explains the timeout of a call that was not sent. */
  failure: unknown
}

export class BatchedCall<Item, Answer> implements PendingCall {
  readonly item: Item
  readonly signal: AbortSignal | undefined
  readonly line: Line<Item, Answer>
  readonly answer: Promise<Answer>
  #resolve: ((answer: Answer) => void) | undefined
  #reject: ((error: unknown) => void) | undefined
  /** The sender sets this while an attempt may have taken effect. */
  mayHaveHappened = false
  isOver = false
  failure: unknown
  batch: Batch<Item, Answer> | undefined
  bytes = 0
  deadline: Millis = 0
  deadlineList: DeadlineList | undefined
  earlier: Expiring | undefined
  later: Expiring | undefined

  constructor(item: Item, signal: AbortSignal | undefined, line: Line<Item, Answer>) {
    this.item = item
    this.signal = signal
    this.line = line
    this.answer = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
  }

  /** Like `reject`, this does nothing once the call has ended. */
  resolve(answer: Answer): void {
    this.line.failure = undefined
    if (this.line.end(this)) this.#resolve?.(answer)
  }

  /** @param reason why the call gives up; undefined if it has got an answer */
  reject(error: unknown, reason?: unknown): void {
    if (this.line.end(this, reason)) this.#reject?.(error)
  }

  /** Notes an attempt that has failed and will be repeated. */
  noteFailure(failure: unknown, mayHaveHappened: boolean): void {
    this.failure = failure
    this.line.failure = failure
    this.mayHaveHappened = mayHaveHappened
  }
}

export class Batcher<Item, Answer> {
  readonly #ports: TimePorts
  readonly #rules: BatchRules<Item, Answer>
  readonly #pending: PendingCalls<BatchedCall<Item, Answer>>
  /** The lines with calls that are ready or under way. */
  readonly #lines = new Map<string, Line<Item, Answer>>()
  readonly #due = new Set<Line<Item, Answer>>()

  constructor(ports: TimePorts, rules: BatchRules<Item, Answer>) {
    this.#ports = ports
    this.#rules = rules
    this.#pending = new PendingCalls(ports, (call, isLate) =>
      this.#giveUp(call, isLate ? rules.late() : call.signal?.reason),
    )
  }

  /** Adds a call, and resolves with its answer. */
  add(
    name: string,
    item: Item,
    { signal, timeout = DEFAULT_TIMEOUT_MS }: { readonly signal?: AbortSignal; readonly timeout?: Millis },
  ): Promise<Answer> {
    const rules = this.#rules
    const bytes = rules.bytesOf(item)
    const known = this.#lines.get(name)
    try {
      signal?.throwIfAborted()
      rules.admit(bytes, known?.open ?? 0)
    } catch (error) {
      return Promise.reject(error)
    }
    const line = known ?? this.#open(name)
    const call = new BatchedCall(item, signal, line)
    call.bytes = bytes
    line.bytes += bytes
    line.open++
    this.#pending.add(call, timeout)
    const group = rules.groupOf?.(item)
    const followers = group === undefined ? undefined : line.groups.get(group)
    if (group !== undefined && followers === undefined) line.groups.set(group, [])
    ;(followers ?? line.ready).push(call)
    this.#schedule(line)
    if (rules.flush === 'full' && (line.ready.length >= rules.mostCalls || line.bytes >= rules.mostBytes)) this.#flush()
    return call.answer
  }

  /** Gives up all calls. */
  close(reason: unknown): void {
    for (const call of this.#pending.clear()) this.#giveUp(call, reason)
  }

  #open(name: string): Line<Item, Answer> {
    const line = {
      name,
      ready: [],
      groups: new Map(),
      end: this.#end,
      bytes: 0,
      open: 0,
      underWay: 0,
      failure: undefined,
    }
    this.#lines.set(name, line)
    return line
  }

  #hasRoom({ underWay, open }: Line<Item, Answer>): boolean {
    const { concurrency, gathersFrom = Number.POSITIVE_INFINITY } = this.#rules
    return underWay < (open < gathersFrom ? concurrency : 1)
  }

  #schedule(line: Line<Item, Answer>): void {
    if (!this.#hasRoom(line)) return
    if (this.#due.size === 0) {
      if (this.#rules.flush === 'microtask') queueMicrotask(this.#flush)
      else this.#ports.scheduler.defer(this.#flush)
    }
    this.#due.add(line)
  }

  readonly #flush = (): void => {
    for (const line of this.#due) {
      this.#due.delete(line)
      line.bytes = 0
      while (line.ready.length > 0 && this.#hasRoom(line)) void this.#send(line, this.#take(line))
    }
  }

  /** Takes the calls of the next batch: as many as fit, and of each group the oldest ones. Ended calls need no room. */
  #take({ ready, groups }: Line<Item, Answer>): BatchedCall<Item, Answer>[] {
    const { mostCalls, mostBytes, uniqueOf, groupOf } = this.#rules
    const taken: BatchedCall<Item, Answer>[] = []
    const keys = new Set<string | undefined>()
    let [count, bytes] = [0, 0]
    const tryTake = (call: BatchedCall<Item, Answer>): boolean => {
      if (!call.isOver) {
        const key = uniqueOf === undefined ? '' : uniqueOf(call.item)
        const isApart = key === undefined || keys.has(key) || keys.has(undefined)
        if (count > 0 && (count >= mostCalls || bytes + call.bytes > mostBytes || isApart)) return false
        if (key !== '') keys.add(key)
        bytes += call.bytes
        count++
      }
      taken.push(call)
      return true
    }
    let leaders = 0
    for (const call of ready) {
      if (!tryTake(call)) break
      leaders++
      const group = groupOf?.(call.item)
      const followers = group === undefined ? undefined : groups.get(group)
      while (followers?.[0] !== undefined && tryTake(followers[0])) followers.shift()
    }
    ready.splice(0, leaders)
    return taken
  }

  async #send(line: Line<Item, Answer>, taken: readonly BatchedCall<Item, Answer>[]): Promise<void> {
    const { send, groupOf } = this.#rules
    const open = taken.filter(({ isOver }) => !isOver)
    line.underWay++
    try {
      if (open.length > 0) await send(new Batch(line.name, open))
    } catch (error) {
      for (const call of open) call.reject(error)
    }
    line.underWay--
    if (groupOf !== undefined) for (const group of new Set(taken.map(({ item }) => groupOf(item)))) release(line, group)
    if (line.ready.length > 0) this.#schedule(line)
    else if (line.underWay === 0) this.#lines.delete(line.name)
  }

  #giveUp(call: BatchedCall<Item, Answer>, reason: unknown): void {
    const error = reasonOf(reason, call.failure ?? call.line.failure)
    call.reject(call.mayHaveHappened ? this.#rules.unclear(error) : error, reason)
  }

  readonly #end = (call: BatchedCall<Item, Answer>, reason?: unknown): boolean => {
    if (call.isOver) return false
    call.isOver = true
    call.line.open--
    this.#pending.remove(call)
    this.#rules.ended?.(call.bytes)
    call.batch?.leave(reason)
    return true
  }
}

/** Lets the next call of a group go, because the group has no call under way any more. */
function release<Item, Answer>({ ready, groups }: Line<Item, Answer>, group: string | undefined): void {
  if (group === undefined) return
  const next = groups.get(group)?.shift()
  if (next === undefined) groups.delete(group)
  else ready.push(next)
}
