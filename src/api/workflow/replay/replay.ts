/**
 * Runs the code of a workflow on its history. It depends only on the records and their order, and does no work itself:
 * the code gets one record at a time, and its calls stay open until a record answers them.
 */

import { invalidArgument } from '../../../base/argument.ts'
import { assert, required, transition } from '../../../base/assert.ts'
import { NO_BYTES } from '../../../base/binary/bytes.ts'
import { messageOf, TroupeError } from '../../../base/error.ts'
import { PAYLOAD_LIMIT_BYTES } from '../../../base/limit.ts'
import { SeededRandom } from '../../../base/random.ts'
import type { WallMillis } from '../../../base/time.ts'
import { dateInSeconds, isInSeconds } from '../../data/date.ts'
import { validate } from '../../data/schema.ts'
import { LONG_HISTORY, OPEN_CALLS_LIMIT, RUN_VALUE_LIMIT_BYTES } from '../definition/limits.ts'
import type { ErrorClass, WorkflowDefinition } from '../definition/workflow.ts'
import { type Child, cancelledError, type End } from '../history/changes.ts'
import { sizeOf } from '../history/codec.ts'
import type { Head } from '../history/head.ts'
import { isCounted, RUN_TICKET } from '../history/history.ts'
import {
  type CallKind,
  callKey,
  callTitle,
  type HistoryRecord,
  isInert,
  isInput,
  isOutcome,
  KEPT_INPUT,
  type LargeValue,
  largeOf,
  type NewRecord,
  type OutcomeType,
  RULES_0_6,
  RULES_VERSION,
  recordOf,
  recordsOf,
} from '../history/record.ts'
import { derived, type RunValues, tried } from '../history/values.ts'
import { type Calls, NextInput, RunAccess } from './access.ts'
import { identityOf, isBug, showsFailure } from './bugs.ts'
import { Call, type CallDetails, type Work } from './call.ts'
import { type InputPorts, storedInput } from './input.ts'
import { OpenCalls } from './open-calls.ts'
import { Requests, synchronous } from './requests.ts'
import { Rivals } from './rivals.ts'
import type { RulePorts, Rules } from './rules.ts'
import { type Cancellation, Scope } from './scope.ts'
import { Undoing } from './undoing.ts'

/** Code that catches so many refusals after a cancellation would loop for ever. It is abandoned. */
const MOST_REFUSALS = OPEN_CALLS_LIMIT
/** How many calls in a row `probe` skips. */
const PROBED_CALLS = 10
const FIRST_TYPES: ReadonlySet<string> = new Set(['fork', 'ask', 'permit', 'spawn'])

/**
 * The states of the code, each with those that may follow it. `queued` waits for its place. `returned` has a result or a
 * next input, and still takes a cancellation. `paused` has a bug. `undoing` has failed or is cancelled.
 */
const NEXT = {
  queued: ['running', 'paused', 'undoing'],
  running: ['returned', 'paused', 'undoing'],
  paused: ['undoing'],
  returned: ['undoing'],
  undoing: ['undone'],
  undone: [],
} as const

/** `failure` is the error with which the run will end. From then on, steps get no further attempts. */
type State =
  | { readonly name: 'queued' | 'running' | 'paused'; readonly ending?: undefined; readonly failure?: undefined }
  | { readonly name: 'returned'; readonly ending: End | NextInput; readonly failure?: undefined }
  | { readonly name: 'undoing'; readonly ending?: undefined; readonly failure: Cancellation }
  | { readonly name: 'undone'; readonly ending: End; readonly failure: Cancellation }

export interface ReplayPorts extends InputPorts {
  readonly id: string
  readonly head: Pick<Head, 'version' | 'seed' | 'nonce' | 'startedAt'> & InputPorts['head']
  /** Resolves when all promises that can settle by themselves have done so. */
  readonly settled: () => Promise<void>
  /** Calls the code in an async context of its own. */
  readonly enter: (work: () => void) => void
  /** Called when the code does something without a record that has caused it. */
  readonly strayed?: () => void
  readonly load: (value: LargeValue) => Promise<Uint8Array>
  readonly frozenRules: (version: number, ports: RulePorts) => Rules
}

export class Replay implements Calls {
  readonly definition: WorkflowDefinition
  readonly values: RunValues
  readonly id: string
  readonly version: number
  readonly calls: OpenCalls
  readonly rules: Rules
  /** The calls without an outcome, by their keys. */
  readonly open: ReadonlyMap<string, Call>
  readonly requests: Requests = new Requests(this)
  readonly undoing: Undoing = new Undoing(this)
  /** The records that follow from the code, and that the history lacks. */
  readonly owed: NewRecord[] = []
  readonly overdue: Calls['overdue'] = []
  readonly labels: Calls['labels'] = new Map()
  /** How many records the code has got. */
  position = 0
  now: WallMillis = 0
  /** See `Call.source`. */
  source: number
  progress: Uint8Array = NO_BYTES
  input: unknown
  hasBegun = false
  isContinued = false
  beginning: Scope | undefined
  /** The latest failure of a step that is tried again, or of an `undo`. */
  trouble: HistoryRecord<'retry' | 'failed'> | undefined
  /** Why the code does not fit the history. */
  divergence: TroupeError | undefined
  /** The mistake of the code that pauses the run. Only a cancellation ends that pause in this replay. */
  bug: Error | undefined
  /** The latest step that had ended when the code threw that error, and the position of its record. */
  lastStep: { readonly key: string; readonly position: number } | undefined
  readonly #ports: ReplayPorts
  readonly #root = new Scope()
  /** The uncancellable scopes under way. They may make calls after a failure of the code. */
  readonly #protected = new Set<Scope>()
  #state: State = { name: 'queued' }
  /** The code may use its run only in an activation. It is `reading` in a query, a validator or a condition. */
  #activity: 'idle' | 'activation' | 'reading' = 'idle'
  /** The steps that the code has got, and their size. Each replay counts the same. */
  readonly #length = { steps: 0, bytes: 0 }
  #random: SeededRandom | undefined
  /** Whether the next record has ended a wait already. */
  #isLookingAhead = false
  /** After a retry, outcomes keep their recorded order: a deadline must not overtake the saved ones. */
  #isRetried = false
  #isCancelled = false
  #races = 0
  #input = NO_BYTES
  /** The errors from the history. No change of the code would mend them. */
  readonly #storedErrors = new WeakSet<object>()
  /** The update that has come with the start, until the code gets it. */
  #offer: HistoryRecord<'offer'> | undefined

  constructor(ports: ReplayPorts) {
    this.#ports = ports
    this.definition = ports.definition
    this.values = ports.values
    const [debt] = recordsOf(ports.history.records, 'debt')
    this.id = debt === undefined ? ports.id : String(ports.values.decode(debt.origin))
    this.#offer = recordsOf(ports.history.records, 'offer')[0]
    this.version = ports.head.version
    this.source = ports.history.retried?.id ?? ports.head.nonce
    this.calls = new OpenCalls(ports.history)
    this.open = this.calls.open
    const { history } = ports
    const owe = (record: NewRecord): void => this.#owe(record)
    const pause = (cause: TroupeError): void => this.#refuseCode(cause)
    const rulePorts = { calls: this.calls, history, owe, pause, now: () => this.now }
    this.rules = history.rules < RULES_0_6 ? ports.frozenRules(history.rules, rulePorts) : new Rivals(rulePorts)
    if (history.rules > RULES_VERSION)
      this.divergence = new TroupeError('VERSION_SKEW', `a newer Troupe has begun ${this.name}: upgrade this program`)
  }

  get isLong(): boolean {
    return this.#length.steps >= LONG_HISTORY.steps || this.#length.bytes >= LONG_HISTORY.bytes
  }

  /** Whether the code has got an outcome or a signal, or the run has continued as new. */
  get isUnderWay(): boolean {
    const { history, head } = this.#ports
    return this.#length.steps > 0 || Number(history.records[0]?.at) > head.startedAt
  }

  get hasCodeEnded(): boolean {
    return this.#state.name !== 'queued' && this.#state.name !== 'running'
  }

  get failure(): Cancellation | undefined {
    return this.#state.failure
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
    const { ending } = this.#state
    return ending && [...this.undoing.scopes.keys()].every((scope) => this.#isDispensable(scope)) ? ending : undefined
  }

  /** Why a value that the code has passed on or returned cannot be stored, unless the history has it already. */
  get refusedValue(): TroupeError | undefined {
    const { ending } = this
    const { history } = this.#ports
    for (const { key, child, message } of this.open.values()) {
      const error = this.values.refusals.get(child?.input ?? message?.value ?? NO_BYTES)
      if (error !== undefined && !history.children.has(key) && !history.has({ type: 'sent', call: key })) return error
    }
    return ending && this.values.refusals.get(ending instanceof NextInput ? ending.input : ending.value)
  }

  /** Whether the code has returned, and the run goes on with a fresh history. */
  get isRenewing(): boolean {
    return this.#state.ending instanceof NextInput
  }

  /** Whether no code of the run will read a further signal. */
  get isDeaf(): boolean {
    if (this.bug !== undefined) return false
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
    assert(this.#activity === 'idle', 'a replay takes one record at a time')
    const record = required(this.#ports.history.records[this.position], 'the next record of a replay')
    const isEvent = isCounted(record) || record.type === 'cancel'
    if (isEvent && !record.isFormer) this.oweDeadlines()
    this.#isRetried ||= record.type === 'retried'
    if (record.type === 'wait') this.calls.announced.add(record.call)
    // A signal counts only when a call takes it, and the record of a wait that has ended only tells people of that.
    const isNews = isOutcome(record) ? !this.#isRetried && this.calls.get(record.call) : record.type !== 'signal'
    const due = (isEvent && isNews) || this.#isLookingAhead ? this.#dueBefore(record) : undefined
    this.#isLookingAhead = due !== undefined
    if (due === undefined) this.position++
    if (due === undefined && record.type !== 'signal') this.#count(record)
    if (isInert(record)) return
    this.now = Math.max(this.now, record.at)
    // This precedes the activation, whose microtasks must keep their order in each replay.
    for (const call of this.#failingCalls(record, due)) await call.noteCallers()
    const large = due === undefined && record.type !== 'end' && largeOf(record)
    const whole = large ? { ...record, value: await this.load(large) } : record
    if (whole.type === 'start') this.#input = whole.value
    if (whole.type === 'start' && this.definition.options.input !== undefined) await this.#passInput()
    this.#activity = 'activation'
    if (due === undefined) this.#take(whole)
    else this.#expire(due)
    // One signal at a time, so that it can decide a race before the next one finds its call.
    do {
      this.calls.activation++
      await this.#ports.settled()
      const looking = this.rules.look?.()
      if (looking !== undefined) await looking
      this.rules.endActivation(record, this.hasCodeEnded && this.#protected.size === 0)
    } while (
      this.#giveOffer() ||
      this.#giveSignal() ||
      this.#meetCondition() ||
      this.undoing.beginNext() ||
      this.rules.frozen?.revive()
    )
    // A loop of waits that are over at once must not keep the record from the code.
    if (due === undefined) this.calls.time()
    this.#activity = 'idle'
    const { name } = this.#state
    assert(name !== 'queued' || this.open.size === 0, 'code that has not begun has no calls')
    assert(name !== 'undone' || !this.undoing.scopes.has(this.#root), 'an undone run has no step left to undo')
    if (name === 'running' && this.open.size === 0 && !this.undoing.isStuck)
      this.#stray('awaits something other than the run')
  }

  /**
   * Returns the bug that a `catch` or `finally` holds back, and leaves this replay unusable. The code goes on without
   * executing its calls. Meanwhile new errors get no stack, so one of this realm with a stack is older.
   */
  async probe(): Promise<Error | undefined> {
    const results = recordsOf(this.#ports.history.records.slice(this.position), 'done')
    const resultOf = ({ key }: Call): unknown =>
      this.values.decode(
        required(
          results.find(({ call }) => call === key),
          'a result',
        ).value,
      )
    const limit: unknown = Reflect.get(Error, 'stackTraceLimit')
    Reflect.set(Error, 'stackTraceLimit', undefined)
    this.#activity = 'activation'
    for (let round = 0; round < PROBED_CALLS && !this.hasCodeEnded; round++) {
      for (const call of this.open.values()) this.#close(call).resolve(tried(() => resultOf(call)))
      await this.#ports.settled()
    }
    this.#activity = 'idle'
    if (limit !== undefined) Reflect.set(Error, 'stackTraceLimit', limit)
    return this.bug instanceof Error && this.bug.stack !== undefined ? this.bug : undefined
  }

  load(value: LargeValue): Promise<Uint8Array> {
    return this.#ports.load(value)
  }

  oweDeadlines(): void {
    for (const wait of this.calls.takeUnstored()) this.#owe(wait)
  }

  /** Takes the failed attempts that only the head has. */
  takeNotes(): void {
    for (const note of this.#ports.history.notes)
      if (note.type === 'retry' && note.attempt > (this.open.get(note.call)?.attempts ?? note.attempt))
        this.#outcome(note)
  }

  /** The record of a wait whose time is over. */
  expiryOf({ key: call, name, began, until, otherwise, isDated }: Call): NewRecord<'done' | 'failed'> {
    // A sleep fails by its record, and not at its call, so that one which an earlier version has ended still replays.
    const isRefused = isDated && isInSeconds(until) && this.#ports.history.find({ type: 'done', call })?.type !== 'done'
    if (otherwise !== undefined && !isRefused) return { type: 'done', call, attempt: 0, began, value: NO_BYTES }
    const message = `${callTitle(call)} did not come within its \`timeout\` of ${until - began} ms`
    const error = isRefused
      ? dateInSeconds('the end of a sleep', until)
      : new TroupeError('TIMEOUT', message, { details: { signal: name } })
    return { type: 'failed', call, attempt: 0, began, error: this.values.encodeError(error) }
  }

  refusal(method: string, scope: Scope): Promise<never> | undefined {
    if (!this.isInActivation(method, scope)) return new Promise(() => {})
    if (this.beginning !== undefined && !scope.isIn(this.beginning))
      throw invalidArgument(
        `a function in \`run.race\` has called \`${method}\` of an outer \`run\`, which the race cannot cancel: use the \`run\` that the function gets`,
      )
    return scope.cancellation && this.#refuse(scope.cancellation)
  }

  call(kind: CallKind, name: string, scope: Scope, details: CallDetails): Promise<unknown> {
    const refusal = this.refusal(kind, scope)
    if (refusal !== undefined) return refusal
    if (this.open.size >= OPEN_CALLS_LIMIT)
      throw new TroupeError(
        'TOO_LARGE',
        `a run may wait for at most ${OPEN_CALLS_LIMIT} calls at once: make them in batches`,
      )
    if (details.isDated && isInSeconds(details.until ?? 0) && this.#ports.history.rules >= RULES_0_6)
      throw dateInSeconds('the end of a sleep', details.until ?? 0)
    return this.#begin(kind, name, scope, details)
  }

  beginUndo(name: string, scope: Scope, work: Work): Promise<unknown> {
    return this.#begin('undo', name, scope, { work })
  }

  isInActivation(method: string, scope: Scope): boolean {
    this.#checkChange(method)
    const isAlive = !this.hasCodeEnded || this.#outlastsCode(scope)
    if (this.#activity === 'idle' && isAlive)
      this.#stray(`has called \`run.${method}\` inside a step, or after it awaited something other than the run`)
    return this.#activity === 'activation' && isAlive
  }

  read<Result>(look: () => Result): Result {
    const former = this.#activity
    this.#activity = 'reading'
    try {
      return look()
    } finally {
      this.#activity = former
    }
  }

  show(progress: Uint8Array): void {
    this.#checkChange('progress')
    this.progress = progress
    if (this.#activity === 'idle') this.#ports.strayed?.()
  }

  draw(): number {
    this.#random ??= new SeededRandom(this.#ports.head.seed)
    return this.#random.next()
  }

  nextChild(workflow: string): { readonly id: string; readonly isAdopted: boolean } {
    const { history, head } = this.#ports
    const count = this.calls.countOf('child', workflow) + 1
    const adopted = history.find({ type: 'adopt', call: callKey('child', count, workflow) })
    if (adopted !== undefined) return { id: (this.values.decode(adopted.child) as Child).id, isAdopted: true }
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

  /** The end of the run, or of a scope around the race, deals with its losers. */
  drop(loser: Scope, member?: Call): Promise<unknown> | undefined {
    if (loser.cancellation !== undefined || !this.isInActivation('race', loser)) return undefined
    const isNew = this.#ports.history.rules >= RULES_0_6
    if (isNew && member !== undefined) this.undoing.move(member)
    loser.isLoser = true
    const undone = this.cancel(loser).catch(() => {})
    for (const putBack of loser.onLoss ?? []) putBack()
    return this.undoing.concerns(loser, isNew) ? undone : undefined
  }

  /** A stored run of an earlier version may have caught the error outside its race. */
  threw(error: unknown, scope: Scope): void {
    if (this.#ports.history.rules >= RULES_0_6 && scope.cancellation === undefined) this.#pausesAt(error)
  }

  /** A stored run of an earlier version would mark its past races at the end of its history. */
  decided(members: readonly string[]): void {
    if (this.#ports.history.rules >= RULES_0_6)
      this.#owe({ type: 'race', id: ++this.#races, members: this.values.encodeOwn(members) })
  }

  /** A bug in an update that has succeeded before would leave the code with a wrong state. */
  answered(answer: NewRecord<'answer'>, thrown: unknown): void {
    if (answer.isError && this.#ports.history.find(answer)?.isError === false) this.#pausesAt(thrown)
    if (this.#activity === 'activation') this.#owe(answer)
    else if (!this.hasCodeEnded) this.#stray(`has awaited something other than the run for update '${answer.name}'`)
  }

  errorOf(value: Uint8Array, classes: readonly ErrorClass[] = []): unknown {
    const error = this.values.decodeError(value, [...classes, ...(this.definition.options.errors ?? [])])
    if (error instanceof Error) this.#storedErrors.add(identityOf(error))
    return error
  }

  /** Ends the waits that a finished part of the code has left behind, because an undoing would wait for them. */
  #dropWaits(scope: Scope): void {
    for (const call of this.calls.within(scope))
      if (call.isWait && ![...this.#protected].some((other) => call.scope.isIn(other))) this.calls.close(call)
  }

  #enter(state: State): void {
    transition(NEXT, this.#state.name, state.name, 'code')
    this.#state = state
  }

  /** A signal counts when a wait takes it. A result that could never be in a history counts as empty. */
  #count(record: HistoryRecord): void {
    const size = record.type === 'done' ? (record.large?.bytes ?? record.value.length) : 0
    if (isCounted(record)) this.#length.steps++
    if (isInput(record) && this.#ports.history.rules >= RULES_0_6) this.source = derived(this.source, record.id)
    if (record.type === 'done') this.#length.bytes += size > RUN_VALUE_LIMIT_BYTES ? 0 : size
    else if (isCounted(record) || record.type === 'answer' || record.type === 'retry')
      this.#length.bytes += sizeOf(record)
  }

  #owe(record: NewRecord): void {
    if (!this.#ports.history.has(record)) this.owed.push(record)
  }

  #checkChange(method: string): void {
    if (this.#activity === 'reading')
      throw invalidArgument(
        `a query, a validator or a condition has called \`run.${method}\`: let it only read variables`,
      )
  }

  /** The end of a run does not wait for a loser of `run.race` that has nothing to undo, and does not clean up. */
  #isDispensable(scope: Scope): boolean {
    const isQuiet = (call: Call): boolean => !call.scope.isProtected && call.child === undefined
    return scope.isLoser && this.calls.within(scope).every(isQuiet) && !this.undoing.concerns(scope)
  }

  /** An uncancellable scope goes on to its end, and a cancelled one may clean up. */
  #outlastsCode(scope: Scope): boolean {
    const scopes = [...this.#protected, ...this.undoing.scopes.keys()]
    return scopes.some((other) => other !== this.#root && scope.isIn(other))
  }

  #begin(kind: CallKind, name: string, scope: Scope, details: CallDetails): Promise<unknown> {
    const count = this.calls.countOf(kind, name) + 1
    const call = Object.assign(new Call({ kind, count, name, scope }, this.rules), details)
    call.began = this.now
    call.source = this.source
    this.calls.begin(call)
    return call.promise
  }

  #refuse(cancellation: Cancellation): Promise<never> {
    cancellation.refusals = (cancellation.refusals ?? 0) + 1
    if (cancellation.refusals <= MOST_REFUSALS) {
      const refusal = Promise.reject(this.errorOf(cancellation.error))
      refusal.catch(() => {})
      return refusal
    }
    if (this.cancellation !== undefined) this.#codeEnded(undefined)
    return new Promise(() => {})
  }

  #failingCalls(record: HistoryRecord, due: Call | undefined): readonly Call[] {
    if (due !== undefined) return due.otherwise === undefined ? [due] : []
    if (record.type === 'cancel') return this.calls.within(this.#root)
    const call = record.type === 'failed' ? this.calls.get(record.call) : undefined
    return call === undefined ? [] : [call]
  }

  #take(record: HistoryRecord): void {
    const { type } = record
    if (isOutcome(record)) this.#outcome(record)
    else if (type === 'spawn' || type === 'sent') this.#callOf(record.call)
    else if (type === 'start') this.#start()
    else if (type === 'permit' && record.call === RUN_TICKET) this.#beginCode()
    else if (type === 'cancel') this.#cancel(record.error)
    else if (type === 'resume') this.undoing.resume()
    else if (type === 'taken') this.rules.doubt(record)
    else if (type === 'fork') this.#disown()
    else if (type === 'debt') this.#undoOnly(record.call)
    else if (type === 'update' && !this.#ports.history.has({ ...record, type: 'offer' })) this.#update(record)
    else if (type === 'signal') this.calls.inbox.put({ signal: record, position: this.position })
  }

  #update(update: NewRecord<'update'>): void {
    this.#ports.enter(() => this.requests.take(update) || this.#diverge(`update '${update.name}'`))
  }

  /** The update waits for its handler while steps run. The verdict is stored, so a changed validator cannot alter a replay. */
  #giveOffer(): boolean {
    const offer = this.#offer
    if (offer === undefined || !this.hasBegun) return false
    if (!this.requests.handles(offer.name) && [...this.open.values()].some(({ work }) => work)) return false
    this.#offer = undefined
    const { history } = this.#ports
    this.#ports.enter(() => {
      const stored = history.find({ ...offer, type: 'update' }) ?? history.find({ ...offer, type: 'answer' })
      const verdict = stored ?? this.requests.verdictOn(offer)
      this.#owe(verdict)
      if (verdict.type === 'update') this.#update(verdict)
    })
    return true
  }

  /** Returns a wait whose time was over before this record. */
  #dueBefore(record: HistoryRecord): Call | undefined {
    const due = this.calls.dueAt(timeOf(record) - Number(record.type === 'signal'))
    return due && this.rules.frozen?.endsBefore(due, record, this.position) !== false ? due : undefined
  }

  #giveSignal(): boolean {
    const { inbox } = this.calls
    const { unread: [taken] = [], waiting = [] } = inbox.next ?? {}
    const over = this.overdue.findIndex(({ until }) => taken === undefined || until < timeOf(taken.signal))
    if (over >= 0) this.overdue.splice(over, 1)[0]?.resolve()
    if (over >= 0 || taken === undefined) return over >= 0
    const due = this.#dueBefore(taken.signal)
    if (due !== undefined) this.#expire(due)
    if (due !== undefined) return true
    const value = this.values.decode(taken.signal.value)
    const call = this.rules.takerOf(taken.signal, value, waiting)
    if (call === undefined) return true
    inbox.take(call.name)
    call.taken = taken
    this.#count(taken.signal)
    for (const { onLoss } of call.scope.path) onLoss?.push(() => call.scope.cancellation && this.calls.putBack(call))
    this.#close(call).resolve(value)
    return true
  }

  /** The origin of a fork undoes its own steps, also those with which it has begun. */
  #disown(): void {
    this.undoing.disown()
    for (const call of this.open.values()) if (call.kind === 'undo') this.#close(call).resolve(undefined)
  }

  /** The origin of a debt does everything else, so the code gets nothing more. */
  #undoOnly(key: string): void {
    const step = this.#callOf(key)
    for (const call of this.calls.within(this.#root)) if (call !== step) this.calls.close(call)
    this.undoing.disown()
    this.undoing.scopes.clear()
    this.#protected.clear()
    this.#state = { name: 'running' }
    this.#isCancelled = true
    void this.#unwind(step?.scope.cancellation?.error ?? this.mark(this.#root, 'a step'))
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
    if (this.open.has(call.key)) this.#owe(expiry)
    this.#outcome(recordOf(expiry, this.now))
  }

  async #passInput(): Promise<void> {
    try {
      const input = await storedInput(this.#ports, this.#input)
      if (input !== undefined) this.#input = input
      else if (this.#ports.history.rules >= RULES_0_6) this.#owe(KEPT_INPUT)
    } catch (error) {
      this.#refuseCode(error as TroupeError)
    }
  }

  #start(): void {
    this.input = this.values.decode(this.#input)
    // A run with a limit begins with its permit. A fork has results before it asks for one.
    const first = this.#ports.history.records.find((each) => FIRST_TYPES.has(each.type) || isOutcome(each))
    if (first === undefined || !('call' in first) || first.call !== RUN_TICKET) this.#beginCode()
  }

  #beginCode(): void {
    if (this.#state.name !== 'queued') return
    this.#enter({ name: 'running' })
    this.hasBegun = true
    this.#ports.enter(() => void this.#runCode())
  }

  async #runCode(): Promise<void> {
    try {
      // The code gets its own copy of the input, which it may change.
      const input = this.values.decode(this.#input)
      const result = await this.definition.code(new RunAccess(this, this.#root) as never, input as never)
      if (result instanceof NextInput) this.#codeEnded(result)
      else if (this.isContinued) this.#stray('has not returned the result of `run.continueAsNew`', 'add `return`')
      else this.#codeEnded({ state: 'completed', value: this.#stored(result) })
    } catch (error) {
      if (!this.#pausesAt(error)) this.#codeEnded(undefined, this.values.encodeError(error))
    }
  }

  /** Pauses the run if the code has thrown a bug, and nothing has decided to undo the run. Returns whether it has. */
  #pausesAt(error: unknown): boolean {
    const { history } = this.#ports
    if (this.hasCodeEnded || this.cancellation !== undefined || this.#activity === 'idle') return false
    if (!isBug(error, this.isUnderWay) || this.#storedErrors.has(identityOf(error))) return false
    if (history.rules < RULES_0_6 && showsFailure(history.records.slice(this.position))) return false
    this.#pause(error)
    return true
  }

  /** Pauses the run for a mistake that the code has not thrown. */
  #refuseCode(cause: TroupeError): void {
    if (this.hasCodeEnded) this.divergence ??= cause
    else this.#pause(cause)
    if (this.bug === cause) this.lastStep = undefined
  }

  #pause(bug: Error): void {
    this.bug = bug
    this.#dropWaits(this.#root)
    this.#enter({ name: 'paused' })
  }

  #stored(result: unknown): Uint8Array {
    const { name, options } = this.definition
    const what = `the result of workflow '${name}'`
    void synchronous(
      options.result && validate(options.result, this.values.lenient.convert(result), what),
      `the schema for ${what}`,
    )
    return this.values.encodeInCode(result, what, PAYLOAD_LIMIT_BYTES)
  }

  #codeEnded(ending: End | NextInput | undefined, failure?: Uint8Array): void {
    if (this.hasCodeEnded) return
    if (this.#activity === 'idle') {
      this.#stray('has ended after it awaited something other than the run')
      return
    }
    this.#dropWaits(this.#root)
    const error = this.cancellation?.error ?? failure
    if (error === undefined) this.#enter({ name: 'returned', ending: required(ending, 'the end of the code') })
    else void this.#unwind(error)
  }

  /** A cancellation with an error is a failure, such as the end of the run's `timeout`. */
  #cancel(given: Uint8Array): void {
    this.#isCancelled = given.length === 0
    const error = this.#isCancelled ? this.values.encodeError(cancelledError(this.name, 'cancelled')) : given
    this.#root.own = { error, at: this.now }
    this.#rejectCancelled(this.#root)
    const { name } = this.#state
    // The end of a `timeout` is no decision to undo a paused run.
    if (name === 'queued' || name === 'returned' || (name === 'paused' && this.#isCancelled)) void this.#unwind(error)
  }

  /** Steps and children stay open until they have ended. */
  #rejectCancelled(scope: Scope): void {
    for (const call of this.calls.within(scope)) {
      const { cancellation } = call.scope
      if (cancellation === undefined) continue
      call.reject(this.errorOf(cancellation.error))
      if (call.isWait) this.calls.close(call)
    }
  }

  async #unwind(error: Uint8Array): Promise<void> {
    const failure = { error, at: this.now }
    const ending: End = { state: this.#isCancelled ? 'cancelled' : 'failed', value: error }
    this.bug = undefined
    this.#enter({ name: 'undoing', failure })
    await this.undoing.undo(this.#root, error)
    this.#enter({ name: 'undone', failure, ending })
  }

  /** Returns undefined if the call has ended, as a wait may before its time is over. */
  #callOf(key: string): Call | undefined {
    const call = this.calls.get(key)
    if (call === undefined && !this.calls.wasMade(key)) this.#diverge(callTitle(key))
    return call
  }

  #outcome(record: HistoryRecord<OutcomeType>): void {
    const { type } = record
    const call = this.#callOf(record.call)
    if (call === undefined) return
    if (call.kind === 'step' && !this.hasCodeEnded) this.lastStep = { key: call.key, position: this.position - 1 }
    call.mayHaveBegun = false
    call.isExpired = call.isWait
    if (type === 'retry' || (type === 'failed' && call.kind === 'undo')) this.trouble = record
    else if (this.trouble?.call === call.key || call.kind === 'undo')
      this.trouble = [...this.open.keys()].flatMap((key) => this.#ports.history.latest('retry', key) ?? []).at(-1)
    if (type === 'retry') call.spared = this.values.sparedOf(record.error)
    if (type === 'retry') Object.assign(call, { attempts: record.attempt, until: record.nextAt, isBusy: false })
    else if (type === 'failed')
      this.#close(call).reject(this.errorOf(record.error, call.child?.definition.options.errors))
    else {
      this.undoing.done(call, record.large ?? record.value)
      this.#close(call).resolve(record.value.length === 0 ? call.otherwise?.value : this.values.decode(record.value))
    }
  }

  #close(call: Call): Call {
    this.calls.close(call)
    this.rules.answered?.(call)
    return call
  }

  #diverge(recorded: string): void {
    const requested = [...this.open.keys()].slice(0, 5).map(callTitle)
    const error = this.bug ?? (this.failure && this.errorOf(this.failure.error))
    const thrown = error === undefined ? undefined : `throws "${messageOf(error)}"`
    const instead = thrown ?? (requested.length > 0 ? `asks for ${requested.join(', ')}` : 'returns')
    this.divergence = new TroupeError(
      'DIVERGED',
      `the history has ${recorded}, but the code ${instead}: restore the former steps, and use \`run.version\` for new ones`,
      { details: { recorded, requested } },
    )
  }

  #stray(what: string, remedy = 'await only calls of `run`, and move other work into steps'): void {
    this.divergence ??= new TroupeError('DIVERGED', `the code of workflow '${this.definition.name}' ${what}: ${remedy}`)
    this.#ports.strayed?.()
  }
}

/** The time that counts for deadlines. */
function timeOf(record: HistoryRecord): WallMillis {
  return ('sentAt' in record && record.sentAt) || record.at
}
