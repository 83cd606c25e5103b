/** A live entity: runs its handlers one after the other, and commits the changes of each run. */

import { type Pauses, pauseLength } from '../../../base/backoff.ts'
import { Ring } from '../../../base/collection/ring.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis, TimePorts } from '../../../base/time.ts'
import type { ValueCodec } from '../../../base/value/codec.ts'
import { pause } from '../../../call/pause.ts'
import { isOutage, retryDelay } from '../../../call/retry.ts'
import type { TransactionEffect } from '../../../contract/contract.ts'
import type { CompleteDriver } from '../../../contract/middleware/complete.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import { isPromise } from '../../data/waiting.ts'
import { type HandledWork, showFailure, surround } from '../../message/around.ts'
import { tracedEffects } from '../../message/settlement.ts'
import type { EntityDefinition } from '../definition/entity.ts'
import { isStored, STEP_KEEP_MS, type StoredCall } from '../state/record.ts'
import { type Found, isUnreadable, loadEntity, loadUnread } from '../state/stored.ts'
import { synchronous } from '../state/synchronous.ts'
import { alone } from './alone.ts'
import { isCleanup } from './cleanup.ts'
import { cycleError, cycleOf } from './cycle.ts'
import { type GroupCommit, isFencedOut } from './group-commit.ts'
import { type Change, KnownEntity } from './known-entity.ts'
import { failureOf } from './lost-commit.ts'
import { isStep, mayHaveRun, withRequest } from './repeat.ts'
import { copyFor, pass, type Request } from './request.ts'
import { EntityRun, type LiveEntity, NO_EFFECTS, type RunParts } from './run.ts'
import { SharedCommit } from './shared-commit.ts'
import { callable, type Task, taskOf, unknownHandler } from './task.ts'
import { type Failure, traceRun } from './trace.ts'

/** How many calls may wait for one entity. */
const WAITING_LIMIT = 10_000
/** How long a handler may take to end after its caller has given up. Then its run is abandoned. */
const GRACE_MS: Millis = 1000
/** The pauses between attempts to load an entity that cannot be loaded. */
const QUARANTINE: Pauses = { firstMs: 1000, longestMs: 60_000 }

/** The caller for whom a commit is repeated through an outage. */
type Caller = Pick<Request, 'isOver'>
/** A shared commit is not repeated: its calls run again alone, each for as long as its own caller waits. */
const ONE_TRY: Caller = { isOver: true }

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

/** The end of the work for a request, with the error if it has failed. */
type Served = Failure | undefined | Promise<Failure | undefined>

export class Instance implements LiveEntity {
  readonly id: string
  /** The run of the present handler; undefined between runs. */
  run: EntityRun | undefined
  readonly #shard: EntityShard
  /** The committed entity; undefined until it is loaded. */
  #known: KnownEntity | undefined
  /** Whether the present run repairs or deletes an unreadable state. Queries never see that state. */
  #isUnread = false
  #loading: Promise<KnownEntity> | undefined
  /** Counts the calls of `forget`, so that the result of a load that began before one is not kept. */
  #forgotten = 0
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
    this.#known = undefined
    this.#isUnread = false
    this.#quarantine = undefined
  }

  /** Serves a request, and then those that have come meanwhile. */
  async #work(first: Request): Promise<void> {
    this.#isBusy = true
    for (let request: Request | undefined = first; request !== undefined; request = this.#waiting?.shift()) {
      const known = this.#known
      if (known === undefined || !this.#mayShare(this.#waiting?.at(0), known) || !this.#mayShare(request, known))
        await this.#serveAlone(request)
      else for (const refused of await this.#serveTogether(request, known)) await this.#serveAlone(refused)
    }
    this.#isBusy = false
    this.#waiting = undefined
  }

  #serveAlone(request: Request): Served | Promise<void> {
    return request.isOver ? undefined : this.#beginAloneIfSuspect(request, () => this.#serve(request, undefined))
  }

  /** Serves a request and those behind it with one commit. Resolves with those that must run again alone. */
  async #serveTogether(first: Request, known: KnownEntity): Promise<readonly Request[]> {
    const { clock, contexts, tracer } = this.#shard.parts
    const shared = new SharedCommit(known, clock.now())
    const served: unknown[] = []
    const hasNext = (): boolean => shared.hasRoom(clock.now()) && this.#mayShare(this.#waiting?.at(0), shared.entity)
    for (
      let next: Request | undefined = first;
      next !== undefined;
      next = hasNext() ? this.#waiting?.shift() : undefined
    ) {
      const [request, turn] = [next, shared.beginCall()]
      served.push(this.#begin(request, () => this.#serve(request, shared)))
      await turn
    }
    const { entity, emitted } = shared
    const commit = (): Promise<void> =>
      shared.end(() => (entity === known ? this.isHeld : this.#commit(entity.change(emitted), ONE_TRY, emitted)))
    // The present context is that of the call that has made the entity busy, maybe long ago.
    await contexts.run(undefined, () => (tracer?.isOn === true ? tracer.detached(commit) : commit()))
    await Promise.all(served)
    return shared.refused
  }

  /** Whether the handler of a request may begin on a state that is not committed. Nothing else may answer the request. */
  #mayShare(request: Request | undefined, { record }: KnownEntity): boolean {
    const { plainHandlers, engineClock } = this.#shard.parts
    if (request === undefined || plainHandlers.get(request.handler) !== true) return false
    const isReady = !request.isOver && request.suspicion === undefined && !engineClock.isStale
    return isReady && this.#shard.takes(request) && !mayHaveRun(request, record.calls)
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
    const known = isPlain ? this.#known : undefined
    return known === undefined ? this.#answerLater(request) : this.#query(request, known)
  }

  async #answerLater(request: Request): Promise<Failure | undefined> {
    try {
      if (this.#emitting !== undefined) await this.#emitting
      const known = this.#known ?? (await this.#loaded(request))
      const { around } = this.#shard.parts
      if (known === undefined) request.moved()
      else if (around === undefined) return this.#query(request, known)
      else this.#pass(request, await surround(around, this.#workOf(request), () => this.#resultOf(request, known)))
      return undefined
    } catch (error) {
      this.#refuse(request, error)
      return { error }
    }
  }

  #resultOf(request: Request, known: KnownEntity): unknown {
    const { queries, name } = this.definition
    const view = { id: this.id, state: known.view }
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

  #query(request: Request, known: KnownEntity): Failure | undefined {
    try {
      this.#pass(request, this.#resultOf(request, known))
      return undefined
    } catch (error) {
      this.#refuse(request, error)
      return { error }
    }
  }

  /**
   * Runs a handler, and commits its changes. Resolves with the error if that fails.
   *
   * @param shared the commit of the calls before this one, on whose state the handler begins
   */
  async #serve(request: Request, shared: SharedCommit | undefined): Promise<Failure | undefined> {
    const { clock, engineClock, handlers, around } = this.#shard.parts
    const { name } = this.#shard.definition
    let run: EntityRun | undefined
    let began: Millis | undefined
    let work: HandledWork | undefined
    try {
      let known = shared?.entity
      if (known === undefined) {
        if (engineClock.isStale || request.due !== undefined) await this.#checkClock(request)
        known = this.#known ?? (await this.#loaded(request))
        if (known === undefined || !this.#shard.takes(request)) {
          request.moved()
          return undefined
        }
        // The caller may have given up while the entity was loaded.
        if (request.isOver) return undefined
        if (isCleanup(request.due, known.record)) return await this.#cleanUp(request, known)
      }
      const task = taskOf(request, known.record, this.definition, this.#shard.parts)
      if (task === undefined) return undefined
      run = this.#beginRun(request, known)
      run.isBaseCommitted = shared?.isCommitted
      began = clock.now()
      if (around !== undefined && task.isBuiltIn !== true) work = this.#workOf(request)
      let result = this.#handle(run, task, work)
      if (!this.#notePlain(run, result)) shared?.close()
      if (isPromise(result)) result = await result
      run.end()
      handlers?.ended('entity', name, clock.now() - began, false)
      began = undefined
      // Nobody reads the result of a timer.
      await this.#finish(run, known, request.due === undefined ? result : undefined, shared)
      return shared?.failure
    } catch (error) {
      run?.end()
      if (began !== undefined) handlers?.ended('entity', name, clock.now() - began, true)
      else showFailure(around, work, error)
      // The error may follow from changes that are not committed yet.
      if (shared !== undefined && !(await shared.wait(request, false))) return shared.failure
      this.#fail(request, run, error, began !== undefined)
      return { error }
    } finally {
      // The call may have ended without a run.
      shared?.close()
      run?.noteWritten()
      if (this.run === run) this.run = undefined
      if (this.#isUnread) this.forget()
    }
  }

  #beginRun(request: Request, known: KnownEntity): EntityRun {
    const run = new EntityRun(this.#shard.parts, known, request)
    this.run = run
    if (request.due !== undefined) run.fired(request.due)
    request.begin(run)
    return run
  }

  /** Notes whether a handler has finished at once, and has called no entity. Timers and operators have no handler's name. */
  #notePlain({ handler, steps }: EntityRun, result: unknown): boolean {
    const { plainHandlers } = this.#shard.parts
    const isPlain = !isPromise(result) && steps === undefined && plainHandlers.get(handler) !== false
    if (handler !== '') plainHandlers.set(handler, isPlain)
    return isPlain
  }

  /** Commits the changes of a handler that has returned, and answers its caller. */
  async #finish(run: EntityRun, known: KnownEntity, result: unknown, shared: SharedCommit | undefined): Promise<void> {
    const { parts } = this.#shard
    const { request } = run
    const reply = copyFor(request, result, parts.codec.for(this.definition))
    const after = known.after(run, (calls) => withRequest(this.#shard.unanswered(calls), request, reply, parts))
    const effects = run.effects()
    // The calls before this one do not wait for a schema that needs more than this turn of the event loop.
    if (shared !== undefined && isPromise(effects)) parts.scheduler.defer(() => shared.close())
    const emitted = run.hasEffects ? tracedEffects(parts.tracer, await effects) : NO_EFFECTS
    const isShared = shared?.add(after ?? known, emitted, reply) === true
    if (shared !== undefined && !(await shared.wait(request, isShared && after !== undefined))) return
    if (!isShared) {
      // After a lost answer, only a load tells the revision of the shared commit.
      if (shared !== undefined && this.#known !== known) return void shared.refused.push(request)
      if (after !== undefined) after.stored = known.stored
      const isDone = after === undefined ? this.isHeld : await this.#commit(after.change(emitted), request, emitted)
      if (!isDone) return request.moved()
    }
    run.steps?.settle(request.since === undefined)
    this.#count(request, 'timers')
    pass(request, reply)
  }

  #fail(request: Request, run: EntityRun | undefined, error: unknown, isOfHandler: boolean): void {
    if (run !== undefined && this.isHeld) this.#count(request, 'failures')
    if (!isOfHandler) this.#refuse(request, error)
    // If the handler itself throws `VERSION_SKEW`, the error is about an entity that it has called.
    else if (this.isHeld) request.reject(error)
    // A handler that fails after the loss of the shard was told to stop, so the next program runs it again.
    else request.moved()
    // A timer or another run may make a failed call again much later. Other callers do so only if the answer is lost.
    if (this.isHeld && request.due === undefined && request.step === undefined) run?.steps?.settle(false)
  }

  #count({ due }: Request, what: 'timers' | 'failures'): void {
    const { activity } = this.#shard.parts
    if (activity !== undefined && due !== undefined && !due.isSkipped) activity.counts[what]++
  }

  /** With a time from before a jump of the calendar, a cron would fire for each time in between. */
  async #checkClock(request: Request): Promise<void> {
    const { engineClock } = this.#shard.parts
    if (request.due !== undefined) {
      const known = this.#known ?? (await this.#loaded(request))
      // The dead letter of an earlier firing does not prove that the next time has come.
      const timer = known?.record.timers.get(request.due.timer)
      engineClock.reached((timer?.number === request.due.number ? timer.at : undefined) ?? 0)
    }
    if (!engineClock.isStale) return
    const compared = this.#throughOutage(request, () => engineClock.compare(this.#shard.definition.map, this.id, {}))
    // Load the entity meanwhile, which saves a round trip. The load of a repair must not outlive its request.
    await Promise.all([compared, request.order === undefined && (this.#known ?? this.#loaded(request))])
  }

  /** Removes the record that a deletion has left, or waits once more if runs may still repeat their steps. */
  async #cleanUp(request: Request, known: KnownEntity): Promise<undefined> {
    const calls = this.#shard.unanswered(known.record.calls.filter(isStep))
    const change = known.with({ ...known.record, calls }).change(NO_EFFECTS, STEP_KEEP_MS)
    if (await this.#store(change, request)) request.resolve(undefined)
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

  /** Stores an entity. Returns false if this program does not run it any more. */
  async #commit(change: Change, caller: Caller, emitted: readonly TransactionEffect[]): Promise<boolean> {
    const committed = this.#store(change, caller)
    if (emitted.length > 0) this.#emitting = committed.catch(() => {})
    try {
      return await committed
    } finally {
      this.#emitting = undefined
    }
  }

  async #store({ entity, effects, bytes }: Change, caller: Caller): Promise<boolean> {
    try {
      const revision = await this.#throughOutage(caller, () => this.#shard.commits.commit(this.id, effects))
      if (revision === undefined) return false
      entity.stored = { revision: isStored(entity.record) ? revision : 0n, bytes, record: entity.record }
      this.#known = entity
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

  #loaded(request: Request): Promise<KnownEntity | undefined> {
    return this.#throughOutage(request, () => (request.order === undefined ? this.#load() : this.#loadRaw()))
  }

  /**
   * Repeats work that has no effect because of an outage, until the caller gives up. Resolves with undefined if this
   * program does not run the entity any more.
   */
  async #throughOutage<Result>(caller: Caller, work: () => Promise<Result>): Promise<Result | undefined> {
    for (let failures = 0; ; failures++) {
      try {
        return await work()
      } catch (error) {
        // The caller must learn of an overload, so that it slows down.
        const mayRepeat = isTroupeError(error) && error.outcome === 'failed' && error.code !== 'OVERLOADED'
        if (!mayRepeat || !isOutage(error)) throw error
        if (!this.#shard.isHeld) return undefined
        if (caller.isOver) throw error
      }
      await pause(this.#shard.parts, retryDelay(this.#shard.parts, failures))
    }
  }

  #load(): Promise<KnownEntity> {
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
  #take(found: Found, isCurrent: boolean): KnownEntity {
    try {
      const { codec } = this.#shard.parts
      const { stored, decoded } = loadEntity(found, this.definition, this.id, codec)
      const known = new KnownEntity(this, codec, stored)
      if (!isCurrent) return known
      this.#loading = undefined
      this.#quarantine = undefined
      this.#known = known
      if (decoded !== undefined) known.show(decoded.state)
      return known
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

  get isHeld(): boolean {
    return this.#shard.isHeld
  }

  /** Loads the entity to repair or delete it, which needs no readable state. */
  async #loadRaw(): Promise<KnownEntity> {
    const { parts, definition } = this.#shard
    this.#quarantine = undefined
    try {
      return await this.#load()
    } catch (error) {
      if (!isUnreadable(error)) throw error
    }
    const stored = await loadUnread(parts, definition, this.id)
    this.#isUnread = true
    return new KnownEntity(this, parts.codec, stored)
  }
}
