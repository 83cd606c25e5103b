/** The calls of a run that have no outcome yet, and the signals, deadlines and conditions that end its waits. */

import { Heap } from '../../../base/collection/heap.ts'
import type { WallMillis } from '../../../base/time.ts'
import { type CallKind, type HistoryRecord, parseCall } from '../history/record.ts'
import type { Releases } from './awaitable.ts'
import { Call, type CallDetails, type Caller } from './call.ts'
import { Inbox } from './inbox.ts'
import { Races } from './races.ts'
import type { Scope } from './scope.ts'

export class OpenCalls implements Caller {
  /** The calls that the code may await, by their keys. */
  readonly open: Map<string, Call> = new Map()
  readonly inbox: Inbox = new Inbox()
  readonly releases: Releases = new WeakMap()
  /** The open calls of `run.until`. */
  readonly conditions: Set<Call> = new Set()
  /** Undefined for a history of version 0.3.0, whose signals must go to the same calls as then. */
  readonly races: Races | undefined
  /** How often the code was continued. */
  turn = 0
  /** The waits that have lost a race. They are open again if the code awaits them again. */
  readonly #losers = new Map<string, Call>()
  readonly #counts = new Map<string, number>()
  /** The stored deadlines. After a deploy, the code may make a call only later than its record. */
  readonly #stored = new Map<string, WallMillis>()
  readonly #deadlines = new Heap<Call>()

  constructor(followsRaces: boolean) {
    this.races = followsRaces ? new Races(this) : undefined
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
    this.races?.made(call)
    this.#open(call)
    return call
  }

  close(call: Call): void {
    this.open.delete(call.key)
    if (!call.isWait) return
    this.#losers.delete(call.key)
    this.conditions.delete(call)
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

  combined(call: Call, isBare: boolean, onValue: object, onError: object): void {
    this.races?.combined(call, isBare, onValue, onError)
  }

  /** Takes the record with the deadline of a wait. */
  store({ subject, began }: HistoryRecord): void {
    this.#stored.set(subject, began)
    const call = this.open.get(subject)
    if (call !== undefined) this.#time(call)
  }

  /** Returns the open wait with the earliest stored deadline, if that has come by this time. */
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
    const until = this.#stored.get(call.key)
    if (until !== undefined) Object.assign(call, { until, isStored: true, deadline: this.#deadlines.add(call, until) })
  }
}
