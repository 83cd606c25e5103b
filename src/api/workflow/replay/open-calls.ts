/** The calls of a run that have no outcome yet, and the signals, deadlines and conditions that end its waits. */

import { Heap } from '../../../base/collection/heap.ts'
import type { WallMillis } from '../../../base/time.ts'
import type { RunHistory } from '../history/history.ts'
import { DELAYED_MS } from '../history/mail.ts'
import { type CallKind, type NewRecord, parseCall } from '../history/record.ts'
import type { Call } from './call.ts'
import { Inbox } from './inbox.ts'
import type { Scope } from './scope.ts'

export class OpenCalls {
  /** The calls that the code may await, by their keys. */
  readonly open: Map<string, Call> = new Map()
  readonly inbox: Inbox = new Inbox()
  /** The open calls of `run.until`. */
  readonly conditions: Set<Call> = new Set()
  /** The keys of the waits whose stored deadlines the replay has passed. */
  readonly announced: Set<string> = new Set()
  /** How often the code was continued. In each such *activation*, it runs until it waits again. */
  activation = 0
  /** The waits that have lost a race. They are open again if the code awaits them again. */
  readonly #losers = new Map<string, Call>()
  readonly #counts = new Map<string, number>()
  readonly #history: RunHistory
  /** The open waits that have no place in `#deadlines` yet, and those whose deadlines the history lacks. */
  readonly #fresh = new Set<Call>()
  readonly #unstored = new Set<Call>()
  readonly #deadlines = new Heap<Call>()

  constructor(history: RunHistory) {
    this.#history = history
  }

  /** The open calls and the losers of a scope. */
  within(scope: Scope): Call[] {
    return [...this.open.values(), ...(scope.hasLosers ? this.#losers.values() : [])].filter((call) =>
      call.scope.isIn(scope),
    )
  }

  get(key: string): Call | undefined {
    return this.open.get(key) ?? this.#losers.get(key)
  }

  /** How often the code has made a call with this name. */
  countOf(kind: CallKind, name: string): number {
    return this.#counts.get(kind + name) ?? 0
  }

  wasMade(key: string): boolean {
    const { kind, count, name } = parseCall(key)
    return count <= this.countOf(kind, name)
  }

  begin(call: Call): void {
    this.#counts.set(call.kind + call.name, call.count)
    this.#open(call)
  }

  close(call: Call, keepsDeadline = false): void {
    this.open.delete(call.key)
    if (!call.isWait) return
    this.#losers.delete(call.key)
    for (const calls of [this.conditions, this.#unstored]) calls.delete(call)
    if (call.kind === 'signal') this.inbox.remove(call)
    if (keepsDeadline) return
    this.#fresh.delete(call)
    if (call.deadline !== undefined) this.#deadlines.remove(call.deadline)
    call.deadline = undefined
  }

  /** A wait that has lost takes no signal, and wakes no run. Its time still passes, as the records show it. */
  setAside(call: Call, keepsDeadline = true): void {
    if (!call.isWait || !this.open.has(call.key)) return
    this.close(call, keepsDeadline)
    this.#losers.set(call.key, call)
    for (const scope of call.scope.path) scope.hasLosers = true
  }

  /** The wait takes no signal, but stays open for its `timeout`, because that may have a listener. */
  mute(call: Call): void {
    if (call.until === Number.POSITIVE_INFINITY) this.setAside(call)
    else this.inbox.remove(call)
    call.isMuted = true
  }

  reopen(call: Call): void {
    if (call.isMuted && this.open.has(call.key)) this.inbox.wait(call)
    call.isMuted = false
    if (this.#losers.delete(call.key)) this.#open(call)
  }

  /** Makes the signal that a wait has taken unread again. */
  putBack(call: Call): void {
    if (call.taken !== undefined) this.inbox.put(call.taken)
    call.taken = undefined
  }

  /** Lets the deadlines of the new waits count, when these have found no signal that was there before. */
  time(): void {
    if (this.#fresh.size === 0) return
    for (const call of this.#fresh) call.deadline = this.#deadlines.add(call, call.until)
    this.#fresh.clear()
  }

  /** Lets the waits begin now that race work which could not begin earlier, because no program ran. */
  beginLate(now: WallMillis): void {
    if (this.#unstored.size === 0) return
    const late = [...this.#unstored].filter(({ began, isDated }) => now - began > DELAYED_MS && !isDated)
    const working = new Set(
      late.length === 0 ? [] : [...this.open.values()].flatMap(({ isWait, began }) => (isWait ? [] : began)),
    )
    for (const call of late.filter(({ began }) => working.has(began))) {
      call.until += Math.floor(now) - call.began
      if (call.deadline !== undefined) this.#deadlines.update(call.deadline, call.until)
    }
  }

  /** Returns the records with the deadlines that the history lacks, once. A wait without an end has one too. */
  takeUnstored(): NewRecord[] {
    if (this.#unstored.size === 0) return []
    const waits = [...this.#unstored]
    this.#unstored.clear()
    return waits.map(({ key, until }) => ({ type: 'wait', call: key, deadline: until }))
  }

  /** Returns the wait with the earliest deadline, if that has come by this time. */
  dueAt(time: WallMillis): Call | undefined {
    return this.#deadlines.lowest <= time ? this.#deadlines.peek() : undefined
  }

  #open(call: Call): void {
    call.activation = this.activation
    this.open.set(call.key, call)
    if (call.isWait) this.#time(call)
    if (call.kind === 'signal') this.inbox.wait(call)
    else if (call.kind === 'until') this.conditions.add(call)
  }

  #time(call: Call): void {
    const stored = this.#history.find({ type: 'wait', call: call.key })
    if (stored === undefined) this.#unstored.add(call)
    else call.until = stored.deadline
    if (call.deadline !== undefined) return
    // The code comes to a wait that has begun earlier, as after a deploy, so a signal may be too late already.
    if (this.announced.has(call.key)) call.deadline = this.#deadlines.add(call, call.until)
    else this.#fresh.add(call)
  }
}
