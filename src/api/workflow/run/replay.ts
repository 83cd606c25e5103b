/**
 * Runs the code of a workflow on its history. It depends only on the records and their order, and does no work itself:
 * the code gets one record at a time, and its calls stay open until a record answers them.
 */

import { invalidArgument } from '../../../base/argument.ts'
import { NO_BYTES } from '../../../base/binary/bytes.ts'
import { messageOf, TroupeError } from '../../../base/error.ts'
import type { WallMillis } from '../../../base/time.ts'
import { validate } from '../../data/schema.ts'
import { OPEN_CALLS_LIMIT } from '../definition/limits.ts'
import type { ErrorClass, WorkflowDefinition } from '../definition/workflow.ts'
import { cancelledError, type End } from '../history/changes.ts'
import type { Head } from '../history/head.ts'
import { type History, RUN_TICKET } from '../history/history.ts'
import { type CallKind, callTitle, type HistoryRecord, isOutcome, parseCall } from '../history/record.ts'
import type { RunValues } from '../history/values.ts'
import { type Calls, DEFAULT_ATTEMPTS, NextInput, RunAccess } from './access.ts'
import type { Races } from './awaitable.ts'
import { Call, type Work } from './call.ts'
import { Inbox } from './inbox.ts'

/** Code that catches so many refusals after a cancellation would loop for ever. It is abandoned. */
const MOST_REFUSALS = OPEN_CALLS_LIMIT

export interface ReplayPorts {
  readonly definition: WorkflowDefinition
  readonly values: RunValues
  readonly id: string
  readonly head: Pick<Head, 'version' | 'seed'>
  readonly history: History
  /** Resolves when all promises that can settle by themselves have done so. */
  readonly settled: () => Promise<void>
  /** Calls the code in an async context of its own. */
  readonly enter: (work: () => void) => void
  /** Called when the code does something without a record that has caused it. */
  readonly strayed: () => void
}

/** A step that is done, and has an `undo`. */
interface Undoable {
  readonly call: Call
  readonly work: Work
  readonly value: Uint8Array
}

export class Replay implements Calls {
  readonly definition: WorkflowDefinition
  readonly values: RunValues
  /** The calls without an outcome, by their keys. */
  readonly open: Map<string, Call> = new Map()
  readonly inbox: Inbox = new Inbox()
  readonly races: Races = new WeakMap()
  /** How many records the code has got. */
  position = 0
  now: WallMillis = 0
  progress: Uint8Array = NO_BYTES
  input: unknown
  hasBegun = false
  isContinued = false
  /** The error with which the run was cancelled, encoded. */
  cancellation: Uint8Array | undefined
  /** The error with which the run will end, encoded. From then on, steps get no further attempts. */
  failure: Uint8Array | undefined
  /** The latest failure of a step that is tried again, or of an `undo`. */
  trouble: HistoryRecord | undefined
  /** Lets a run go on whose `undo` has failed for good. */
  resume: (() => void) | undefined
  /** How the run ends, once nothing else is left to do. */
  ending: End | NextInput | undefined
  /** Why the code does not fit the history. */
  divergence: TroupeError | undefined
  readonly #ports: ReplayPorts
  /** The waits that have lost a race. They are open again if the code awaits them again. */
  readonly #losers = new Map<string, Call>()
  readonly #counts = new Map<string, number>()
  readonly #undoable: Undoable[] = []
  #turn = 0
  #isTurn = false
  #hasCodeEnded = false
  #isUnwinding = false
  #isCancelled = false
  #refusals = 0
  #whenQuiet: (() => void) | undefined

  constructor(ports: ReplayPorts) {
    this.#ports = ports
    this.definition = ports.definition
    this.values = ports.values
  }

  get isBehind(): boolean {
    return this.position < this.#ports.history.records.length && this.divergence === undefined
  }

  /** Gives the code the next record, and waits until it has made all calls that follow from it. */
  async advance(): Promise<void> {
    const record = this.#ports.history.records[this.position++]
    if (record === undefined) return
    this.now = Math.max(this.now, record.at)
    this.#isTurn = true
    this.#take(record)
    // One signal at a time, so that it can decide a race before the next one finds its call.
    do {
      this.#turn++
      const match = this.inbox.hasMatch ? this.inbox.take() : undefined
      if (match !== undefined) this.#answer(match.call, match.signal)
      await this.#ports.settled()
    } while (this.inbox.hasMatch)
    this.#isTurn = false
    if (this.hasBegun && !this.#hasCodeEnded && this.open.size === 0) this.#stray('awaits something other than the run')
  }

  call(kind: CallKind, name: string, details: Partial<Pick<Call, 'work' | 'child' | 'until'>>): Promise<unknown> {
    if (!this.isInTurn(kind)) return new Promise(() => {})
    if (this.cancellation !== undefined && details.work?.isUncancellable !== true)
      return this.#refuse(this.cancellation)
    if (this.open.size >= OPEN_CALLS_LIMIT)
      throw new TroupeError(
        'TOO_LARGE',
        `a run may wait for at most ${OPEN_CALLS_LIMIT} calls at once: make them in batches`,
      )
    return Object.assign(this.#begin(kind, name), details).promise
  }

  isInTurn(method: string): boolean {
    if (!this.#isTurn && !this.#hasCodeEnded)
      this.#stray(`has called \`run.${method}\` inside a step, or after it awaited something other than the run`)
    return this.#isTurn && !this.#hasCodeEnded
  }

  show(progress: Uint8Array): void {
    this.progress = progress
    if (!this.#isTurn) this.#ports.strayed()
  }

  awaits(call: Call, isAwaited: boolean): void {
    if (!call.isWait) return
    if (isAwaited && this.#losers.delete(call.key)) this.#open(call)
    else if (!isAwaited && this.open.has(call.key)) {
      this.#close(call)
      this.#losers.set(call.key, call)
    }
  }

  #begin(kind: CallKind, name: string): Call {
    const count = (this.#counts.get(kind + name) ?? 0) + 1
    this.#counts.set(kind + name, count)
    const call = new Call(kind, count, name, this)
    call.began = this.now
    this.#open(call)
    return call
  }

  #open(call: Call): void {
    call.turn = this.#turn
    this.open.set(call.key, call)
    if (call.kind === 'signal') this.inbox.wait(call)
  }

  #refuse(cancellation: Uint8Array): Promise<never> {
    if (++this.#refusals <= MOST_REFUSALS) {
      const refusal = Promise.reject(this.#errorOf(cancellation))
      refusal.catch(() => {})
      return refusal
    }
    this.#codeEnded(undefined, cancellation)
    return new Promise(() => {})
  }

  #take(record: HistoryRecord): void {
    const { type, subject } = record
    if (isOutcome(record) || type === 'spawn') this.#outcome(record)
    else if (type === 'start') this.#start(record)
    else if (type === 'permit' && subject === RUN_TICKET) this.#beginCode()
    else if (type === 'cancel') this.#cancel(record)
    else if (type === 'resume') this.resume?.()
    else if (type === 'signal') this.inbox.put(record, this.position)
  }

  #start({ value }: HistoryRecord): void {
    this.input = this.values.decode(value)
    // A run with a limit begins with its permit. A fork has results before it asks for one.
    const first = this.#ports.history.records.find(
      (each) => each.type === 'ask' || each.type === 'permit' || each.type === 'spawn' || isOutcome(each),
    )
    if (first?.subject !== RUN_TICKET) this.#beginCode()
  }

  #beginCode(): void {
    if (this.hasBegun || this.#hasCodeEnded) return
    this.hasBegun = true
    this.#ports.enter(() => void this.#runCode())
  }

  async #runCode(): Promise<void> {
    const { id, head, history } = this.#ports
    try {
      // The code gets its own copy of the input, which it may change.
      const input = this.values.decode(history.records[0]?.value ?? NO_BYTES)
      const result = await this.definition.code(new RunAccess(this, id, head) as never, input as never)
      if (result instanceof NextInput) this.#codeEnded(result)
      else if (this.isContinued) this.#stray('has not returned the result of `run.continueAsNew`', 'add `return`')
      else this.#codeEnded({ state: 'completed', value: this.#stored(result) })
    } catch (error) {
      this.#codeEnded(undefined, this.values.encodeError(error))
    }
  }

  #stored(result: unknown): Uint8Array {
    const { name, options } = this.definition
    const what = `the result of workflow '${name}'`
    const checked = options.result && validate(options.result, result, what)
    if (checked instanceof Promise) {
      checked.catch(() => {})
      throw invalidArgument(`the schema for ${what} is asynchronous: use a synchronous one`)
    }
    return this.values.encode(result, what)
  }

  #codeEnded(ending: End | NextInput | undefined, failure?: Uint8Array): void {
    if (this.#hasCodeEnded) return
    if (!this.#isTurn) {
      this.#stray('has ended after it awaited something other than the run')
      return
    }
    this.#hasCodeEnded = true
    this.#dropWaits()
    const error = this.cancellation ?? failure
    if (error === undefined) this.ending = ending
    else void this.#unwind(error)
  }

  #dropWaits(): void {
    for (const call of this.open.values()) if (call.isWait) this.#close(call)
    this.#losers.clear()
  }

  /** A cancellation with a value is a failure, such as the end of the run's `timeout`. */
  #cancel({ value }: HistoryRecord): void {
    const name = `run '${this.#ports.id}' of workflow '${this.definition.name}'`
    const cancellation = value.length > 0 ? value : this.values.encodeError(cancelledError(name, 'cancelled'))
    this.cancellation = cancellation
    this.#isCancelled = value.length === 0
    for (const call of [...this.open.values(), ...this.#losers.values()])
      if (call.work?.isUncancellable !== true) call.reject(this.#errorOf(cancellation))
    this.#dropWaits()
    if (!this.hasBegun) this.#codeEnded(undefined)
    else if (this.#hasCodeEnded) void this.#unwind(cancellation)
  }

  /** Waits for the steps and children under way, and then undoes the finished steps, the latest first. */
  async #unwind(error: Uint8Array): Promise<void> {
    if (this.#isUnwinding) return
    this.#isUnwinding = true
    this.ending = undefined
    this.failure = error
    const isCancelled = this.#isCancelled
    if (this.open.size > 0) await new Promise<void>((resolve) => (this.#whenQuiet = resolve))
    for (const step of this.#undoable.toReversed()) {
      while (!(await this.#undo(step))) await new Promise<void>((resolve) => (this.resume = resolve))
    }
    this.ending = { state: isCancelled ? 'cancelled' : 'failed', value: error }
  }

  #undo({ call, work, value }: Undoable): Promise<boolean> {
    const undo = this.#begin('undo', call.name)
    this.resume = undefined
    undo.work = {
      ...work,
      run: (context) => work.undo?.(this.values.decode(value) as never, context),
      maxAttempts: Math.max(work.maxAttempts, DEFAULT_ATTEMPTS),
      undo: undefined,
      isUncancellable: true,
      effect: `undo ${call.key}`,
    }
    return undo.promise.then(
      () => true,
      () => false,
    )
  }

  #outcome(record: HistoryRecord): void {
    const { type, subject, number, until, value } = record
    const call = this.open.get(subject) ?? this.#losers.get(subject)
    if (call === undefined) {
      const { kind, count, name } = parseCall(subject)
      // A wait may have ended in another way before its time was over.
      if (count > (this.#counts.get(kind + name) ?? 0)) this.#diverge(record)
      return
    }
    if (type === 'spawn') return
    call.mayHaveBegun = false
    if (type === 'retry' || (type === 'failed' && call.kind === 'undo')) this.trouble = record
    else if (this.trouble?.subject === subject || call.kind === 'undo') this.trouble = undefined
    if (type === 'retry') Object.assign(call, { attempts: number, until, isBusy: false })
    else if (type === 'failed') {
      this.#close(call)
      call.reject(this.#errorOf(value, call.child?.errors))
    } else {
      if (call.work?.undo !== undefined) this.#undoable.push({ call, work: call.work, value })
      this.#answer(call, record)
    }
  }

  #answer(call: Call, { value }: HistoryRecord): void {
    this.#close(call)
    call.resolve(value.length === 0 ? undefined : this.values.decode(value))
  }

  #close(call: Call): void {
    this.open.delete(call.key)
    this.#losers.delete(call.key)
    if (call.kind === 'signal') this.inbox.remove(call)
    if (this.open.size === 0) this.#whenQuiet?.()
  }

  #errorOf(value: Uint8Array, classes: readonly ErrorClass[] = []): unknown {
    return this.values.decodeError(value, [...classes, ...(this.definition.options.errors ?? [])])
  }

  #diverge({ subject }: HistoryRecord): void {
    const recorded = callTitle(subject)
    const requested = [...this.open.keys()].slice(0, 5).map(callTitle)
    const thrown = this.failure && `throws "${messageOf(this.#errorOf(this.failure))}"`
    const instead = thrown ?? (requested.length > 0 ? `asks for ${requested.join(', ')}` : 'returns')
    this.divergence = new TroupeError(
      'DIVERGED',
      `the history has ${recorded}, but the code ${instead}: restore the former steps, and use \`run.version\` for new ones`,
      { details: { recorded, requested } },
    )
  }

  #stray(what: string, remedy = 'await only calls of `run`, and move other work into steps'): void {
    this.divergence ??= new TroupeError('DIVERGED', `the code of workflow '${this.definition.name}' ${what}: ${remedy}`)
    this.#ports.strayed()
  }
}
