/** The calls of a run that have no outcome yet, and the signals, deadlines and conditions that end its waits. */

import { Heap } from '../../../base/collection/heap.ts'
import type { WallMillis } from '../../../base/time.ts'
import type { RunHistory } from '../history/history.ts'
import { DELAYED_MS } from '../history/mail.ts'
import { type CallKind, type NewRecord, parseCall } from '../history/record.ts'
import type { Releases } from './awaitable.ts'
import { Call, type CallDetails, type Caller } from './call.ts'
import { HeldSignals } from './held.ts'
import { Inbox } from './inbox.ts'
import { Races } from './races.ts'
import type { Scope } from './scope.ts'

export class OpenCalls implements Caller {
  /** The calls that the code may await, by their keys. */
  readonly open: Map<string, Call> = new Map()
  readonly inbox: Inbox = new Inbox()
  /** The open calls of `run.until`. */
  readonly conditions: Set<Call> = new Set()
  /** The calls of this turn. */
  made: Call[] = []
  /** Undefined until the code uses a combinator. Most runs never do, and weak maps slow the garbage collector. */
  races: Races | undefined
  /** The keys of the waits whose stored deadlines the replay has passed. */
  readonly announced: Set<string> = new Set()
  /** How often the code was continued. */
  turn = 0
  /** The waits that have lost a race. They are open again if the code awaits them again. */
  readonly #losers = new Map<string, Call>()
  readonly #counts = new Map<string, number>()
  readonly #history: RunHistory
  #held: HeldSignals | undefined
  #releases: Releases | undefined
  /** The open waits that have no place in `#deadlines` yet, and those whose deadlines the history lacks. */
  readonly #fresh = new Set<Call>()
  readonly #unstored = new Set<Call>()
  readonly #deadlines = new Heap<Call>()

  constructor(history: RunHistory) {
    this.#history = history
  }

  get held(): HeldSignals {
    this.#held ??= new HeldSignals(this.inbox)
    return this.#held
  }

  get releases(): Releases {
    this.#releases ??= new WeakMap()
    return this.#releases
  }

  /** The open calls and the losers. */
  get all(): Call[] {
    return [...this.open.values(), ...this.#losers.values()]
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

  begin(kind: CallKind, name: string, scope: Scope, details: CallDetails): Call {
    const count = this.countOf(kind, name) + 1
    this.#counts.set(kind + name, count)
    const call = Object.assign(new Call({ kind, count, name, scope }, this), details)
    this.made.push(call)
    this.#open(call)
    return call
  }

  close(call: Call): void {
    this.open.delete(call.key)
    if (!call.isWait) return
    this.#losers.delete(call.key)
    for (const calls of [this.conditions, this.#fresh, this.#unstored]) calls.delete(call)
    if (call.deadline !== undefined) this.#deadlines.remove(call.deadline)
    if (call.kind === 'signal') this.inbox.remove(call)
  }

  awaits(call: Call, isAwaited: boolean): void {
    if (!call.isWait) return
    if (isAwaited && this.#losers.delete(call.key)) this.#open(call)
    else if (!isAwaited && this.open.has(call.key)) {
      this.close(call)
      this.#losers.set(call.key, call)
    }
  }

  combined(call: Call, onValue: object, onError: object): void {
    this.races ??= new Races(this)
    this.races.combined(call, onValue, onError)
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
    return waits.map(({ key, until }) => ({ type: 'wait', subject: key, began: until }))
  }

  /** Returns the open wait with the earliest deadline, if that has come by this time. */
  dueAt(time: WallMillis): Call | undefined {
    return this.#deadlines.lowest <= time ? this.#deadlines.peek() : undefined
  }

  #open(call: Call): void {
    call.turn = this.turn
    this.open.set(call.key, call)
    if (call.isWait) this.#time(call)
    if (call.kind === 'signal') this.inbox.wait(call)
    else if (call.kind === 'until') this.conditions.add(call)
  }

  #time(call: Call): void {
    const stored = this.#history.find({ type: 'wait', subject: call.key })
    if (stored === undefined) this.#unstored.add(call)
    else call.until = stored.began
    // The code comes to a wait that has begun earlier, as after a deploy, so a signal may be too late already.
    if (this.announced.has(call.key)) call.deadline = this.#deadlines.add(call, call.until)
    else this.#fresh.add(call)
  }
}
