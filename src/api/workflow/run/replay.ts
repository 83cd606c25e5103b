/**
 * Runs the code of a workflow on its history. It depends only on the records and their order, and does no work itself:
 * the code gets one record at a time, and its calls stay open until a record answers them.
 */

import { invalidArgument } from '../../../base/argument.ts'
import { NO_BYTES } from '../../../base/binary/bytes.ts'
import { messageOf, TroupeError } from '../../../base/error.ts'
import { SeededRandom } from '../../../base/random.ts'
import type { WallMillis } from '../../../base/time.ts'
import { validate } from '../../data/schema.ts'
import { OPEN_CALLS_LIMIT } from '../definition/limits.ts'
import type { ErrorClass, WorkflowDefinition } from '../definition/workflow.ts'
import { type Child, cancelledError, type End } from '../history/changes.ts'
import type { Head } from '../history/head.ts'
import { isCounted, RUN_TICKET, type RunHistory } from '../history/history.ts'
import {
  type CallKind,
  callKey,
  callTitle,
  type HistoryRecord,
  isInert,
  isMailed,
  isOutcome,
  type NewRecord,
  recordOf,
} from '../history/record.ts'
import type { RunValues } from '../history/values.ts'
import { type Calls, NextInput, RunAccess } from './access.ts'
import type { Call, CallDetails, Work } from './call.ts'
import type { Unread } from './inbox.ts'
import { OpenCalls } from './open-calls.ts'
import { Requests, synchronous } from './requests.ts'
import { type Cancellation, Scope } from './scope.ts'
import { Undoing } from './undoing.ts'

/** Code that catches so many refusals after a cancellation would loop for ever. It is abandoned. */
const MOST_REFUSALS = OPEN_CALLS_LIMIT

export interface ReplayPorts {
  readonly definition: WorkflowDefinition
  readonly values: RunValues
  readonly id: string
  readonly head: Pick<Head, 'version' | 'seed' | 'nonce'>
  readonly history: RunHistory
  /** Resolves when all promises that can settle by themselves have done so. */
  readonly settled: () => Promise<void>
  /** Calls the code in an async context of its own. */
  readonly enter: (work: () => void) => void
  /** Called when the code does something without a record that has caused it. */
  readonly strayed: () => void
}

export class Replay implements Calls {
  readonly definition: WorkflowDefinition
  readonly values: RunValues
  readonly id: string
  readonly version: number
  readonly calls: OpenCalls
  /** The calls without an outcome, by their keys. */
  readonly open: ReadonlyMap<string, Call>
  readonly requests: Requests = new Requests(this)
  readonly undoing: Undoing = new Undoing(this)
  /** The records that follow from the code, and that the history lacks. */
  readonly owed: NewRecord[] = []
  readonly labels: Calls['labels'] = new Map()
  /** How many records the code has got. */
  position = 0
  now: WallMillis = 0
  progress: Uint8Array = NO_BYTES
  input: unknown
  hasBegun = false
  hasCodeEnded = false
  isContinued = false
  /** The error with which the run will end. From then on, steps get no further attempts. */
  failure: Cancellation | undefined
  /** The latest failure of a step that is tried again, or of an `undo`. */
  trouble: HistoryRecord | undefined
  /** Why the code does not fit the history. */
  divergence: TroupeError | undefined
  readonly #ports: ReplayPorts
  readonly #root = new Scope()
  /** The uncancellable scopes under way. They may make calls after a failure of the code. */
  readonly #protected = new Set<Scope>()
  #ending: End | NextInput | undefined
  #random: SeededRandom | undefined
  #isTurn = false
  /** Whether the next record has ended a wait already. */
  #isLookingAhead = false
  #isReading = false
  #isCancelled = false
  #refusals = 0

  constructor(ports: ReplayPorts) {
    this.#ports = ports
    this.definition = ports.definition
    this.values = ports.values
    this.id = ports.id
    this.version = ports.head.version
    this.calls = new OpenCalls(ports.history)
    this.open = this.calls.open
  }

  get name(): string {
    return `run '${this.id}' of workflow '${this.definition.name}'`
  }

  get isBehind(): boolean {
    return this.position < this.#ports.history.records.length && this.divergence === undefined
  }

  get cancellation(): Cancellation | undefined {
    return this.#root.own
  }

  /** How the run ends, once nothing else is left to do. */
  get ending(): End | NextInput | undefined {
    return this.undoing.scopes.size === 0 ? this.#ending : undefined
  }

  /** Whether the code has returned, and the run goes on with a fresh history. */
  get isRenewing(): boolean {
    return this.#ending instanceof NextInput
  }

  /** Whether no code of the run will read a further signal. */
  get isDeaf(): boolean {
    return this.hasCodeEnded && !this.isRenewing && (this.#protected.size === 0 || this.ending !== undefined)
  }

  /** Tells why a call gets no further attempt; undefined if it goes on. */
  stopOf({ scope }: Call): Cancellation | undefined {
    return scope.cancellation ?? (scope.isProtected ? undefined : this.failure)
  }

  /**
   * Gives the code the next record, and waits until it has made all calls that follow from it. A deadline before the
   * record comes first, whether or not a program has noticed it in time.
   */
  async advance(): Promise<void> {
    const record = this.#ports.history.records[this.position]
    if (record === undefined) return
    const isEvent = isCounted(record) || record.type === 'cancel'
    if (isEvent && !record.isFormer) this.oweDeadlines()
    if (record.type === 'wait') this.calls.announced.add(record.subject)
    // A signal counts only when a call takes it, and the record of a wait that has ended only tells people of that.
    const isNews = record.type !== 'signal' && (!isOutcome(record) || this.calls.get(record.subject) !== undefined)
    const due = (isEvent && isNews) || this.#isLookingAhead ? this.#dueBefore(record) : undefined
    this.#isLookingAhead = due !== undefined
    if (due === undefined) this.position++
    if (isInert(record)) return
    this.now = Math.max(this.now, record.at)
    // This precedes the turn, whose microtasks must keep their order in each replay.
    for (const call of this.#failingCalls(record, due)) await call.noteCallers()
    this.#isTurn = true
    if (due === undefined) this.#take(record)
    else this.#expire(due)
    // One signal at a time, so that it can decide a race before the next one finds its call.
    do {
      this.calls.turn++
      await this.#ports.settled()
      this.calls.races?.endTurn(this.hasCodeEnded && this.#protected.size === 0, record.isFormer)
      this.calls.made = []
    } while (this.#giveSignal() || this.#meetCondition() || this.undoing.beginNext() || this.calls.races?.revive())
    // A loop of waits that are over at once must not keep the record from the code.
    if (due === undefined) this.calls.time()
    this.#isTurn = false
    if (this.hasBegun && !this.hasCodeEnded && this.open.size === 0 && !this.undoing.isStuck)
      this.#stray('awaits something other than the run')
  }

  oweDeadlines(): void {
    for (const wait of this.calls.takeUnstored()) this.#owe(wait)
  }

  /** Takes the failed attempts that only the head has. */
  takeNotes(): void {
    for (const note of this.#ports.history.notes)
      if (note.type === 'retry' && note.number > (this.open.get(note.subject)?.attempts ?? note.number))
        this.#outcome(note)
  }

  /** The record of a wait whose time is over. */
  expiryOf({ key: subject, name, began, until, otherwise }: Call): NewRecord {
    if (otherwise !== undefined) return { type: 'done', subject, began }
    const message = `${callTitle(subject)} did not come within its \`timeout\` of ${until - began} ms`
    const value = this.values.encodeError(new TroupeError('TIMEOUT', message, { details: { signal: name } }))
    return { type: 'failed', subject, began, value }
  }

  call(kind: CallKind, name: string, scope: Scope, details: CallDetails): Promise<unknown> {
    if (!this.isInTurn(kind, scope)) return new Promise(() => {})
    const { cancellation } = scope
    if (cancellation !== undefined) return this.#refuse(cancellation.error)
    if (this.open.size >= OPEN_CALLS_LIMIT)
      throw new TroupeError(
        'TOO_LARGE',
        `a run may wait for at most ${OPEN_CALLS_LIMIT} calls at once: make them in batches`,
      )
    return this.#begin(kind, name, scope, details)
  }

  beginUndo(name: string, scope: Scope, work: Work): Promise<unknown> {
    return this.#begin('undo', name, scope, { work })
  }

  isInTurn(method: string, scope: Scope): boolean {
    this.#checkChange(method)
    const isAlive = !this.hasCodeEnded || this.#outlastsCode(scope)
    if (!this.#isTurn && isAlive)
      this.#stray(`has called \`run.${method}\` inside a step, or after it awaited something other than the run`)
    return this.#isTurn && isAlive
  }

  read<Result>(look: () => Result): Result {
    this.#isReading = true
    try {
      return look()
    } finally {
      this.#isReading = false
    }
  }

  show(progress: Uint8Array): void {
    this.#checkChange('progress')
    this.progress = progress
    if (!this.#isTurn) this.#ports.strayed()
  }

  draw(): number {
    this.#random ??= new SeededRandom(this.#ports.head.seed)
    return this.#random.next()
  }

  nextChild(workflow: string): { readonly id: string; readonly isAdopted: boolean } {
    const { history, head } = this.#ports
    const count = this.calls.countOf('child', workflow) + 1
    const adopted = history.find({ type: 'adopt', subject: callKey('child', count, workflow) })
    if (adopted !== undefined) return { id: (this.values.decode(adopted.value) as Child).id, isAdopted: true }
    const id = `${this.id.slice(0, 200).toWellFormed()}/${workflow}-${count}-${head.nonce.toString(36)}`
    return { id, isAdopted: false }
  }

  protect(scope: Scope, isUnderWay: boolean): void {
    if (isUnderWay) this.#protected.add(scope)
    else if (this.#protected.delete(scope) && (this.hasCodeEnded || this.undoing.scopes.size > 0))
      this.#dropWaits(scope)
  }

  mark(scope: Scope, what: string): Uint8Array {
    scope.own ??= {
      error: this.values.encodeError(cancelledError(`${what} of ${this.name}`, 'cancelled')),
      at: this.now,
    }
    return scope.own.error
  }

  async cancel(scope: Scope): Promise<never> {
    const error = this.mark(scope, 'a scope')
    this.#rejectCancelled(scope)
    this.#dropWaits(scope)
    await this.undoing.undo(scope, error)
    throw this.errorOf(error)
  }

  answered(answer: NewRecord): void {
    if (this.#isTurn) this.#owe(answer)
    else if (!this.hasCodeEnded) this.#stray(`has awaited something other than the run for update '${answer.subject}'`)
  }

  errorOf(value: Uint8Array, classes: readonly ErrorClass[] = []): unknown {
    return this.values.decodeError(value, [...classes, ...(this.definition.options.errors ?? [])])
  }

  /** Ends the waits that a finished part of the code has left behind, because an undoing would wait for them. */
  #dropWaits(scope: Scope): void {
    const isLeft = (call: Call): boolean =>
      call.scope.isIn(scope) && ![...this.#protected].some((other) => call.scope.isIn(other))
    for (const call of this.calls.all) if (call.isWait && isLeft(call)) this.calls.close(call)
  }

  #owe(record: NewRecord): void {
    if (!this.#ports.history.has(record)) this.owed.push(record)
  }

  #checkChange(method: string): void {
    if (this.#isReading)
      throw invalidArgument(
        `a query, a validator or a condition has called \`run.${method}\`: let it only read variables`,
      )
  }

  /** An uncancellable scope goes on to its end, and a cancelled one may clean up. */
  #outlastsCode(scope: Scope): boolean {
    const scopes = [...this.#protected, ...this.undoing.scopes.keys()]
    return scopes.some((other) => other !== this.#root && scope.isIn(other))
  }

  #begin(kind: CallKind, name: string, scope: Scope, details: CallDetails): Promise<unknown> {
    const call = this.calls.begin(kind, name, scope, details)
    call.began = this.now
    return call.promise
  }

  #refuse(cancellation: Uint8Array): Promise<never> {
    if (++this.#refusals <= MOST_REFUSALS) {
      const refusal = Promise.reject(this.errorOf(cancellation))
      refusal.catch(() => {})
      return refusal
    }
    if (this.cancellation !== undefined) this.#codeEnded(undefined)
    return new Promise(() => {})
  }

  #failingCalls({ type, subject }: HistoryRecord, due: Call | undefined): readonly Call[] {
    if (due !== undefined) return due.otherwise === undefined ? [due] : []
    if (type === 'cancel') return [...this.calls.all]
    const call = type === 'failed' ? this.calls.get(subject) : undefined
    return call === undefined ? [] : [call]
  }

  #take(record: HistoryRecord): void {
    const { type, subject } = record
    if (isOutcome(record) || type === 'spawn' || type === 'sent') this.#outcome(record)
    else if (type === 'start') this.#start(record)
    else if (type === 'permit' && subject === RUN_TICKET) this.#beginCode()
    else if (type === 'cancel') this.#cancel(record)
    else if (type === 'resume') this.undoing.resume()
    else if (type === 'taken') this.calls.held.doubt(record)
    else if (type === 'fork') this.#disown()
    else if (type === 'update')
      this.#ports.enter(() => this.requests.take(record) || this.#diverge(`update '${subject}'`))
    else if (type === 'signal') this.calls.inbox.put({ signal: record, position: this.position })
  }

  /** Returns a wait whose time was over before this record. Version 0.3.0 has ended waits only with their own records. */
  #dueBefore(record: HistoryRecord): Call | undefined {
    const { type, isFormer } = record
    const at = isMailed(record) ? -record.began : record.at
    const { history } = this.#ports
    const due = isFormer ? undefined : this.calls.dueAt(type === 'signal' ? at - 1 : at)
    if (due === undefined || this.position >= history.formerLength) return due
    return history.find({ type: 'done', subject: due.key })?.isFormer === false ? due : undefined
  }

  #giveSignal(): boolean {
    const { next } = this.calls.inbox
    if (next === undefined) return false
    const due = this.#dueBefore(next)
    const match = due === undefined ? this.calls.inbox.take() : undefined
    if (due !== undefined) this.#expire(due)
    else if (match !== undefined) this.#close(match.call, match.taken).resolve(this.values.decode(next.value))
    return true
  }

  /** The origin of a fork undoes its own steps, also those with which it has begun. */
  #disown(): void {
    this.undoing.disown()
    for (const call of this.open.values()) if (call.kind === 'undo') this.#close(call).resolve(undefined)
  }

  #meetCondition(): boolean {
    for (const call of this.calls.conditions) {
      try {
        if (!this.read(() => synchronous(call.condition?.(), 'the condition of `run.until`'))) continue
        this.#close(call).resolve(true)
      } catch (error) {
        this.#close(call).reject(error)
      }
      return true
    }
    return false
  }

  #expire(call: Call): void {
    const expiry = this.expiryOf(call)
    this.oweDeadlines()
    this.#owe(expiry)
    this.#outcome(recordOf(expiry, this.now))
  }

  #start({ value }: HistoryRecord): void {
    this.input = this.values.decode(value)
    // A run with a limit begins with its permit. A fork has results before it asks for one.
    const first = this.#ports.history.records.find(
      (each) =>
        each.type === 'fork' ||
        each.type === 'ask' ||
        each.type === 'permit' ||
        each.type === 'spawn' ||
        isOutcome(each),
    )
    if (first?.subject !== RUN_TICKET) this.#beginCode()
  }

  #beginCode(): void {
    if (this.hasBegun || this.hasCodeEnded) return
    this.hasBegun = true
    this.#ports.enter(() => void this.#runCode())
  }

  async #runCode(): Promise<void> {
    const { history } = this.#ports
    try {
      // The code gets its own copy of the input, which it may change.
      const input = this.values.decode(history.records[0]?.value ?? NO_BYTES)
      const result = await this.definition.code(new RunAccess(this, this.#root) as never, input as never)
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
    void synchronous(
      options.result && validate(options.result, this.values.convert(result), what),
      `the schema for ${what}`,
    )
    return this.values.encode(result, what)
  }

  #codeEnded(ending: End | NextInput | undefined, failure?: Uint8Array): void {
    if (this.hasCodeEnded) return
    if (!this.#isTurn) {
      this.#stray('has ended after it awaited something other than the run')
      return
    }
    this.hasCodeEnded = true
    this.#dropWaits(this.#root)
    const error = this.cancellation?.error ?? failure
    if (error === undefined) this.#ending = ending
    else void this.#unwind(error)
  }

  /** A cancellation with a value is a failure, such as the end of the run's `timeout`. */
  #cancel({ value }: HistoryRecord): void {
    const error = value.length > 0 ? value : this.values.encodeError(cancelledError(this.name, 'cancelled'))
    this.#root.own = { error, at: this.now }
    this.#isCancelled = value.length === 0
    this.#rejectCancelled(this.#root)
    if (!this.hasBegun) this.#codeEnded(undefined)
    else if (this.hasCodeEnded) void this.#unwind(error)
  }

  /** Steps and children stay open until they have ended. */
  #rejectCancelled(scope: Scope): void {
    for (const call of this.calls.all) {
      const { cancellation } = call.scope
      if (cancellation === undefined || !call.scope.isIn(scope)) continue
      call.reject(this.errorOf(cancellation.error))
      if (call.isWait) this.calls.close(call)
    }
  }

  async #unwind(error: Uint8Array): Promise<void> {
    if (this.failure !== undefined) return
    this.#ending = undefined
    this.failure = { error, at: this.now }
    const state = this.#isCancelled ? 'cancelled' : 'failed'
    await this.undoing.undo(this.#root, error)
    this.#ending = { state, value: error }
  }

  #outcome(record: HistoryRecord): void {
    const { type, subject, number, until, value } = record
    const call = this.calls.get(subject)
    // A wait may have ended in another way before its time was over.
    if (call === undefined && !this.calls.wasMade(subject)) this.#diverge(callTitle(subject))
    if (call === undefined || !isOutcome(record)) return
    call.mayHaveBegun = false
    if (type === 'retry' || (type === 'failed' && call.kind === 'undo')) this.trouble = record
    else if (this.trouble?.subject === subject || call.kind === 'undo') this.trouble = undefined
    if (type === 'retry') Object.assign(call, { attempts: number, until, isBusy: false })
    else if (type === 'failed') this.#close(call).reject(this.errorOf(value, call.child?.definition.options.errors))
    else {
      this.undoing.done(call, value)
      this.#close(call).resolve(value.length === 0 ? call.otherwise?.value : this.values.decode(value))
    }
  }

  #close(call: Call, taken?: Unread): Call {
    this.calls.close(call)
    this.calls.races?.answered(call, taken)
    return call
  }

  #diverge(recorded: string): void {
    const requested = [...this.open.keys()].slice(0, 5).map(callTitle)
    const thrown = this.failure && `throws "${messageOf(this.errorOf(this.failure.error))}"`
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
