/** Executes a run: lets its code catch up with the history, then does the work that its open calls ask for. */

import { equalBytes, NO_BYTES } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Millis, Timer, WallMillis } from '../../../base/time.ts'
import { pause } from '../../../call/pause.ts'
import type { TransactionEffect } from '../../../contract/contract.ts'
import type { RunState } from '../definition/handle.ts'
import { RECOVERIES_LIMIT, STEPS_LIMIT, WARNING_SHARE } from '../definition/limits.ts'
import { ask, type End, finish, release, releaseSteps, setAlarm, stopChild } from '../history/changes.ts'
import type { Draft } from '../history/draft.ts'
import { type Head, hasEnded } from '../history/head.ts'
import { CANCELS, type History, RUN_TICKET } from '../history/history.ts'
import { callTitle, type HistoryRecord, type NewRecord, sizeOf } from '../history/record.ts'
import type { RunLog } from '../history/run-log.ts'
import { NextInput } from './access.ts'
import { activate, gatesOf, hasLimits, lateRecord, renew } from './activation.ts'
import { Attempt, type AttemptPorts } from './attempt.ts'
import type { Call, ChildStart, Work } from './call.ts'
import { checkedInput } from './checked.ts'
import { enter, type RunHost, settled } from './host.ts'
import { Replay } from './replay.ts'

/** The pause before a step begins again that the runtime has kept from its work. */
const AGAIN_MS: Millis = 200
/** How many records a replay takes before it lets the program do other work. */
const SLICE = 1000
const SHOWN_WAITS = 10
/** The most bytes of the unread signals that one commit carries into a fresh history. */
const CARRIED_BYTES = 4 * 1024 * 1024
/** How much longer than its limits a history may become while the run is undone. */
const STOPPING_FULLNESS = 3
/** How long a finished child is kept at least, so that a repeat of the message that has started it starts no second one. */
export const STARTED_KEEP_MS: Millis = 600_000

/** The findings of one look at the open calls. */
interface Survey {
  readonly now: WallMillis
  /** Whether an attempt executes, or could. */
  isActive: boolean
  /** The earliest time at which a call needs attention. */
  wakeAt: WallMillis
}

interface ExecutionPorts {
  /** Whether another program may have begun steps. */
  readonly isRecovery: boolean
  /** Called when the execution has nothing to do for now. */
  readonly done: () => void
  /** Called when the execution has stopped, because the run must not go on by itself. */
  readonly halted: (state: 'paused' | 'stuck', cause: unknown) => void
}

export class Execution {
  /** Whether the code does not run any more, because the run has ended, moved or is paused. */
  isOver = false
  readonly history: History
  readonly #host: RunHost
  readonly #log: RunLog
  readonly #head: Head
  readonly #replay: Replay
  readonly #ports: AttemptPorts
  readonly #attempts = new Map<Call, Attempt>()
  readonly #done: () => void
  readonly #halted: ExecutionPorts['halted']
  #isRecovery: boolean
  #isPumping = false
  /** Whether a change of the whole run is being committed. */
  #isConcluding = false
  #hasWarned = false
  #timer: Timer | undefined

  constructor(host: RunHost, log: RunLog, head: Head, { isRecovery, done, halted }: ExecutionPorts) {
    const { definition, store, parts } = host
    const { values } = store
    const { id, history } = log
    this.history = history
    this.#host = host
    this.#log = log
    this.#head = head
    this.#isRecovery = isRecovery
    this.#done = done
    this.#halted = halted
    const guarded = <Result>(work: () => Result): Result => enter(host, id, work)
    // A step may cause this while the execution looks at the open calls.
    const strayed = (): void => void Promise.resolve().then(() => this.poke())
    this.#replay = new Replay({
      definition,
      values,
      id,
      head,
      history,
      settled: () => settled(parts),
      enter: guarded,
      strayed,
    })
    this.#ports = {
      parts,
      values,
      source: `${definition.name}/${head.nonce.toString(36)}`,
      isLeaving: () => this.isOver || parts.ending.aborted,
      record: (record, effects) => this.#record(record, effects),
      warn: (message) => host.observer.warn(id, 'RUN_INTERRUPTED', message),
    }
  }

  /** Whether no code of the run executes. */
  get isIdle(): boolean {
    return this.isOver || (this.#attempts.size === 0 && !this.#isPumping)
  }

  /** Lets the code take the new records, and does what follows from them. */
  poke(): void {
    if (!this.#isPumping && !this.isOver) this.#pump().catch((error: unknown) => this.#halt('stuck', error))
  }

  stop(reason: unknown): void {
    this.isOver = true
    this.#timer?.cancel()
    for (const attempt of this.#attempts.values()) attempt.abort(reason)
  }

  async #pump(): Promise<void> {
    const replay = this.#replay
    const { scheduler } = this.#host.parts
    this.#isPumping = true
    while (replay.isBehind && !this.isOver) {
      await replay.advance()
      const isDue = replay.position % SLICE === 0 || replay.ending instanceof NextInput
      if (isDue && scheduler.isFaked !== true) await new Promise<void>((resolve) => scheduler.defer(resolve))
    }
    this.#isPumping = false
    if (this.isOver) return
    if (this.#isRecovery) for (const call of replay.open.values()) call.mayHaveBegun = call.until <= this.#now()
    this.#isRecovery = false
    if (!this.#isConcluding) this.#act()
    this.#done()
  }

  #act(): void {
    const { divergence, ending } = this.#replay
    const obstacle = this.#obstacle()
    if (divergence !== undefined) this.#halt('paused', divergence)
    else if (ending !== undefined) this.#end(ending)
    else if (obstacle !== undefined) this.#halt('stuck', obstacle)
    else {
      const survey = { now: this.#now(), isActive: false, wakeAt: Number.POSITIVE_INFINITY }
      if (this.#isLate(survey) || this.#hasStaleTickets()) return
      for (const call of this.#replay.open.values()) this.#serve(call, survey)
      this.#arm(survey)
      this.#report(survey)
    }
  }

  /** Tells why a run must not go on by itself. */
  #obstacle(): TroupeError | undefined {
    const { fullness, recoveries, steps, bytes } = this.history
    if (recoveries >= RECOVERIES_LIMIT)
      return new TroupeError(
        'ABORTED',
        `the run has lost its program ${recoveries} times in a row, perhaps because of its step: correct that, and resume it`,
      )
    if (fullness < (this.#isStopping ? STOPPING_FULLNESS : WARNING_SHARE)) return undefined
    const message = `the history has ${steps} steps and ${bytes} bytes, and its limits are ${STEPS_LIMIT} steps and 64 MiB: use \`run.continueAsNew\``
    if (fullness >= 1) return new TroupeError('TOO_LARGE', message)
    if (!this.#hasWarned) this.#host.observer.warn(this.#log.id, 'RUN_LONG', message)
    this.#hasWarned = true
    return undefined
  }

  get #isStopping(): boolean {
    return this.#replay.cancellation !== undefined || this.#replay.failure !== undefined
  }

  #serve(call: Call, survey: Survey): void {
    const { work, child } = call
    if (work !== undefined) this.#serveStep(call, work, survey)
    else if (child !== undefined) this.#serveChild(call, child)
    else this.#serveWait(call, survey)
    survey.isActive ||= call.isBusy
  }

  #serveWait(call: Call, survey: Survey): void {
    if (call.isBusy) return
    if (call.until > survey.now) survey.wakeAt = Math.min(survey.wakeAt, call.until)
    else if (call.kind === 'sleep') this.#settle(call, { type: 'done' })
    else {
      const message = `${callTitle(call.key)} did not come within its \`timeout\` of ${call.until - call.began} ms`
      this.#fail(call, new TroupeError('TIMEOUT', message, { details: { signal: call.name } }))
    }
  }

  #serveStep(call: Call, work: Work, survey: Survey): void {
    const isStopped = this.#isStopping && !work.isUncancellable
    if (call.isBusy) survey.isActive = true
    else if (isStopped && !(call.mayHaveBegun && this.#hasPlace(call))) this.#fail(call, notBegun(call))
    else if (call.until > survey.now) survey.wakeAt = Math.min(survey.wakeAt, call.until)
    else if (!this.#hasPlace(call)) this.#askForPlace(call)
    else {
      survey.isActive = true
      if (!this.#host.mayBegin()) survey.wakeAt = Math.min(survey.wakeAt, survey.now + AGAIN_MS)
      else if (this.#log.head?.state === 'running') this.#attempt(call, work).catch((error) => this.#broke(error))
    }
    const { cancellation, values } = this.#replay
    if (isStopped && cancellation !== undefined) this.#attempts.get(call)?.abort(values.decodeError(cancellation))
  }

  /** Releases the places of unfinished steps that a deploy has renamed or removed. Returns whether there are any. */
  #hasStaleTickets(): boolean {
    const { open, values } = this.#replay
    const { tickets } = this.history
    const stale = tickets.size === 0 ? [] : [...tickets.keys()].filter((name) => name !== RUN_TICKET && !open.has(name))
    if (stale.length > 0) this.#conclude((draft) => releaseSteps(draft, values, stale), true)
    return stale.length > 0
  }

  #hasPlace(call: Call): boolean {
    const asked = this.history.tickets.get(call.key)
    if (asked !== undefined) return this.history.has({ ...asked, type: 'permit' })
    return !hasLimits(this.#host.definition.options.steps)
  }

  #askForPlace(call: Call): void {
    if (this.history.tickets.has(call.key)) return
    const gates = gatesOf(this.#host.definition, 'steps', () => this.#replay.input)
    this.#prepare(call, (draft) => ask(draft, call.key, gates, this.#replay.values))
  }

  async #attempt(call: Call, work: Work): Promise<void> {
    const { id } = this.#log
    const attempt = new Attempt(this.#ports, call, work)
    call.isBusy = true
    call.mayHaveBegun = true
    this.#attempts.set(call, attempt)
    let isRecorded = false
    try {
      isRecorded = await enter(this.#host, id, () => this.#host.observer.attempt(id, this.#head, attempt))
    } finally {
      if (this.#attempts.get(call) === attempt) this.#attempts.delete(call)
      this.#done()
    }
    if (isRecorded) return
    await pause(this.#host.parts, AGAIN_MS)
    call.isBusy = false
    this.poke()
  }

  #serveChild(call: Call, child: ChildStart): void {
    if (call.isBusy) return
    const spawn = this.history.children.get(call.key)
    const isStopped = this.history.has({ type: 'release', subject: call.key, number: CANCELS })
    if (spawn === undefined && this.#isStopping) this.#fail(call, notBegun(call))
    else if (spawn === undefined) this.#prepare(call, (draft) => this.#spawn(draft, call, child))
    else if (this.#isStopping && !isStopped)
      this.#prepare(call, (draft) => stopChild(draft, spawn, false, this.#replay.values))
  }

  #spawn(draft: Draft, { key, name, count }: Call, child: ChildStart): void {
    const { nonce, trace } = this.#head
    const { workflow } = draft
    const {
      input,
      isDetached,
      id = `${draft.id.slice(0, 200).toWellFormed()}/${name}-${count}-${nonce.toString(36)}`,
    } = child
    const value = this.#replay.values.encode(isDetached ? id : { workflow: name, id }, 'a child')
    if (!draft.add({ type: isDetached ? 'done' : 'spawn', subject: key, value })) return
    const parent = isDetached ? undefined : { workflow, id: draft.id, nonce, call: key }
    const mail = { type: 'start', input, parent, trace, keep: STARTED_KEEP_MS, isUnchecked: true } as const
    draft.letters.push({ workflow: name, key: id, mail })
  }

  /** Commits a change for a call that stays open. */
  #prepare(call: Call, plan: (draft: Draft) => void): void {
    call.isBusy = true
    const prepared = (): void => {
      call.isBusy = false
      this.poke()
    }
    this.#write(plan).then(prepared, (error: unknown) => this.#broke(error))
  }

  #fail(call: Call, error: TroupeError): void {
    this.#settle(call, { type: 'failed', value: this.#replay.values.encodeError(error) })
  }

  /** Commits the outcome of a call that has no attempt. */
  #settle(call: Call, outcome: NewRecord): void {
    call.isBusy = true
    const number = call.work === undefined ? 0 : call.attempts + 1
    this.#record({ ...outcome, subject: call.key, number, began: call.began }).catch((error) => this.#broke(error))
  }

  #record(record: NewRecord, effects?: readonly TransactionEffect[]): Promise<void> {
    const { definition } = this.#host
    const { values } = this.#replay
    const plan = (draft: Draft): void => {
      if (!draft.add(record)) return
      if (effects !== undefined) draft.effects = effects
      release(draft, record.subject ?? '', values)
      activate(draft, definition, values)
    }
    return this.#write(plan, effects !== undefined)
  }

  /** Drops a change that comes after the end of the run, or of this execution. */
  #write(plan: (draft: Draft) => void, isAlone = false): Promise<void> {
    const isCurrent = ({ head, history }: Draft): boolean =>
      !this.isOver && history === this.history && head !== undefined && !hasEnded(head)
    return this.#log.write({ plan: (draft) => void (isCurrent(draft) && plan(draft)), isAlone })
  }

  /** Commits a change of the whole run. The execution does nothing else meanwhile. */
  #conclude(plan: (draft: Draft) => void, isAlone: boolean): void {
    this.#isConcluding = true
    const concluded = (): void => {
      this.#isConcluding = false
      this.poke()
    }
    this.#write(plan, isAlone).then(concluded, (error: unknown) => this.#broke(error))
  }

  /** Ends the history, unless a cancellation has come that the code has not seen. */
  #endHistory(plan: (draft: Draft) => void): void {
    const { cancellation, progress } = this.#replay
    this.#conclude((draft) => {
      if (cancellation === undefined && draft.has({ type: 'cancel' })) return
      if (progress.length > 0) draft.change({ progress })
      plan(draft)
    }, true)
  }

  /** Detached children start first, because the code need not await that. */
  #end(ending: End | NextInput): void {
    const { open, values } = this.#replay
    const detached = open.size === 0 ? [] : [...open.values()].filter(({ child }) => child?.isDetached === true)
    for (const call of detached) this.#serveChild(call, call.child as ChildStart)
    if (detached.length > 0) return
    if (ending instanceof NextInput) this.#check(ending)
    else this.#endHistory((draft) => finish(draft, ending, values))
  }

  /** A next input that does not fit is a fault of the code, so the run is paused until a deploy corrects that. */
  #check({ input }: NextInput): void {
    this.#isConcluding = true
    checkedInput(this.#host.definition, input, this.#replay.values)
      .then((valid) => this.#continue(valid))
      .catch((error: unknown) => this.#halt('paused', error))
  }

  #continue(input: Uint8Array): void {
    const { inbox, values } = this.#replay
    const { definition, parts } = this.#host
    const unread = (): HistoryRecord[] => [
      ...inbox.unread,
      ...this.history.records.slice(this.#replay.position).filter(({ type }) => type === 'signal'),
    ]
    if (unread().reduce((sum, signal) => sum + sizeOf(signal), 0) > CARRIED_BYTES) {
      const message = '`run.continueAsNew` carries at most 4 MiB of unread signals: read them first'
      this.#halt('stuck', new TroupeError('TOO_LARGE', message))
      return
    }
    this.#endHistory((draft) => {
      renew(draft, { input, signals: unread(), version: definition.options.version ?? 1 }, values, parts.random)
    })
  }

  /** Cancels a run whose `timeout` has passed. Returns whether it has. */
  #isLate(survey: Survey): boolean {
    const { timeout } = this.#host.definition.options
    if (timeout === undefined || this.#isStopping) return false
    const end = this.#head.startedAt + timeout
    if (end > survey.now) survey.wakeAt = end
    else this.#record(lateRecord(this.#log, timeout, this.#replay.values)).catch((error: unknown) => this.#broke(error))
    return end <= survey.now
  }

  /** A run in memory wakes by a timer of its own, which is more exact than its message. */
  #arm({ now, wakeAt }: Survey): void {
    const { clock, scheduler } = this.#host.parts
    this.#timer?.cancel()
    if (wakeAt < Number.POSITIVE_INFINITY)
      this.#timer = scheduler.at(clock.now() + Math.max(1, wakeAt - now), () => this.poke())
  }

  /** Stores the status if it has changed. A run begins to wait only if no record has come meanwhile. */
  #report({ now, isActive, wakeAt }: Survey): void {
    const { head } = this.#log
    const { position, open } = this.#replay
    if (head === undefined) return
    const progress = this.#replay.progress.length > 0 ? this.#replay.progress : head.progress
    const state = this.#stateOf(isActive)
    const error = this.#error()
    const waitsFor = state === 'waiting' ? firstOf(open.keys(), SHOWN_WAITS).map(callTitle) : []
    const needsAlarm = ({ alarm }: Head): boolean =>
      state !== 'running' && wakeAt < Number.POSITIVE_INFINITY && (alarm <= now || alarm > wakeAt)
    const isSame = state === head.state && equalBytes(error, head.error) && equalBytes(progress, head.progress)
    if (isSame && !needsAlarm(head)) return
    this.#conclude((draft) => {
      if (state !== 'running' && this.history.records.length + draft.records.length > position) return
      draft.change({ state, error, progress, waitsFor })
      // The former alarm may have rung since the look at the calls.
      if (needsAlarm(draft.head ?? head)) setAlarm(draft, wakeAt)
    }, false)
  }

  #stateOf(isActive: boolean): RunState {
    if (isActive) return 'running'
    return this.#replay.resume === undefined ? 'waiting' : 'stuck'
  }

  #error(): Uint8Array {
    const { trouble, failure, cancellation, values } = this.#replay
    const error = trouble?.value ?? failure ?? cancellation
    return error === undefined ? NO_BYTES : values.summaryOf(error)
  }

  #halt(state: 'paused' | 'stuck', cause: unknown): void {
    if (this.isOver) return
    this.stop(cause)
    this.#halted(state, cause)
  }

  #broke(error: unknown): void {
    if (!this.isOver) this.#host.broke(this.#log, error)
  }

  #now(): WallMillis {
    return this.#host.parts.engineClock.wallTime()
  }
}

function notBegun({ key }: Call): TroupeError {
  return new TroupeError('CANCELLED', `${callTitle(key)} was given up, because its run is being undone`)
}

function firstOf<Item>(items: Iterable<Item>, most: number): Item[] {
  const first: Item[] = []
  for (const item of items) if (first.push(item) === most) break
  return first
}
