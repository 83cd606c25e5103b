/** Executes a run: lets its code catch up with the history, then does the work that its open calls ask for. */

import { defined } from '../../../base/argument.ts'
import { withJitter } from '../../../base/backoff.ts'
import { equalBytes, NO_BYTES } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import { PAYLOAD_LIMIT_BYTES } from '../../../base/limit.ts'
import { randomId } from '../../../base/random.ts'
import type { Millis, Timer, WallMillis } from '../../../base/time.ts'
import { pause } from '../../../call/pause.ts'
import type { TransactionEffect } from '../../../contract/contract.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import type { SlowDown } from '../../message/slow-down.ts'
import type { RunState } from '../definition/handle.ts'
import { RECOVERIES_LIMIT, RUN_VALUE_LIMIT_BYTES, STEPS_LIMIT, WARNING_SHARE } from '../definition/limits.ts'
import { ask, cancelIfLate, type End, finish, release, releaseSteps, setAlarm, unreadOf } from '../history/changes.ts'
import { readEntries, sizeOf } from '../history/codec.ts'
import type { Draft } from '../history/draft.ts'
import { type Head, hasEnded, NONE } from '../history/head.ts'
import { RUN_TICKET, type RunHistory } from '../history/history.ts'
import { endHolds, hold, stepsGate } from '../history/holds.ts'
import { relabelled } from '../history/labels.ts'
import { DELAYED_MS } from '../history/mail.ts'
import {
  callTitle,
  type HistoryRecord,
  isInert,
  type NewRecord,
  type OutcomeType,
  RULES_0_6,
  recordsOf,
  type StreamEntry,
} from '../history/record.ts'
import type { CodeView, RunLog } from '../history/run-log.ts'
import { derived } from '../history/values.ts'
import { LargeResults } from '../large/results.ts'
import { NextInput } from '../replay/access.ts'
import { isBugOfStep } from '../replay/bugs.ts'
import { type Call, givenUp, type Work } from '../replay/call.ts'
import { checkedInput } from '../replay/input.ts'
import type { Replay } from '../replay/replay.ts'
import { activate, gatesOf, hasLimits, keyOf, renew, timeoutOf } from './activation.ts'
import { type AttemptPorts, StepAttempt } from './attempt.ts'
import { Children } from './children.ts'
import { explained } from './cleanup.ts'
import { storeDebt } from './debt.ts'
import { enter, needsBreak, type RunHost, replayFor, takeBreak } from './host.ts'
import { OwnCommit } from './own-commit.ts'

/** The pause before a step begins again that the runtime has kept from its work. */
const RETRY_DELAY_MS: Millis = 200
const SHOWN_WAITS = 10
/** A fresh history shows so many of the signals that losers of races have taken, with values up to this size. */
const TAKEN = { signals: 20, bytes: 16_384 } as const
/** The most bytes of the unread signals that one commit carries into a fresh history. */
const CARRIED_BYTES = 4 * 1024 * 1024
/** How much longer than its limits a history may become while the run is undone. */
const STOPPING_FULLNESS = 3

/** The findings of one look at the open calls. */
interface Survey {
  readonly now: WallMillis
  /** Whether an attempt executes, or could. */
  isActive: boolean
  /** The earliest time at which a call needs attention. */
  wakeAt: WallMillis
  /** The children whose starts are being committed. */
  readonly starts: Call[]
  /** The wait whose time was over first. Its record also ends the others. */
  due?: Call
  /** The deadline before which the run must read its messages. */
  overdue?: WallMillis
}

interface ExecutionPorts {
  /** Whether another program may have begun steps. */
  readonly isRecovery: boolean
  /** The latest alarm that has woken the run here. */
  readonly rung: () => WallMillis
  /** Called when the execution has nothing to do for now. */
  readonly done: () => void
  /** Called when the execution has stopped, because the run must not go on by itself. */
  readonly halted: (state: 'paused' | 'stuck', cause: unknown) => void
}

export class Execution {
  /** Whether the code does not run any more, because the run has ended, moved or is paused. */
  isOver = false
  readonly history: RunHistory
  readonly #host: RunHost
  readonly #log: RunLog
  readonly #head: Head
  readonly replay: Replay
  readonly #ports: AttemptPorts
  #served: Children | undefined
  readonly #attempts = new Map<Call, StepAttempt>()
  readonly #rung: ExecutionPorts['rung']
  readonly #done: () => void
  readonly #halted: ExecutionPorts['halted']
  #isRecovery: boolean
  #isPumping = false
  #pumped: Promise<void> | undefined
  /** Whether a change of the whole run is being committed. */
  #isConcluding = false
  #hasWarned = false
  /** The cause with which a bug or a divergence pauses the run. */
  #cause: unknown
  /** The next input or a large result: `'checking'` while it is checked and stored, then its stored form or its refusal. */
  #next: 'checking' | PromiseSettledResult<Uint8Array> | undefined
  #timer: Timer | undefined

  constructor(host: RunHost, log: RunLog, head: Head, { isRecovery, rung, done, halted }: ExecutionPorts) {
    const { definition, store, parts } = host
    const { id, history } = log
    this.history = history
    this.#host = host
    this.#log = log
    this.#head = head
    this.#isRecovery = isRecovery
    this.#done = done
    this.#rung = rung
    this.#halted = halted
    const isLeaving = (): boolean => this.isOver || parts.ending.aborted
    const warn = (message: string): void => host.observer.warn(id, 'RUN_INTERRUPTED', message)
    const holder = { run: id, nonce: head.nonce }
    const results = new LargeResults({ store, log, holder, isLeaving, warn, broke: (error) => this.#broke(error) })
    this.replay = replayFor(host, {
      id,
      head,
      history,
      enter: (work) => enter(host, id, work),
      load: (value) => results.load(value),
      // A step may cause this while the execution looks at the open calls.
      strayed: () => void Promise.resolve().then(() => this.poke()),
    })
    this.#ports = {
      parts,
      run: { name: definition.name, id: this.replay.id },
      values: this.replay.values,
      log,
      change: (plan) => this.#change(plan),
      hold: (asked) => this.#hold(asked),
      readStream: () => this.#readStream(),
      pausesAt: (key, error) => this.#pausesAt(key, error),
      labels: () => this.#labels() ?? log.head?.labels ?? [],
      commit: (record, effects, check) => this.#commit(record, effects, check),
      commitLate: (record, effects) => storeDebt(host, { head, history, log }, record, effects),
      source: `${definition.name}/${head.nonce.toString(36)}`,
      results,
      isLeaving,
      record: (record, effects) => this.#record(record, effects),
      warn,
    }
  }

  /** Whether no code of the run executes. */
  get isIdle(): boolean {
    return this.isOver || (this.#attempts.size === 0 && !this.#isPumping)
  }

  get hasAttempts(): boolean {
    return !this.isOver && this.#attempts.size > 0
  }

  /** Lets the code take the new records, and does what follows from them. */
  poke(): void {
    if (!this.#isPumping && !this.isOver)
      this.#pumped = this.#pump().catch((error: unknown) => this.#halt('stuck', error))
  }

  /** Whether the code has got all records, or gets none any more. */
  get isCurrent(): boolean {
    return this.isOver || !(this.#isPumping || this.replay.isBehind)
  }

  /** Resolves when the code has got all records. */
  async catchUp(): Promise<void> {
    if (this.replay.isBehind) this.poke()
    while (this.#isPumping && !this.isOver) await this.#pumped
  }

  /** Adds the record of a deadline that has passed, and that the code has not seen. Returns whether there was one. */
  addOverdue(draft: Draft, at: WallMillis): boolean {
    const { replay } = this
    const open = replay.calls.dueAt(at) === undefined ? [] : [...replay.open.values()]
    const [due] = open.filter((call) => call.deadline && call.until <= at).sort((one, other) => one.until - other.until)
    if (due !== undefined) return draft.add(replay.expiryOf(due))
    return !replay.hasCodeEnded && cancelIfLate(draft, replay.values, at)
  }

  get #children(): Children {
    this.#served ??= new Children({
      host: this.#host,
      log: this.#log,
      head: this.#head,
      change: (plan) => this.#change(plan),
      during: (call, work) => this.#during(call, work),
      giveUp: (call) => this.#giveUp(call),
      labels: this.#ports.labels,
    })
    return this.#served
  }

  /** Repeats the checkpoint of a step at an orderly stop. That counts as progress, so deploys do not add up as losses. */
  noteStop(): void {
    const [call] = this.#attempts.keys()
    if (call === undefined) return
    const plan = (draft: Draft): void => {
      const { checkpoint = this.replay.values.encode(undefined, 'a checkpoint'), written = 0 } =
        draft.history.latest('beat', call.key) ?? {}
      draft.add({ type: 'beat', call: call.key, id: randomId(this.#host.parts.random), checkpoint, written })
    }
    this.#write(plan, true).catch(() => {})
  }

  stop(reason: unknown): void {
    this.isOver = true
    this.#timer?.cancel()
    for (const attempt of this.#attempts.values()) attempt.abort(reason)
  }

  async #pump(): Promise<void> {
    const { replay } = this
    this.#isPumping = true
    while (replay.isBehind && !this.isOver) {
      await replay.advance()
      if (needsBreak(replay, this.#host.parts)) await takeBreak(this.#host.parts)
      if ((replay.bug ?? replay.divergence) !== undefined && !replay.isBehind)
        this.#cause = await explained(this.#host, replay, { id: this.#log.id, head: this.#head, history: this.history })
    }
    this.#isPumping = false
    if (this.isOver) return
    replay.takeNotes()
    if (this.#isRecovery) for (const call of replay.open.values()) call.mayHaveBegun = call.until <= this.#now()
    this.#isRecovery = false
    if (!this.#isConcluding) this.#act()
    this.#done()
  }

  #act(): void {
    const { bug, divergence, ending, owed } = this.replay
    const cause = (bug ?? divergence) ? (this.#cause ?? divergence) : this.replay.refusedValue
    if (cause !== undefined) this.#pause(cause)
    if (cause !== undefined) return
    if (this.replay.rules.frozen?.beginsLate !== false) this.replay.calls.beginLate(this.#now())
    this.replay.oweDeadlines()
    for (const record of owed.splice(0)) void this.#change((draft) => draft.add(record))
    const obstacle = this.#obstacle()
    const saved = this.#nextSaved()
    if (saved !== undefined && saved.type !== 'undone') this.#conclude((draft) => draft.add(saved), false)
    else if (ending !== undefined) this.#end(ending)
    else if (obstacle !== undefined) this.#halt('stuck', obstacle)
    else {
      const survey: Survey = { now: this.#now(), isActive: false, wakeAt: Number.POSITIVE_INFINITY, starts: [] }
      if (this.#isLate(survey) || this.#hasStaleTickets()) return
      for (const call of this.replay.open.values())
        if (saved === undefined || saved.call === call.key || call.isBusy) this.#serve(call, survey)
      if (survey.due !== undefined) this.#expire(survey.due, survey)
      this.#arm(survey)
      this.#report(survey)
    }
  }

  /** The former order decides which branch gets which count of a name, so an undone step holds up the later records. */
  #nextSaved(): (HistoryRecord & { readonly call?: string }) | undefined {
    const { open, requests } = this.replay
    for (const record of this.history.saved?.values() ?? NONE)
      if ('call' in record ? open.has(record.call) : record.type !== 'update' || requests.handles(record.name))
        return record
    return undefined
  }

  /** Mended code may do everything else differently, so the history gets only the marks. */
  #pause(cause: unknown): void {
    const marks = this.replay.owed.splice(0).filter(({ type }) => type === 'mark')
    if (marks.length === 0) this.#halt('paused', cause)
    else this.#conclude((draft) => marks.map((mark) => draft.add(mark)), false)
  }

  #pausesAt(key: string, error: unknown): boolean {
    const call = this.replay.open.get(key)
    const pauses = call?.kind === 'step' && !this.replay.stopOf(call) && isBugOfStep(error, this.replay.isUnderWay)
    if (pauses) this.#halt('paused', error)
    return pauses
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
    return this.replay.cancellation !== undefined || this.replay.failure !== undefined
  }

  #serve(call: Call, survey: Survey): void {
    if (call.work !== undefined) this.#serveStep(call, call.work, survey)
    else if (call.isWait) this.#serveWait(call, survey)
    else survey.wakeAt = Math.min(survey.wakeAt, this.#children.serve(call, this.replay.stopOf(call), survey.now))
    if (!call.isBusy || survey.isActive) return
    if (call.child !== undefined && this.#children.onlyStarts(call, this.replay.stopOf(call))) survey.starts.push(call)
    else survey.isActive = true
  }

  #serveWait(call: Call, survey: Survey): void {
    const { until } = call
    if (until > survey.now) survey.wakeAt = Math.min(survey.wakeAt, until)
    else if (until < (survey.due?.until ?? Number.POSITIVE_INFINITY)) survey.due = call
  }

  #expire(call: Call, survey: Survey): void {
    if (this.#awaitsMail(call.until, survey)) return
    survey.isActive = true
    if (!call.isBusy) this.#during(call, this.#record(this.replay.expiryOf(call)))
  }

  /** After a time without a program, messages may bring results and signals that were in time. A new alarm follows them. */
  #awaitsMail(deadline: WallMillis, survey: Survey): boolean {
    if (survey.now - deadline <= DELAYED_MS || this.#rung() > deadline) return false
    if ([...this.replay.open.values()].every(({ kind, work }) => kind === 'sleep' || work !== undefined)) return false
    survey.overdue = Math.max(deadline, survey.overdue ?? 0)
    return true
  }

  #serveStep(call: Call, work: Work, survey: Survey): void {
    const { cancellation } = call.scope
    // An attempt that a crash has interrupted runs again. New runs skip it if nothing could come of its result.
    const isRepeated = call.mayHaveBegun && (!cancellation || work.undo !== undefined || this.history.rules < RULES_0_6)
    if (call.isBusy) survey.isActive = true
    else if (this.replay.stopOf(call) !== undefined && !(isRepeated && this.#hasPlace(call)))
      this.#during(call, this.#giveUp(call))
    else if (call.until > survey.now && !this.history.has({ type: 'resume', id: derived(call.key, call.attempts) }))
      survey.wakeAt = Math.min(survey.wakeAt, call.until)
    else if (!this.#hasPlace(call)) this.#askForPlace(call, call.spared > 0 && call.until > survey.now)
    else {
      survey.isActive = true
      if (!this.#host.mayBegin(this.#log.id)) survey.wakeAt = Math.min(survey.wakeAt, survey.now + RETRY_DELAY_MS)
      else if (this.#log.head?.state === 'running') this.#attempt(call, work).catch((error) => this.#broke(error))
    }
    if (cancellation !== undefined) this.#attempts.get(call)?.cancel(() => this.replay.errorOf(cancellation.error))
  }

  /** Releases the places of unfinished steps that a deploy has renamed or removed. Returns whether there are any. */
  #hasStaleTickets(): boolean {
    const { open, values } = this.replay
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

  /** @param endsHold whether a retry has ended the pause of a step that has slowed down */
  #askForPlace(call: Call, endsHold: boolean): void {
    if (this.history.tickets.has(call.key)) return
    const input = (): unknown => this.replay.input
    const { definition, parts } = this.#host
    const way = { gates: gatesOf(definition, 'steps', input), ...defined({ key: keyOf(definition, input) }) }
    const plan = (draft: Draft): void => {
      if (endsHold) for (const gate of way.gates) draft.post(gate, { type: 'tick' })
      ask(draft, call.key, way, this.replay.values)
    }
    const write = (): Promise<void> => this.#write(plan)
    this.#during(call, endsHold ? endHolds(parts, definition.name, way.key).then(write) : write())
  }

  async #attempt(call: Call, work: Work): Promise<void> {
    const { id } = this.#log
    const attempt = new StepAttempt(this.#ports, call, work)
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
    attempt.lateEnd?.catch((error: unknown) => {
      const why = `has finished after its cancellation, and is not undone (${this.#host.parts.log?.describe(error)})`
      this.#host.observer.warn(id, 'UNDO_FAILED', `${callTitle(call.key)} ${why}: undo it yourself`)
    })
    if (isRecorded) return
    await pause(this.#host.parts, withJitter(RETRY_DELAY_MS, this.#host.parts.random))
    call.isBusy = false
    this.poke()
  }

  /** Only the gates of steps can hold other steps than the one that has asked. */
  async #hold({ holdMs, scope }: SlowDown): Promise<void> {
    const { definition, parts, observer } = this.#host
    const warn = (why: string): void =>
      observer.warn(this.#log.id, 'RUN_INTERRUPTED', `\`slowDown\` holds only the step that has thrown it: ${why}`)
    if (!hasLimits(definition.options.steps)) return warn('to hold others, give the workflow a limit in `steps`')
    const gate = stepsGate(scope === 'key' ? keyOf(definition, () => this.replay.input) : undefined)
    await hold(parts, definition.name, gate, holdMs).catch((error: unknown) => warn(`${parts.log?.explain(error)}`))
  }

  async #readStream(): Promise<readonly StreamEntry[]> {
    const { id, head } = this.#log
    const pages = head?.stream && this.#host.store.readPages(id, head.stream, NO_OPTIONS)
    return (await pages?.catch((error: unknown) => this.#broke(error)))?.flatMap(readEntries) ?? []
  }

  /** Counts a call as busy until this work has ended. */
  #during(call: Call, work: Promise<unknown>): void {
    call.isBusy = true
    const ended = (): void => {
      call.isBusy = false
      this.poke()
    }
    work.then(ended, (error: unknown) => this.#broke(error))
  }

  /** Commits the end of a stopped call that has no attempt. */
  #giveUp(call: Call): Promise<void> {
    const { key, work, attempts, mayHaveBegun } = call
    const own = work !== undefined && (attempts > 0 || mayHaveBegun) ? OwnCommit.of(this.#ports, key) : undefined
    return own?.fail(this.#stopRecord(call)) ?? this.#record(this.#stopRecord(call))
  }

  #stopRecord(call: Call): NewRecord<'failed'> {
    const { key, work, attempts, began, mayHaveBegun } = call
    const begun = attempts + Number(mayHaveBegun && this.#hasPlace(call))
    const error = this.replay.values.encodeError(givenUp(call, begun))
    return { type: 'failed', call: key, attempt: work === undefined ? 0 : attempts + 1, began, error }
  }

  #record(record: NewRecord<OutcomeType>, effects?: readonly TransactionEffect[]): Promise<void> {
    return this.#write((draft) => this.#add(draft, record, effects), effects !== undefined)
  }

  /** The code first sees each record and deadline before the end of the step, because one of them may cancel it. */
  #commit(record: NewRecord<'done'>, effects: readonly TransactionEffect[], check: () => void): Promise<void> {
    const at = Math.floor(this.#now())
    const plan = (draft: Draft): void => {
      if (draft.has(record)) return
      draft.isPartial = this.addOverdue(draft, at)
      if (draft.isPartial) return
      check()
      // A deadline that has passed since then must not come before the record.
      this.#add(draft, this.replay.calls.dueAt(draft.now) === undefined ? record : { ...record, at }, effects)
    }
    return this.#write(plan, true, { catchUp: () => this.catchUp(), mayJoin: () => false })
  }

  #add(draft: Draft, record: NewRecord<OutcomeType>, effects?: readonly TransactionEffect[]): void {
    const { values } = this.replay
    const { call } = record
    if (!draft.add(record)) return
    if (effects !== undefined) draft.effects = effects
    if (record.type === 'failed' && draft.history.latest('wrote', call) !== undefined)
      draft.stream([{ type: 'repeat', call, nonce: this.#head.nonce, value: values.summaryOf(record.error) }])
    release(draft, call, values)
    activate(draft, this.#host.definition, values)
  }

  /** Drops a change that comes after the end of the run, or of this execution. */
  #write(plan: (draft: Draft) => void, isAlone = false, code?: CodeView): Promise<void> {
    const isCurrent = ({ head, history }: Draft): boolean =>
      !this.isOver && history === this.history && head !== undefined && !hasEnded(head)
    const planned = (draft: Draft): void => {
      if (!isCurrent(draft)) return
      if (this.history.hasSignals) this.#countUnread(draft)
      plan(draft)
    }
    return this.#log.write({ plan: planned, isAlone, code })
  }

  #change(plan: (draft: Draft) => void): Promise<void> {
    return this.#write(plan).catch((error: unknown) => this.#broke(error))
  }

  /** The head counts the unread signals, so that people see them also after a kill. */
  #countUnread(draft: Draft): void {
    const { calls, rules, position } = this.replay
    const unseen = recordsOf(this.#recordsFrom(position, draft), 'signal').map(({ name }) => name)
    const unread = unreadOf([...calls.inbox.counts, ...[...rules.held, ...unseen].map((name) => [name, 1] as const)])
    if (String(unread) !== String(draft.head?.unread)) draft.change({ unread })
  }

  #recordsFrom(position: number, draft?: Draft): HistoryRecord[] {
    return this.history.records.slice(position).concat(draft?.records ?? [])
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
    const { cancellation, progress } = this.replay
    const labels = this.#labels()
    this.#conclude((draft) => {
      if (cancellation === undefined && draft.has({ type: 'cancel' })) return
      if (progress.length > 0) draft.change({ progress })
      if (labels !== undefined) draft.change({ labels })
      // The end does not wait for the losers of races, so they get their records now.
      for (const call of this.replay.open.values())
        if (call.work && call.scope.cancellation && !draft.isFull) this.#add(draft, this.#stopRecord(call))
      plan(draft)
    }, true)
  }

  #end(ending: End | NextInput): void {
    const { open } = this.replay
    const owed = open.size === 0 ? [] : [...open.values()].filter((call) => this.#children.isOwed(call))
    for (const call of owed) this.#children.serve(call, undefined, this.#now())
    if (owed.length > 0) return
    if (ending instanceof NextInput || ending.value.length > RUN_VALUE_LIMIT_BYTES) this.#check(ending)
    else this.#finish(ending)
  }

  #finish(ending: End): void {
    this.#endHistory((draft) => finish(draft, ending, this.replay.values))
  }

  /** A next input that does not fit is a fault of the code, so the run is paused until a deploy corrects that. */
  #check(ending: End | NextInput): void {
    const next = this.#next
    this.#next ??= 'checking'
    if (next === undefined)
      void Promise.allSettled([this.#place(ending)]).then(([outcome]) => {
        this.#next = outcome
        this.poke()
      })
    const survey: Survey = { now: this.#now(), isActive: true, wakeAt: this.#deadline, starts: [] }
    // A `timeout` or a cancellation does not wait for the schema.
    if (typeof next !== 'object') {
      if (next === undefined || !this.#isLate(survey)) this.#arm(survey)
    } else if (next.status === 'rejected') this.#halt('paused', next.reason)
    else if (ending instanceof NextInput) this.#continue(next.value)
    else this.#finish({ ...ending, value: next.value })
  }

  async #place(ending: End | NextInput): Promise<Uint8Array> {
    const [{ results }, { nonce }] = [this.#ports, this.#head]
    if (!(ending instanceof NextInput)) return results.placeLast(ending.value, nonce)
    const input = await checkedInput(this.#host.definition, ending.input, this.replay.values, PAYLOAD_LIMIT_BYTES)
    const key = (): string | undefined => keyOf(this.#host.definition, () => this.replay.values.decode(input))
    return results.placeLast(input, derived(this.replay.source, 'next'), key)
  }

  #continue(input: Uint8Array): void {
    const { calls, rules, values } = this.replay
    const { definition } = this.#host
    const unread = (): HistoryRecord[] => [
      ...calls.inbox.unread,
      ...recordsOf(this.#recordsFrom(this.replay.position), 'signal'),
    ]
    if (unread().reduce((sum, signal) => sum + sizeOf(signal), 0) > CARRIED_BYTES) {
      const message = '`run.continueAsNew` carries at most 4 MiB of unread signals: read them first'
      this.#halt('paused', new TroupeError('TOO_LARGE', message))
      return
    }
    const { doubtful } = rules
    if (doubtful.length > TAKEN.signals)
      this.#host.observer.warn(this.#log.id, 'SIGNAL_UNREAD', `losers of races have taken ${doubtful.length} signals`)
    const taken = doubtful.slice(-TAKEN.signals).map(
      (signal): HistoryRecord => ({
        ...signal,
        type: 'taken',
        value: signal.value.length > TAKEN.bytes ? NO_BYTES : signal.value,
      }),
    )
    this.#endHistory((draft) => {
      const [version, nonce] = [definition.options.version ?? 1, derived(this.replay.source, 'next')]
      renew(draft, { input, signals: [...taken, ...unread()], version, nonce }, values)
    })
  }

  get #deadline(): WallMillis {
    return Math.ceil(this.#head.startedAt + timeoutOf(this.#head, this.#host.definition))
  }

  /** Cancels a run whose `timeout` has passed. Returns whether it has. */
  #isLate(survey: Survey): boolean {
    const { definition, store } = this.#host
    const timeout = timeoutOf(this.#head, definition)
    if (this.replay.cancellation !== undefined || this.replay.undoing.isStuck) return false
    const end = this.#deadline
    const cancel = (draft: Draft): void => {
      draft.change({ timeout })
      if (cancelIfLate(draft, store.values)) activate(draft, definition, store.values)
    }
    if (end > survey.now) survey.wakeAt = end
    else if (this.#awaitsMail(end, survey)) return false
    else this.#conclude(cancel, false)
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
  #report({ now, isActive, wakeAt, overdue, starts }: Survey): void {
    const { head } = this.#log
    const { position, open } = this.replay
    if (head === undefined) return
    const progress = this.replay.progress.length > 0 ? this.replay.progress : head.progress
    const state = this.#stateOf(isActive)
    const error = this.#error()
    const waitsFor = state === 'waiting' ? firstOf(open.keys(), SHOWN_WAITS).map(callTitle) : []
    const needsAlarm = ({ alarm }: Head): boolean =>
      overdue === undefined
        ? state !== 'running' && wakeAt < Number.POSITIVE_INFINITY && (alarm <= now || alarm > wakeAt)
        : alarm <= overdue || alarm > now
    const isSame = state === head.state && equalBytes(error, head.error) && equalBytes(progress, head.progress)
    const labels = this.#labels()
    if (isSame && !needsAlarm(head) && labels === undefined) return
    this.#conclude((draft) => {
      const records = this.#recordsFrom(position, draft)
      const hasNews = draft.head?.noted !== head.noted || records.some((it) => !isInert(it) && it.type !== 'spawn')
      if (state !== 'running' && (hasNews || !starts.every(({ key }) => draft.has({ type: 'spawn', call: key }))))
        return
      if (labels !== undefined) draft.change({ labels })
      draft.change({ state, error, progress, waitsFor })
      // The former alarm may have rung since the look at the calls.
      if (needsAlarm(draft.head ?? head)) setAlarm(draft, overdue === undefined ? wakeAt : Math.floor(now))
    }, false)
  }

  /** The labels of the run, if the code has changed them. Too many pause the run, unless it is being undone. */
  #labels(): Head['labels'] | undefined {
    const { labels: changes } = this.replay
    const former = this.#log.head?.labels
    if (changes.size === 0 || former === undefined) return undefined
    try {
      const labels = relabelled(former, changes, this.history.find({ type: 'start' })?.inherited)
      return labels === former ? undefined : labels
    } catch (error) {
      if (!this.#isStopping) this.#halt('paused', error)
      return undefined
    }
  }

  #stateOf(isActive: boolean): RunState {
    if (isActive) return 'running'
    return this.replay.undoing.isStuck ? 'stuck' : 'waiting'
  }

  #error(): Uint8Array {
    const { trouble, failure, cancellation, values } = this.replay
    const error = trouble?.error ?? (failure ?? cancellation)?.error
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

function firstOf<Item>(items: Iterable<Item>, most: number): Item[] {
  const first: Item[] = []
  for (const item of items) if (first.push(item) === most) break
  return first
}
