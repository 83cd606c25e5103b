/** A live entity: runs its handlers one after the other, and commits the changes of each run. */

import { type Pauses, pauseLength } from '../../../base/backoff.ts'
import { Ring } from '../../../base/collection/ring.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis, TimePorts } from '../../../base/time.ts'
import type { ValueCodec } from '../../../base/value/codec.ts'
import { pause } from '../../../call/pause.ts'
import { isOutage, type RetryPorts, retryDelay } from '../../../call/retry.ts'
import type { TransactionEffect } from '../../../contract/contract.ts'
import type { CompleteDriver } from '../../../contract/middleware/complete.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import { isPromise, retryOutages } from '../../data/waiting.ts'
import { type HandledWork, showFailure, surround } from '../../message/around.ts'
import { tracedEffects } from '../../message/settlement.ts'
import type { EntityDefinition } from '../definition/entity.ts'
import { copyTree, findParts, freeze, frozenCopy, type GivenObjects, type View } from '../state/frozen.ts'
import { readState } from '../state/journal.ts'
import { type EntityRecord, isPresent, isStored, KEEP_MS, STEP_KEEP_MS, type StoredCall } from '../state/record.ts'
import {
  type Found,
  isUnreadable,
  loadEntity,
  loadUnread,
  nothingStored,
  type StoredEntity,
  storing,
} from '../state/stored.ts'
import { synchronous } from '../state/synchronous.ts'
import { alone } from './alone.ts'
import { cleanupOf, isCleanup } from './cleanup.ts'
import { cycleError, cycleOf } from './cycle.ts'
import { type GroupCommit, isFencedOut } from './group-commit.ts'
import { isStep, withRequest } from './repeat.ts'
import { copyFor, pass, type Reply, type Request } from './request.ts'
import { type Before, EntityRun, type RunParts } from './run.ts'
import type { NextState } from './run-state.ts'
import { callable, type Task, taskOf, unknownHandler } from './task.ts'
import { type Failure, traceRun } from './trace.ts'

/** How many calls may wait for one entity. */
const WAITING_LIMIT = 10_000
/** How long a handler may take to end after its caller has given up. Then its run is abandoned. */
const GRACE_MS: Millis = 1000
/** The pauses between attempts to load an entity that cannot be loaded. */
const QUARANTINE: Pauses = { firstMs: 1000, longestMs: 60_000 }

const NO_EFFECTS: readonly TransactionEffect[] = Object.freeze([])

/** The place where an entity runs: its shard in this program. */
export interface EntityShard {
  readonly definition: EntityDefinition
  readonly parts: RunParts &
    TimePorts & {
      readonly driver: CompleteDriver
      readonly codec: ValueCodec
      readonly gatedMaps: CompleteDriver['maps']
    }
  /** Commits changes under the lock by which this program owns the entity. */
  readonly commits: GroupCommit
  /** Whether this program certainly still has the lock, so that no other one runs the entity. */
  readonly isHeld: boolean
  /** Whether the handler of this request may begin in this shard. */
  takes(request: Request): boolean
  /** Called when a commit was refused, because another program runs the entity. */
  lose(): void
  /** Returns the stored calls whose callers may still send them again. */
  unanswered(calls: readonly StoredCall[]): readonly StoredCall[]
  /**
   * Whether another program takes over the entity, because it has this handler or a newer version of the definition.
   * Calls then wait for that program.
   */
  yields(handler?: string): boolean
}

/** The reason why the entity cannot be loaded, and when to try again. */
interface Quarantine {
  readonly error: unknown
  readonly until: Millis
  readonly failures: number
}

/** The effects of one run, and the entity after it. */
interface Change {
  readonly effects: readonly TransactionEffect[]
  /** The stored bytes of the entity: see {@link StoredEntity.bytes}. */
  readonly bytes: Uint8Array
  readonly record: EntityRecord
  /** The new state, if it need not be decoded again. */
  readonly view: View | undefined
}

/** The end of the work for a request, with the error if it has failed. */
type Served = Failure | undefined | Promise<Failure | undefined>

export class Instance implements Before {
  readonly id: string
  /** The run of the present handler; undefined between runs. */
  run: EntityRun | undefined
  readonly #shard: EntityShard
  #stored: StoredEntity | undefined
  /** The entity without its unreadable state, while it is repaired or deleted. Queries never see it. */
  #unread: StoredEntity | undefined
  #loading: Promise<StoredEntity> | undefined
  /** The committed state; undefined until somebody needs it. */
  #view: View | undefined
  /** Counts the calls of `forget`, so that the result of a load that began before one is not kept. */
  #forgotten = 0
  #initial: Uint8Array | undefined
  /** The objects of the state of an entity that keeps events. */
  #parts: WeakSet<object> | undefined
  #waiting: Ring<Request> | undefined
  /** The commit under way, if it has effects that others can see before its answer arrives here. */
  #emitting: Promise<unknown> | undefined
  #isBusy = false
  #quarantine: Quarantine | undefined

  constructor(shard: EntityShard, id: string) {
    this.#shard = shard
    this.id = id
  }

  get name(): string {
    return `${this.definition.name} '${this.id}'`
  }

  /** Whether the entity can be unloaded without losing anything. */
  get isIdle(): boolean {
    return !this.#isBusy && this.#loading === undefined
  }

  add(request: Request): void {
    const { handlers, queries, name, version } = this.#shard.definition
    const isKnown = request.handler === '' || Object.hasOwn(handlers, request.handler)
    if (!isKnown && !Object.hasOwn(queries, request.handler)) {
      if (this.#shard.yields(request.handler)) request.moved()
      else request.reject(unknownHandler(name, version, request.handler))
      return
    }
    if (!isKnown) {
      void this.#beginAloneIfSuspect(request, () => this.#answer(request))
      return
    }
    if (this.#isBusy) this.#wait(request)
    else void this.#work(request)
  }

  #wait(request: Request): void {
    const cycle = cycleOf(request.callers, this)
    this.#waiting ??= new Ring(WAITING_LIMIT)
    if (cycle !== undefined) request.reject(cycleError(cycle))
    else if (!this.#waiting.push(request)) {
      this.#shard.parts.log?.limits.reached('mailbox', this.#shard.definition.name)
      request.reject(
        new TroupeError(
          'OVERLOADED',
          `${this.name} has ${WAITING_LIMIT} waiting calls, which is the limit: call it less often`,
        ),
      )
    }
  }

  /** Drops the state from memory, so that the next call loads the entity again. */
  forget(): void {
    this.#forgotten++
    this.#loading = undefined
    this.#stored = undefined
    this.#unread = undefined
    this.#view = undefined
    this.#quarantine = undefined
  }

  /** Serves a request, and then those that have come meanwhile. */
  async #work(first: Request): Promise<void> {
    this.#isBusy = true
    for (let request: Request | undefined = first; request !== undefined; request = this.#waiting?.shift())
      if (!request.isOver) await this.#beginAloneIfSuspect(request, this.#serve.bind(this, request))
    this.#isBusy = false
    this.#waiting = undefined
  }

  #beginAloneIfSuspect(request: Request, work: () => Served): Served | Promise<void> {
    const { suspicion } = request
    if (suspicion === undefined) return this.#begin(request, work)
    return alone(this.#shard.parts, suspicion, () => this.#begin(request, work))
  }

  #begin(request: Request, work: () => Served): Served | Promise<void> {
    const { tracer } = this.#shard.parts
    if (tracer?.isOn !== true) return this.enter(request, work)
    return this.enter(request, () => traceRun(tracer, this.definition.name, request, async () => work()))
  }

  enter<Result>(request: Request, work: () => Result): Result {
    const { contexts, log } = this.#shard.parts
    return contexts.run(request.context, work, (reason) => {
      if (this.run?.request === request && this.run.fail(reason)) return
      const { name } = this.definition
      const message = `a promise that a handler of entity '${name}' has left behind was rejected: await all work in the handler. The error: ${log?.describe(reason)}`
      log?.add({ level: 'error', module: `entity:${name}`, code: 'PROMISE_FORGOTTEN', message })
    })
  }

  /** Runs a query on the committed state. The query does not wait for handlers. Most queries need no promise. */
  #answer(request: Request): Served {
    const isPlain = this.#emitting === undefined && this.#shard.parts.around === undefined
    const stored = isPlain ? this.#stored : undefined
    return stored === undefined ? this.#answerLater(request) : this.#query(request, stored)
  }

  async #answerLater(request: Request): Promise<Failure | undefined> {
    try {
      if (this.#emitting !== undefined) await this.#emitting
      const stored = this.#stored ?? (await this.#loaded(request))
      const { around } = this.#shard.parts
      if (stored === undefined) request.moved()
      else if (around === undefined) return this.#query(request, stored)
      else this.#pass(request, await surround(around, this.#workOf(request), () => this.#resultOf(request, stored)))
      return undefined
    } catch (error) {
      this.#refuse(request, error)
      return { error }
    }
  }

  #resultOf(request: Request, { record }: StoredEntity): unknown {
    const { queries, name } = this.definition
    const view = { id: this.id, state: this.#viewOf(record).state }
    return synchronous(callable(queries[request.handler])(view, ...request.input), 'a query', name)
  }

  #pass(request: Request, result: unknown): void {
    const reply = copyFor(request, result, this.#shard.parts.codec.for(this.definition))
    if (this.#shard.isHeld) pass(request, reply)
    else request.moved()
  }

  #workOf({ due, handler }: Request): HandledWork {
    return { kind: 'entity', name: this.definition.name, id: this.id, handler: due?.timer ?? handler }
  }

  #handle(run: EntityRun, { handler, input }: Task, work: HandledWork | undefined): unknown {
    const { around } = this.#shard.parts
    if (around === undefined || work === undefined) {
      const result = handler(run, ...input)
      return isPromise(result) ? Promise.race([result, this.#abandoned(run)]) : result
    }
    const late = this.#abandoned(run)
    return Promise.race([surround(around, work, () => Promise.race([handler(run, ...input), late])), late])
  }

  #query(request: Request, stored: StoredEntity): Failure | undefined {
    try {
      this.#pass(request, this.#resultOf(request, stored))
      return undefined
    } catch (error) {
      this.#refuse(request, error)
      return { error }
    }
  }

  /** Runs a handler, and commits its changes. Resolves with the error if that fails. */
  async #serve(request: Request): Promise<Failure | undefined> {
    const { clock, engineClock, handlers, around } = this.#shard.parts
    const { name } = this.#shard.definition
    let run: EntityRun | undefined
    let began: Millis | undefined
    let work: HandledWork | undefined
    try {
      if (engineClock.isStale || request.due !== undefined) await this.#checkClock(request)
      const stored = this.#stored ?? (await this.#loaded(request))
      if (stored === undefined || !this.#shard.takes(request)) {
        request.moved()
        return undefined
      }
      // The caller may have given up while the entity was loaded.
      if (request.isOver) return undefined
      if (isCleanup(request.due, stored.record)) return await this.#cleanUp(request)
      const task = taskOf(request, stored.record, this.definition, this.#shard.parts)
      if (task === undefined) return undefined
      run = new EntityRun(this.#shard.parts, this, request)
      this.run = run
      if (request.due !== undefined) run.fired(request.due.timer, request.due.isSkipped)
      request.begin(run)
      began = clock.now()
      if (around !== undefined && task.isBuiltIn !== true) work = this.#workOf(request)
      let result = this.#handle(run, task, work)
      if (isPromise(result)) result = await result
      run.end()
      handlers?.ended('entity', name, clock.now() - began, false)
      began = undefined
      // Nobody reads the result of a timer.
      if (request.due !== undefined) result = undefined
      const reply = copyFor(request, result, this.#shard.parts.codec.for(this.definition))
      const next = run.nextState()
      const emitted = run.hasEffects ? tracedEffects(this.#shard.parts.tracer, await run.effects()) : NO_EFFECTS
      const change = this.#change(run, next, emitted, reply)
      const committed = change && this.#commit(change, request)
      if (emitted.length > 0) this.#emitting = committed?.catch(() => {})
      const isDone = committed === undefined ? this.#shard.isHeld : await committed
      if (isDone) run.steps?.settle(request.since === undefined)
      if (isDone) this.#count(request, 'timers')
      if (isDone) pass(request, reply)
      else request.moved()
      return undefined
    } catch (error) {
      if (began !== undefined) handlers?.ended('entity', name, clock.now() - began, true)
      else showFailure(around, work, error)
      if (run !== undefined && this.#shard.isHeld) this.#count(request, 'failures')
      // A handler that fails after the loss of the shard was told to stop, so the next program runs it again.
      if (began !== undefined && !this.#shard.isHeld) request.moved()
      // If the handler itself throws `VERSION_SKEW`, the error is about an entity that it has called.
      else if (began !== undefined) request.reject(error)
      else this.#refuse(request, error)
      // A timer or another run may make a failed call again much later. Other callers do so only if the answer is lost.
      if (this.isHeld && request.due === undefined && request.step === undefined) run?.steps?.settle(false)
      return { error }
    } finally {
      run?.end()
      run?.noteWritten()
      this.run = undefined
      this.#emitting = undefined
      if (this.#unread !== undefined) this.forget()
    }
  }

  #count({ due }: Request, what: 'timers' | 'failures'): void {
    const { activity } = this.#shard.parts
    if (activity !== undefined && due !== undefined && !due.isSkipped) activity.counts[what]++
  }

  /** With a time from before a jump of the calendar, a cron would fire for each time in between. */
  async #checkClock(request: Request): Promise<void> {
    const { engineClock } = this.#shard.parts
    if (request.due !== undefined) {
      const stored = this.#stored ?? (await this.#loaded(request))
      engineClock.reached(stored?.record.timers.get(request.due.timer)?.at ?? 0)
    }
    if (!engineClock.isStale) return
    const compared = this.#throughOutage(request, () => engineClock.compare(this.#shard.definition.map, this.id, {}))
    // Load the entity meanwhile, which saves a round trip. The load of a repair must not outlive its request.
    await Promise.all([compared, request.order === undefined && (this.#stored ?? this.#loaded(request))])
  }

  /** Removes the record that a deletion has left, or waits once more if runs may still repeat their steps. */
  async #cleanUp(request: Request): Promise<undefined> {
    const calls = this.#shard.unanswered(this.#record.calls.filter(isStep))
    const change = this.#changeTo({ ...this.#record, calls }, NO_EFFECTS, undefined, STEP_KEEP_MS)
    if (await this.#commit(change, request)) request.resolve(undefined)
    else request.moved()
    return undefined
  }

  /** Rejects a request, or passes it on to a program with a newer definition, which may be able to handle it. */
  #refuse(request: Request, error: unknown): void {
    const isSkew = isTroupeError(error, 'VERSION_SKEW')
    const handler = isSkew ? error.details.handler : undefined
    if (isSkew && this.#shard.yields(typeof handler === 'string' ? handler : undefined)) request.moved()
    else request.reject(error)
  }

  /** Rejects if a handler goes on for long after its caller has given up, or has left a promise behind that fails. */
  #abandoned(run: EntityRun): Promise<never> {
    const { clock, scheduler } = this.#shard.parts
    return new Promise<never>((_, reject) => {
      const abandonSoon = (reason: unknown): void => void scheduler.at(clock.now() + GRACE_MS, () => reject(reason))
      run.onAbort = abandonSoon
      run.onFailure = reject
    })
  }

  /**
   * Collects the effects of a run; undefined if it had none. A run with steps always stores its call, so that it is not
   * repeated after the called entities have forgotten the steps.
   */
  #change(
    run: EntityRun,
    next: NextState | undefined,
    emitted: readonly TransactionEffect[],
    reply: Reply,
  ): Change | undefined {
    const record = this.#record
    const timers = run.timersAfter
    // An entity with timers must exist, so a change of its timers stores the initial state if there is none yet.
    const state = next?.state ?? (timers === record.timers ? record.state : this.encodedState)
    if (state.length === 0 && next !== undefined) this.#initial = undefined
    const isSame = state.length === 0 ? !isPresent(record) : state === record.state && timers === record.timers
    if (isSame && emitted.length === 0 && run.steps === undefined) {
      if (next !== undefined) this.#view = undefined
      return undefined
    }
    const calls = withRequest(this.#shard.unanswered(record.calls), run.request, reply, this.#shard.parts)
    return this.#changeTo({ version: record.version, state, timers, calls }, emitted, next ? next.view : this.#view)
  }

  #changeTo(record: EntityRecord, emitted: readonly TransactionEffect[], view?: View, delay = KEEP_MS): Change {
    const { definition, parts } = this.#shard
    const { effect, bytes } = storing(this.#base, record, { map: definition.map, id: this.id })
    const cleanup = cleanupOf(record, this.id, definition, { codec: parts.codec, delay })
    const others = cleanup === undefined ? emitted : [...emitted, cleanup]
    return { effects: others.length === 0 ? [effect] : [...others, effect], bytes, record, view }
  }

  /** Commits the changes of a run. Returns false if this program does not run the entity any more. */
  async #commit({ effects, bytes, record, view }: Change, request: Request): Promise<boolean> {
    try {
      const revision = await this.#throughOutage(request, () => this.#shard.commits.commit(this.id, effects))
      if (revision === undefined) return false
      this.#stored = { revision: isStored(record) ? revision : 0n, bytes, record }
      this.#view = view
      return true
    } catch (error) {
      if (isFencedOut(error)) {
        this.#shard.lose()
        return false
      }
      // The record may have been changed, by another program or by this commit.
      if (isTroupeError(error, 'CONFLICT') || (isTroupeError(error) && error.outcome === 'unknown')) this.forget()
      if (!isTroupeError(error) || error.outcome === 'failed') throw error
      const failure = await failureOf(error, this.name, this.#shard.parts)
      // A query may have loaded the entity before the commit.
      this.forget()
      if (failure === undefined) return true
      throw failure
    }
  }

  #loaded(request: Request): Promise<StoredEntity | undefined> {
    return this.#throughOutage(request, () => (request.order === undefined ? this.#load() : this.#loadRaw()))
  }

  /**
   * Repeats work that has no effect because of an outage, until the caller gives up. Resolves with undefined if this
   * program does not run the entity any more.
   */
  async #throughOutage<Result>(request: Request, work: () => Promise<Result>): Promise<Result | undefined> {
    for (let failures = 0; ; failures++) {
      try {
        return await work()
      } catch (error) {
        // The caller must learn of an overload, so that it slows down.
        const mayRepeat = isTroupeError(error) && error.outcome === 'failed' && error.code !== 'OVERLOADED'
        if (!mayRepeat || !isOutage(error)) throw error
        if (!this.#shard.isHeld) return undefined
        if (request.isOver) throw error
      }
      await pause(this.#shard.parts, retryDelay(this.#shard.parts, failures))
    }
  }

  #load(): Promise<StoredEntity> {
    const { parts } = this.#shard
    const { clock } = parts
    if (this.#quarantine !== undefined && clock.now() < this.#quarantine.until)
      return Promise.reject(this.#quarantine.error)
    const forgotten = this.#forgotten
    this.#loading ??= parts.gatedMaps.get(this.definition.map, this.id, NO_OPTIONS).then(
      (found) => this.#take(found, forgotten === this.#forgotten),
      (error: unknown) => this.#notLoaded(error, forgotten === this.#forgotten),
    )
    return this.#loading
  }

  /** Decodes what a load has found, and keeps it if the load is still current. */
  #take(found: Found, isCurrent: boolean): StoredEntity {
    try {
      const { stored, decoded } = loadEntity(found, this.definition, this.id, this.#shard.parts.codec)
      if (!isCurrent) return stored
      this.#loading = undefined
      this.#quarantine = undefined
      this.#stored = stored
      if (decoded !== undefined) this.#view = this.#asView(decoded.state)
      return stored
    } catch (error) {
      return this.#notLoaded(error, isCurrent)
    }
  }

  #notLoaded(error: unknown, isCurrent: boolean): never {
    if (isCurrent) this.#loading = undefined
    if (isCurrent && isUnreadable(error)) {
      const earlier = this.#quarantine?.failures ?? 0
      this.#quarantine = {
        error,
        until: this.#shard.parts.clock.now() + pauseLength(QUARANTINE, earlier),
        failures: earlier + 1,
      }
    }
    throw error
  }

  get definition(): EntityDefinition {
    return this.#shard.definition
  }

  get exists(): boolean {
    return isPresent(this.#record)
  }

  get timers(): EntityRecord['timers'] {
    return this.#record.timers
  }

  get isHeld(): boolean {
    return this.#shard.isHeld
  }

  copyState(given: GivenObjects): unknown {
    if (this.#view?.isTree === true) return copyTree(this.#view.state, given)
    const state = this.#decoded(this.#record)
    findParts(state, given)
    return state
  }

  frozen(state: unknown): unknown {
    this.#parts ??= new WeakSet()
    return frozenCopy(state, this.#parts, this.#shard.parts.codec)
  }

  #asView(state: unknown): View {
    return this.definition.apply === undefined
      ? { state, isTree: freeze(state) }
      : { state: this.frozen(state), isTree: false }
  }

  get view(): unknown {
    return this.#viewOf(this.#record).state
  }

  #viewOf(record: EntityRecord): View {
    if (this.#view !== undefined) return this.#view
    const view = this.#asView(this.#decoded(record))
    if (record === this.#stored?.record) this.#view = view
    return view
  }

  #decoded(record: EntityRecord): unknown {
    const { definition, parts } = this.#shard
    return readState(definition, { version: record.version, state: this.#encodedState(record) }, parts.codec)
  }

  get #record(): EntityRecord {
    return this.#base.record
  }

  /** The stored entity that the present run changes. */
  get #base(): StoredEntity {
    return this.#unread ?? this.#stored ?? nothingStored(this.#shard.definition)
  }

  /** Loads the entity to repair or delete it, which needs no readable state. */
  async #loadRaw(): Promise<StoredEntity> {
    const { parts, definition } = this.#shard
    this.#quarantine = undefined
    try {
      return await this.#load()
    } catch (error) {
      if (!isUnreadable(error)) throw error
    }
    this.#unread = await loadUnread(parts, definition, this.id)
    return this.#unread
  }

  get encodedState(): Uint8Array {
    return this.#encodedState(this.#record)
  }

  /** Creates the state of an entity that does not exist, and remembers it to see whether a handler changes it. */
  #encodedState(record: EntityRecord): Uint8Array {
    if (isPresent(record)) return record.state
    this.#initial ??= this.firstState()
    return this.#initial
  }

  firstState(): Uint8Array {
    const { definition, parts } = this.#shard
    return parts.codec.for(definition).encode(synchronous(definition.state(this.id), '`state`', definition.name))
  }
}

/**
 * Resolves with undefined if the commit has happened, and otherwise with the error for the caller.
 *
 * @param name the name of the entity with its id
 */
async function failureOf(
  error: TroupeError,
  name: string,
  parts: RetryPorts & { readonly driver: CompleteDriver },
): Promise<TroupeError | undefined> {
  const { operationId } = error.details
  if (typeof operationId !== 'string') return error
  // Do not pass on an error of the lookup: it would say that the call had no effect.
  const outcome = await retryOutages(parts, {}, (options) => parts.driver.outcome(operationId, options)).catch(() => {})
  if (outcome === 'committed') return undefined
  if (outcome !== 'not-committed') return error
  return new TroupeError('NO_QUORUM', `${name} was not changed, because the commit failed: try again`, { cause: error })
}
