/** One attempt of a step: runs its function as a transaction, whose commit is the step's record. */

import { invalidArgument } from '../../../base/argument.ts'
import { withJitter } from '../../../base/backoff.ts'
import { NO_BYTES } from '../../../base/binary/bytes.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Clock, Millis, Timer } from '../../../base/time.ts'
import { atDeadline } from '../../../call/deadlines.ts'
import { pause } from '../../../call/pause.ts'
import { publicCall } from '../../../call/public-call.ts'
import type { TransactionEffect } from '../../../contract/contract.ts'
import { isPromise } from '../../data/waiting.ts'
import { OUTLASTED } from '../../message/activity.ts'
import { surround } from '../../message/around.ts'
import type { MessageParts } from '../../message/parts.ts'
import { decide } from '../../message/retry.ts'
import { type SlowDown, slowDownOf } from '../../message/slow-down.ts'
import type { Transaction, TransactionParts } from '../../transaction/run.ts'
import { transactWith } from '../../transaction/transaction.ts'
import { GRACE_MS, KEPT_ATTEMPTS, RUN_VALUE_LIMIT_BYTES, STEP_EFFECTS_LIMIT } from '../definition/limits.ts'
import type { UndoContext } from '../definition/workflow.ts'
import type { Head } from '../history/head.ts'
import { callTitle, type NewRecord } from '../history/record.ts'
import { derived, hasCode } from '../history/values.ts'
import { type Call, givenUp, type Work } from '../replay/call.ts'
import { Output, type OutputPorts } from './output.ts'
import { OwnCommit, type OwnCommitPorts } from './own-commit.ts'

const FULL_PAUSE_MS: Millis = 500
/** An attempt fails when its function has lost so many conflicts, and so much time in them. Each counts as `leastMs` or more. */
const LOST = { runs: 3, ms: 10_000, leastMs: 100 } as const

export interface AttemptPorts extends OutputPorts, OwnCommitPorts {
  readonly labels: () => Head['labels']
  readonly parts: TransactionParts &
    Pick<MessageParts, 'around' | 'activity'> & { readonly engineClock: Clock; readonly closed: AbortSignal }
  readonly run: { readonly name: string; readonly id: string }
  /** Holds the other steps of the run's key, or of its workflow. */
  hold(asked: SlowDown): Promise<void>
  /** Pauses the run if the last attempt of a step has ended with a bug. Returns whether it has. */
  pausesAt(key: string, error: unknown): boolean
  /** Commits the result and the effects of a step. Rejects with the error of `check`, when the code has seen all records. */
  commit(record: Done, effects: readonly TransactionEffect[], check: () => void): Promise<void>
  /** Commits the effects of an abandoned step together with the debt of its `undo`. */
  commitLate(record: Done, effects: readonly TransactionEffect[]): Promise<void>
}

type Done = NewRecord<'done'>
/** The fields that each record of an attempt has. */
type Begun = Required<Pick<Done, 'call' | 'attempt' | 'began'>>

export class StepAttempt {
  readonly call: Call
  /** Set for a step with an `undo` that a cancellation has abandoned. Rejects if it finishes, and its debt cannot be stored. */
  lateEnd: Promise<void> | undefined
  /** Wraps what the attempt has thrown. */
  failure: { readonly error: unknown } | undefined
  readonly #ports: AttemptPorts
  readonly #work: Work
  #controller: AbortController | undefined
  #abortion: { readonly reason: unknown } | undefined
  #value = NO_BYTES
  #isFinal = false
  #isOver = false
  #output: Output | undefined
  /** Whether the function runs, and the attempt still waits for it. */
  #isWorking = false
  /** The error with which the attempt was given up, and the functions that reject the waits for it and for its function. */
  #late: TroupeError | undefined
  readonly #rejections: { attempt?: (error: unknown) => void; work?: (error: unknown) => void } = {}
  /** Whether the function goes on although the attempt is given up, and whether the history has that failure. */
  #goesOn = false
  #isAbandoned: Promise<boolean> | undefined
  readonly #timers: Partial<Record<'timeout' | 'heartbeat' | 'grace', Timer>> = {}
  #beatAt: Millis = 0
  #runs = 0
  #spentMs: Millis = 0
  /** Whether an earlier attempt may have committed the step in a transaction of the application. */
  readonly #isRepeat: boolean
  /** Whether the function has called `commit`, or has effects that commit with the record. */
  #way: 'own' | 'effects' | undefined
  #hasReturned = false

  constructor(ports: AttemptPorts, call: Call, work: Work) {
    this.#ports = ports
    this.call = call
    this.#work = work
    this.#isRepeat = call.attempts > 0 || call.mayHaveBegun
  }

  /** The number that the step sees. Its records also count the attempts that have ended with `slowDown`. */
  get number(): number {
    return this.#recorded - this.call.spared
  }

  get #recorded(): number {
    return this.call.attempts + 1
  }

  /** Made on demand, because a signal costs more than the rest of an attempt. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController()
    if (this.#abortion !== undefined) this.#controller.abort(this.#abortion.reason)
    return this.#controller.signal
  }

  get idempotencyKey(): string {
    const { source = this.call.source, undoes } = this.#work
    const effect = derived(undoes === undefined ? this.call.key : `undo ${undoes}`)
    return `${this.#ports.run.name}/${source.toString(36)}/${effect.toString(36)}`
  }

  get checkpoint(): unknown {
    const { log, values } = this.#ports
    const beat = log.history.latest('beat', this.call.key)
    this.#output?.resume(beat?.written ?? 0)
    return beat && values.decode(beat.checkpoint)
  }

  /** Undefined once the function has ended or was given up, so that it cannot disturb the next attempt. */
  get output(): Output | undefined {
    if (!this.#isWorking || this.#late !== undefined) return undefined
    this.#output ??= new Output(this.#ports, this.call.key)
    return this.#output
  }

  heartbeat(checkpoint: unknown): void {
    this.#beatAt = this.#ports.parts.clock.now()
    if (checkpoint !== undefined) this.output?.save(checkpoint)
  }

  async commitWithin<Result>(result: Result): Promise<Result> {
    const title = callTitle(this.call.key)
    const own = OwnCommit.of(this.#ports, this.call.key)
    if (own === undefined)
      throw new TroupeError('UNSUPPORTED', `the \`commit\` of ${title} needs PostgreSQL: return the result instead`)
    if (!this.#isWorking || this.#late !== undefined)
      throw new TroupeError('FENCED', `this attempt of ${title} is over: roll its transaction back`)
    this.#checkWanted()
    this.choose('own')
    await own.store(this.#encode(result, RUN_VALUE_LIMIT_BYTES), this.signal)
    return result
  }

  /** A crash after the application's commit would lose the effects, so a step cannot have both. */
  choose(way: 'own' | 'effects'): void {
    this.#way ??= way
    if (this.#way === way) return
    this.#isFinal = true
    throw invalidArgument(
      `${callTitle(this.call.key)} cannot use both \`commit\` and \`set\`, \`delete\`, \`emit\` or \`publish\`: send and publish in \`within\`, and change maps in another step`,
    )
  }

  /** Aborts the attempt, and gives it up if it does not end soon. */
  cancel(reason: () => unknown): void {
    if (this.#isOver || this.#timers.grace !== undefined) return
    const what = `has ignored its cancellation for ${GRACE_MS} ms, and may still have its effect`
    this.#timers.grace = this.#after(GRACE_MS, () => this.#ports.warn(this.#giveUp(what).message))
    this.abort(reason())
  }

  abort(reason: unknown): void {
    this.#abortion ??= { reason }
    this.#controller?.abort(reason)
  }

  /** Resolves with false if the attempt has no record, because the runtime has failed and not the step. */
  async run(): Promise<boolean> {
    const { parts, results, log } = this.#ports
    const began = Math.max(Math.min(Math.floor(parts.engineClock.wallTime()), log.draftAt), log.history.earliest)
    const begun = { call: this.call.key, attempt: this.#recorded, began }
    const earlier = this.#isRepeat ? OwnCommit.of(this.#ports, this.call.key) : undefined
    if (earlier !== undefined && (await earlier.look())) {
      this.#end()
      return earlier.record(this.#done(begun)).then(() => true)
    }
    this.#isFinal ||= earlier?.isClaimed === true
    const { timeout } = this.#work
    const limit = Math.min(timeout, parts.activity?.timeLeft(parts.clock.now()) ?? timeout)
    if (limit < Number.POSITIVE_INFINITY)
      this.#timers.timeout = this.#after(limit, () =>
        this.#giveUp(limit < timeout ? OUTLASTED : `did not finish within its \`attemptTimeout\` of ${timeout} ms`),
      )
    let isCommitted = false
    const commit = async (effects: readonly TransactionEffect[]): Promise<void> => {
      await this.#commit(await results.place(this.#done(begun)), effects)
      isCommitted = true
    }
    const working = transactWith(parts, (transaction) => this.#use(transaction), commit)
    try {
      await this.#unlessLate('attempt', working)
    } catch (error) {
      const failing = this.#failed(error, begun)
      if (this.#goesOn) this.#abandon(failing, working, async () => (isCommitted ? undefined : commit([])))
      return await failing
    } finally {
      this.#end()
    }
    if (!isCommitted) await this.#ports.record(await results.place(this.#done(begun)))
    return true
  }

  #done({ call, attempt, began }: Begun): Done {
    return { type: 'done', call, attempt, began, value: this.#value }
  }

  #abandon(failing: Promise<unknown>, working: Promise<unknown>, commit: () => Promise<void>): void {
    const key = { type: 'failed', call: this.call.key, attempt: this.#recorded } as const
    const isFailed = (): boolean => this.#ports.log.history.find(key)?.type === 'failed'
    this.#isAbandoned = failing.then(isFailed, isFailed)
    this.lateEnd = Promise.allSettled([this.#isAbandoned, working]).then(async ([, outcome]) => {
      if (!(await this.#isAbandoned) || !this.#hasReturned) return
      if (outcome.status === 'rejected') throw outcome.reason
      await commit()
    })
  }

  #end(): void {
    this.#isOver = true
    for (const timer of Object.values(this.#timers)) timer.cancel()
  }

  /** Records a failure, unless a transaction of the application has committed the step. Resolves as `run` does. */
  async #failed(error: unknown, base: Begun): Promise<boolean> {
    const title = callTitle(this.call.key)
    const own = OwnCommit.of(this.#ports, this.call.key)
    const { log } = this.#ports.parts
    await this.#output?.flush()
    if (this.#way === 'own' && own !== undefined && (await own.look())) {
      if (!this.#hasReturned)
        this.#ports.warn(`${title} has committed, so its error is ignored: ${log?.describe(error)}`)
      return own.record(this.#done(base)).then(() => true)
    }
    this.failure = { error }
    if (this.#ports.isLeaving() && !this.#isFinal && this.#late === undefined) return false
    if (this.#abortion === undefined && hasCode(error, 'NO_QUORUM', 'OVERLOADED')) {
      this.#ports.warn(`${title} begins again: ${log?.describe(error)}`)
      return false
    }
    // `around` must also hear of an attempt that fails after its function has returned, or while that goes on.
    if (this.#hasReturned || this.#goesOn) void this.#surround(() => Promise.reject(error))?.catch(() => {})
    const record = await this.#failureOf(error, base)
    if (record.type === 'failed' && this.#ports.pausesAt(this.call.key, error)) return false
    await (record.type === 'failed' && own !== undefined ? own.fail(record) : this.#ports.record(record))
    return true
  }

  /** A full queue is no failure of the step, so its commit waits for room. */
  async #commit(record: Done, effects: readonly TransactionEffect[]): Promise<void> {
    const title = callTitle(this.call.key)
    if (effects.length > STEP_EFFECTS_LIMIT) {
      this.#isFinal = true
      const message = `${title} may have at most ${STEP_EFFECTS_LIMIT} keys, messages and records together, got ${effects.length}: divide it`
      throw new TroupeError('TOO_LARGE', message)
    }
    for (;;) {
      const isLate = this.#isAbandoned !== undefined && (await this.#isAbandoned)
      if (this.#late !== undefined && !isLate) throw this.#late
      try {
        if (isLate) return await this.#ports.commitLate(record, effects)
        return await this.#ports.commit(record, effects, () => this.#checkWanted())
      } catch (error) {
        const isOver = isLate ? this.#ports.parts.closed.aborted : (this.#abortion ?? this.#ports.isLeaving())
        if (!isTroupeError(error, 'FULL') || isOver) throw error
        this.#ports.warn(`${title} waits with its commit: ${this.#ports.parts.log?.explain(error)}`)
      }
      await pause(this.#ports.parts, withJitter(FULL_PAUSE_MS, this.#ports.parts.random))
    }
  }

  async #use(transaction: Transaction): Promise<void> {
    const { key } = this.call
    const { parts, log } = this.#ports
    this.#checkRepeat()
    const began = parts.clock.now()
    const work = (): unknown => this.#runFunction(new Context(this, transaction))
    this.#isWorking = true
    this.#hasReturned = false
    this.#beatAt = began
    if (this.#work.heartbeatTimeout < Number.POSITIVE_INFINITY) this.#watchHeart()
    if (log.history.latest('wrote', key) !== undefined) this.output?.repeat()
    try {
      const working = this.#surround(work) ?? work()
      if (isPromise(working)) await working
    } finally {
      this.#isWorking = false
      this.#spentMs += Math.max(LOST.leastMs, parts.clock.now() - began)
      this.#timers.heartbeat?.cancel()
      if (this.#output !== undefined) await this.#output.flush()
    }
    this.#hasReturned = true
    this.#leaveToOwn()
  }

  /** Also fails at a timeout, and for a result that cannot be stored, so that `around` hears of both. */
  #runFunction(context: Context): unknown {
    if (this.#late !== undefined && !this.#goesOn) throw this.#late
    const keep = (result: unknown): unknown => {
      if (this.#way === 'own') return result
      this.#checkWanted()
      this.#value = this.#encode(result, this.#ports.results.limit)
      return result
    }
    const result = this.#work.run(context)
    return isPromise(result) ? this.#unlessLate('work', result).then(keep) : keep(result)
  }

  /** Returns undefined if the program has no `around`. */
  #surround(code: () => unknown): Promise<unknown> | undefined {
    const { parts, run } = this.#ports
    if (parts.around === undefined) return undefined
    const kind = this.call.kind === 'undo' ? 'undo' : 'step'
    const labels = Object.fromEntries(this.#ports.labels().map(({ name, value }) => [name, value]))
    return surround(parts.around, { kind, ...run, step: this.call.name, attempt: this.number, labels }, code)
  }

  /** Nothing would reverse the effects of a cancelled step that has no `undo`. */
  #checkWanted(): void {
    if (this.call.scope.cancellation !== undefined && this.#work.undo === undefined)
      throw new TroupeError('CANCELLED', `${callTitle(this.call.key)} has no \`undo\`, so it commits nothing`)
  }

  /** After `commit`, only the engine knows the outcome. The attempt has this error unless it finds its result there. */
  #leaveToOwn(): void {
    if (this.#way !== 'own') return
    const message = `the transaction with the \`commit\` of ${callTitle(this.call.key)} has not committed: await its commit in the step`
    throw new TroupeError('CONFLICT', message)
  }

  #encode(result: unknown, limit: number): Uint8Array {
    try {
      return this.#ports.values.encode(this.#work.undoes ?? result, `the result of ${callTitle(this.call.key)}`, limit)
    } catch (error) {
      // Another attempt would repeat work that is done, and return the same.
      this.#isFinal = true
      throw error
    }
  }

  /** The function runs again after each conflict, but not for ever. */
  #checkRepeat(): void {
    if (this.#late !== undefined && !this.#goesOn) throw this.#late
    this.#leaveToOwn()
    if (this.#runs++ < LOST.runs || this.#spentMs < LOST.ms) return
    const message = `${callTitle(this.call.key)} has run ${this.#runs - 1} times, because others kept changing the keys that it reads: do its slow work in a step of its own`
    throw new TroupeError('TIMEOUT', message)
  }

  #unlessLate(waiter: 'attempt' | 'work', working: unknown): Promise<unknown> {
    return new Promise((resolve, reject) => {
      this.#rejections[waiter] = reject
      Promise.resolve(working).then(resolve, reject)
    })
  }

  #watchHeart(): void {
    const { heartbeatTimeout } = this.#work
    const beatAt = this.#beatAt
    this.#timers.heartbeat = atDeadline(this.#ports.parts, beatAt + heartbeatTimeout, () => {
      if (this.#beatAt > beatAt) this.#watchHeart()
      else this.#giveUp(`had no heartbeat within its \`heartbeatTimeout\` of ${heartbeatTimeout} ms`)
    })
  }

  #after(duration: Millis, task: () => void): Timer {
    const { parts } = this.#ports
    return atDeadline(parts, parts.clock.now() + duration, task)
  }

  #giveUp(what: string): TroupeError {
    const isCancelled = this.#timers.grace !== undefined
    this.#isFinal ||= isCancelled
    if (this.#late === undefined) this.#goesOn = isCancelled && this.#work.undo !== undefined
    this.#late ??= new TroupeError('TIMEOUT', `${callTitle(this.call.key)} ${what}`, { outcome: 'unknown' })
    if (!this.#goesOn) this.#rejections.work?.(this.#late)
    this.#rejections.attempt?.(this.#late)
    this.abort(this.#late)
    return this.#late
  }

  async #failureOf(error: unknown, base: Begun): Promise<NewRecord<'retry' | 'failed'>> {
    const { parts, values } = this.#ports
    const asked = slowDownOf(error)
    // The hold comes before the record, which gives the step's place to the next one.
    if (asked !== undefined) await this.#ports.hold(asked)
    if (this.call.scope.cancellation !== undefined)
      return { ...base, type: 'failed', error: values.encodeError(givenUp(this.call, base.attempt, error)) }
    const isLast = this.#isFinal || (asked === undefined && this.number >= this.#work.maxAttempts)
    const pause = isLast ? 'reject' : (asked?.holdMs ?? (await decide(this.#work.retry, error, this.number, parts)))
    if (pause === 'reject') return { ...base, type: 'failed', error: values.encodeError(error) }
    const count = this.call.spared + (asked === undefined ? 0 : 1)
    const spared: [number] | [] = count === 0 ? [] : [count]
    const stored = values[base.attempt > KEPT_ATTEMPTS ? 'encodeBriefly' : 'encodeError'](error, ...spared)
    return { ...base, type: 'retry', error: stored, nextAt: parts.engineClock.wallTime() + pause }
  }
}

/** The methods are bound, because functions destructure their argument. */
class Context implements UndoContext {
  readonly attempt: number
  readonly #attempt: StepAttempt
  readonly #transaction: Transaction

  constructor(attempt: StepAttempt, transaction: Transaction) {
    this.attempt = attempt.number
    this.#attempt = attempt
    this.#transaction = transaction
  }

  get idempotencyKey(): string {
    return this.#attempt.idempotencyKey
  }

  get signal(): AbortSignal {
    return this.#attempt.signal
  }

  get cause(): unknown {
    return this.#attempt.call.work?.cause
  }

  get checkpoint(): unknown {
    return this.#attempt.checkpoint
  }

  get heartbeat(): UndoContext['heartbeat'] {
    return publicCall((checkpoint) => this.#attempt.heartbeat(checkpoint))
  }

  get write(): UndoContext['write'] {
    return publicCall((value) => this.#attempt.output?.write(value))
  }

  get commit(): UndoContext['commit'] {
    return publicCall(<Result>(result?: Result) => this.#attempt.commitWithin(result as Result))
  }

  get get(): Transaction['get'] {
    return this.#transaction.get
  }

  get scan(): Transaction['scan'] {
    return this.#transaction.scan
  }

  get set(): Transaction['set'] {
    return this.#asEffect(this.#transaction.set)
  }

  get delete(): Transaction['delete'] {
    return this.#asEffect(this.#transaction.delete)
  }

  get emit(): Transaction['emit'] {
    return this.#asEffect(this.#transaction.emit)
  }

  get signalRun(): Transaction['signalRun'] {
    return this.#asEffect(this.#transaction.signalRun) as Transaction['signalRun']
  }

  get publish(): Transaction['publish'] {
    return this.#asEffect(this.#transaction.publish)
  }

  #asEffect<Args extends unknown[], Result>(add: (...args: Args) => Result): (...args: Args) => Result {
    return (...args) => {
      this.#attempt.choose('effects')
      return add(...args)
    }
  }
}
