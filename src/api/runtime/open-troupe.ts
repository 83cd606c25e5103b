import { badArgument, checkFunction, refuseUnknownOptions } from '../../base/argument.ts'
import { BytePool } from '../../base/binary/byte-pool.ts'
import { checkedDuration, type Duration } from '../../base/duration.ts'
import { lazy } from '../../base/lazy.ts'
import { randomId } from '../../base/random.ts'
import { DEFAULT_DRAIN_MS, detached } from '../../base/time.ts'
import { Once } from '../../call/once.ts'
import { publicCall, publicCalls } from '../../call/public-call.ts'
import type { CallOptions, Connection, Fence, OperationOutcome } from '../../contract/contract.ts'
import { knownOutcome } from '../../contract/convention/known-outcome.ts'
import { outside, refuseWithin } from '../../contract/middleware/within.ts'
import { HandlerMeters } from '../../telemetry/metric/handler-meters.ts'
import { traceWork } from '../../telemetry/trace/traced-work.ts'
import type { ActorRef, Handlers } from '../actor/process/actor-ref.ts'
import type { HandlersOf, ProcessBody, Spawnable } from '../actor/process/definition.ts'
import { referenceTo } from '../actor/process/reference.ts'
import { blueprintOf, type SpawnOptions, spawn } from '../actor/process/spawn.ts'
import { Caches } from '../data/cache/caches.ts'
import { followedDriver } from '../data/cache/followed-driver.ts'
import { badFence, CALL_OPTIONS, checkedCall, checkFence, type FencedCall, NO_OPTIONS } from '../data/call.ts'
import { EngineClock } from '../data/engine-clock.ts'
import { type HandlerName, HotReload } from '../data/hot-reload.ts'
import { type Barrier, barrier, type Latch, latch, once } from '../data/lock/barrier.ts'
import {
  type CampaignOptions,
  campaign,
  type ObserveOptions,
  type Office,
  observe,
  runReplaceableSingleton,
} from '../data/lock/election.ts'
import {
  acquireLock,
  acquireSemaphore,
  type Lease,
  type Lock,
  type LockOptions,
  type LockState,
  openLease,
  type ReadWriteLockOptions,
  readSequencer,
  useHeld,
} from '../data/lock/lock.ts'
import type { CachedParts } from '../data/map/cached-handle.ts'
import { type DefinitionPorts, Definitions } from '../data/map/definitions.ts'
import { type AnyMapDefinition, openMap } from '../data/map/open-map.ts'
import { Computations } from '../data/map/remember.ts'
import { Trimmer } from '../data/map/trimmer.ts'
import { UpdateQueues } from '../data/map/update-queue.ts'
import { WriteQueues } from '../data/map/write-queue.ts'
import { checkDefinition } from '../data/name.ts'
import { type RateLimiter, type RateLimitOptions, rateLimit } from '../data/rate-limit.ts'
import { endingQuietly } from '../data/stream.ts'
import { codecOf } from '../data/values.ts'
import { EntitiesByName } from '../entity/call/by-name.ts'
import { Entities, type EntityParts } from '../entity/call/entities.ts'
import type { EntityCollection } from '../entity/definition/collection.ts'
import type { EntityDefinition, EntityHandle, EntityHandlers } from '../entity/definition/entity.ts'
import { NO_CONTEXTS } from '../entity/run/context.ts'
import { Activity } from '../message/activity.ts'
import { Histories } from '../message/queue/histories.ts'
import { QueueHandle } from '../message/queue/queue-handle.ts'
import type { TroupeQueue } from '../message/queue/troupe-queue.ts'
import type { QueueDefinition } from '../message/queue.ts'
import { type ScheduleOptions, type ScheduleTime, setSchedule } from '../message/schedule/schedule.ts'
import { Solitude } from '../message/solitude.ts'
import { subscribePattern, TopicHandle } from '../message/topic/topic-handle.ts'
import type { PatternSubscribeOptions, TopicBatch, TopicDefinition, TroupeTopic } from '../message/topic.ts'
import { WorkerProblems } from '../message/worker-problems.ts'
import type { TransactionParts } from '../transaction/run.ts'
import {
  isPlaced,
  type PlacedTransaction,
  type TenantTransaction,
  transact,
  transactAt,
  transactForTenant,
  type Use,
} from '../transaction/transaction.ts'
import { signalEffect } from '../workflow/call/committed-signal.ts'
import { Workflows, workflowCalls } from '../workflow/call/workflows.ts'
import type { WorkflowDefinition } from '../workflow/definition/workflow.ts'
import { type ActorParts, createActorParts } from './actor-parts.ts'
import { actorCalls } from './actors.ts'
import { clusterCalls } from './cluster.ts'
import { driverLayers } from './driver-layers.ts'
import { DueWork } from './due-work.ts'
import { Ending } from './ending.ts'
import { type Health, HealthChecks, type RetireOptions } from './health.ts'
import { Metrics } from './metrics.ts'
import type { TroupeParts } from './parts.ts'
import { scheduleCalls } from './schedules.ts'
import type { DrainOptions, MetricsOptions, MetricsText, TraceOptions, Troupe } from './troupe.ts'

export function createTroupe(parts: TroupeParts): Troupe {
  return new OpenTroupe(parts)
}

/** Returns the parts of an open Troupe, such as its driver, for tools that read what no handle shows. */
export function storageOf(troupe: Pick<Troupe, 'cluster'>): CachedParts & EntityParts {
  return OpenTroupe.partsOf(troupe)
}

/** Returns the part of an open Troupe that does the work of `workDue`. */
export function dueWorkOf(troupe: Troupe): DueWork {
  return OpenTroupe.dueWorkOf(troupe)
}

const METRICS_OPTIONS: ReadonlySet<string> = new Set(['accept', 'timeout'])
const TRACE_OPTIONS: ReadonlySet<string> = new Set(['headers'])
const DRAIN_OPTIONS: ReadonlySet<string> = new Set(['timeout'])

class OpenTroupe implements Troupe {
  static {
    publicCalls(OpenTroupe.prototype, {
      log: (self) => self.#parts.log,
      except: ['map', 'queue', 'topic', 'entity', 'whereis', 'campaign', 'singleton'],
      application: ['transaction', 'tenantTransaction', 'withLock', 'once', 'trace'],
      handler: ['spawn'],
      writes: { names: ['transaction', 'tenantTransaction', 'schedule'], of: (self) => self.#parts.unfinished },
    })
  }

  static partsOf(troupe: object): CachedParts & EntityParts {
    return (troupe as OpenTroupe).#parts
  }

  static dueWorkOf(troupe: object): DueWork {
    const self = troupe as OpenTroupe
    return new DueWork({
      parts: { ...self.#parts, driver: self.#parts.untraced ?? self.#parts.driver },
      activity: self.#activity,
      catchUp: (options) => self.#connection.catchUp?.(options),
      dueRuns: (options) => self.#workflows?.due(options),
      drain: (timeout) => self.#ending.drain(timeout),
    })
  }

  readonly cluster: Troupe['cluster']
  readonly actors: Troupe['actors']
  readonly schedules: Troupe['schedules']
  readonly workflows: Troupe['workflows']
  readonly #parts: TransactionParts & CachedParts & EntityParts
  readonly #ending: Ending
  readonly #connection: Connection
  readonly #activity: Activity
  readonly #createActors: () => ActorParts
  #actors: ActorParts | undefined
  #isShared = false
  readonly #health: HealthChecks
  readonly #metrics: Metrics
  readonly #retired = new AbortController()
  /** The entities of this program, created when they are needed. */
  #entities: Entities | undefined
  #entitiesByName: EntitiesByName | undefined
  #workflows: Workflows | undefined

  constructor(parts: TroupeParts) {
    const { driver: traced, untraced, tracer, ...calls } = driverLayers(parts)
    const counting = parts.metrics?.counting
    this.#ending = new Ending({ ...parts, ...calls, closing: () => tracer?.flush() }, () => ({
      driver: untraced,
      actors: this.#actors,
      trimmer: this.#parts.trimmer,
    }))
    const { clock, scheduler, random } = parts
    const basics = { clock, scheduler, random, codec: codecOf(parts.log), closed: this.#ending.closed }
    const caches = new Caches({ ...basics, driver: untraced, meters: counting?.meters, namespace: parts.namespace })
    const driver = followedDriver(traced, caches)
    const ports = { ...basics, driver, caches }
    this.#connection = parts.driver
    this.#activity = new Activity(parts.isBrief === true ? ` #${randomId(random).toString(36)}` : '')
    this.#parts = {
      activity: this.#activity,
      handlers: counting && new HandlerMeters(counting.meters),
      tracer,
      ...calls,
      untraced,
      program: parts.program,
      ...ports,
      pool: parts.driver.borrowsValues === true ? new BytePool() : undefined,
      trimmer: new Trimmer({ ...ports, driver: untraced, log: parts.log }),
      computations: lazy(() => new Computations(ports)),
      definitions: this.#definitionsOf(parts, { ...ports, ...calls, driver: untraced, traced, lists: new Once() }),
      engineClock: new EngineClock(clock, untraced),
      updates: new UpdateQueues(),
      writes: new WriteQueues(),
      sends: new WriteQueues(),
      ending: this.signal,
      retired: this.#retired.signal,
      workers: this.#ending.workers,
      requesting: this.#ending.requesting,
      mismatches: new Map(),
      solitude: new Solitude(basics),
      around: parts.around,
      problems: new WorkerProblems(parts.clock),
      engineOfQueue: parts.driver.engineOfQueue,
      migrationOfTopics: (parts.driver.engineOfTopics ?? parts.driver).migration,
      namespace: parts.namespace,
      histories: lazy(() => new Histories(() => this.#parts, untraced)),
      signalEffect: (...signal) => signalEffect(this.#parts, ...signal),
      log: parts.log,
      handling: parts.handling,
      contexts: parts.contexts ?? NO_CONTEXTS,
      hotReload: parts.troupes && new HotReload(parts.troupes, parts.namespace ?? '', (name) => this.#stopOf(name)),
    }
    this.#health = this.#healthOf(parts)
    this.#createActors = () => createActorParts(parts, this.#parts)
    this.cluster = publicCalls(clusterCalls(this.#parts, () => this.#actorsOf().survey))
    this.actors = publicCalls(actorCalls(this.#parts, () => this.#actorsOf()))
    this.schedules = publicCalls(scheduleCalls(this.#parts))
    const source = parts.metrics && { program: () => parts.program?.name, ...parts.metrics }
    this.#metrics = new Metrics({ ...parts, source, measures: driver.measures })
    this.workflows = publicCalls(workflowCalls(this.#parts, () => this.#workflowsOf()))
    this.#begin(parts)
  }

  #healthOf(parts: TroupeParts): HealthChecks {
    const { driver } = this.#parts
    return new HealthChecks({
      ...this.#parts,
      status: (options) => driver.status(options),
      ping: async (options) => driver.ping?.(options),
      pingNeeded: parts.driver.pingNeeded,
      hasStatusOfBroker: parts.driver.hasStatusOfBroker,
      hasNode: parts.announceStop !== undefined,
      migration: driver.migration,
      retire: (timeout) => {
        // A platform starts the next replica during the notice. That one must not count on this node.
        parts.announceStop?.(timeout ?? Number.POSITIVE_INFINITY)
        if (timeout !== undefined) this.#ending.refuseJobs()
        return parts.retire?.() ?? false
      },
    })
  }

  #begin({ entities = [], workflows = [], failed }: TroupeParts): void {
    if (entities.length > 0) this.#entities = new Entities(this.#parts, entities)
    if (workflows.length > 0) this.#workflows = new Workflows(this.#parts, workflows)
    this.signal.addEventListener('abort', () => this.#parts.hotReload?.leave())
    if (failed?.aborted === true) this.#ending.end(failed.reason)
    else failed?.addEventListener('abort', () => this.#ending.fail(failed.reason), { once: true })
  }

  get signal(): AbortSignal {
    return this.#ending.signal
  }

  map(definition: AnyMapDefinition): never {
    checkDefinition('definition', definition, 'map')
    const gate = this.#parts.definitions?.use(definition)
    // The declaration of `Troupe` says which handle belongs to which definition.
    return openMap(definition, gate === undefined ? this.#parts : { ...this.#parts, driver: gate.driver() }) as never
  }

  rateLimit(name: string, options: RateLimitOptions): RateLimiter {
    return rateLimit(this.#parts.driver, name, options)
  }

  queue<Value, Input, Result>(definition: QueueDefinition<Value, Input, Result>): TroupeQueue<Value, Input, Result> {
    checkDefinition('definition', definition, 'queue')
    return new QueueHandle(definition, this.#parts)
  }

  topic<Value, Input>(definition: TopicDefinition<Value, Input>): TroupeTopic<Value, Input> {
    checkDefinition('definition', definition, 'topic')
    return new TopicHandle(definition, this.#parts)
  }

  entity<Handlers extends EntityHandlers<never>, Queries extends EntityHandlers<never>>(
    definition: EntityDefinition<Handlers, Queries>,
    id: string,
  ): EntityHandle<Handlers, Queries> {
    checkDefinition('definition', definition, 'entity')
    return this.#entitiesOf().handle(definition, id) as unknown as EntityHandle<Handlers, Queries>
  }

  entities(definition: EntityDefinition): EntityCollection {
    checkDefinition('definition', definition, 'entity')
    return this.#entitiesOf().collection(definition)
  }

  /** Only for the package's own tools. */
  entitiesByName(): EntitiesByName {
    this.#entitiesByName ??= new EntitiesByName(this.#parts)
    return this.#entitiesByName
  }

  workflow(workflow: WorkflowDefinition | string): never {
    // The declaration of `Troupe` has the types of the input, the result and the signals.
    return this.#workflowsOf().handle(workflow) as never
  }

  transaction<Result>(use: Use<Result>, options?: FencedCall<Duration>): Promise<Result>
  transaction<Result>(placement: string, key: string, use: Use<Result>, options?: FencedCall<Duration>): Promise<Result>
  transaction<Result>(
    ...args: [use: Use<Result>, options?: FencedCall<Duration> | undefined] | PlacedTransaction<Result>
  ): Promise<Result> {
    if (!isPlaced(args)) return transact(this.#parts, args[0], args[1] ?? NO_OPTIONS)
    const [map, key, use, options = NO_OPTIONS] = args
    return transactAt(this.#parts, { map, key }, use, options)
  }

  tenantTransaction<Result>(
    tenant: string,
    use: (transaction: TenantTransaction) => Result | Promise<Result>,
    options: CallOptions<Duration> = NO_OPTIONS,
  ): Promise<Result> {
    return transactForTenant(this.#parts, tenant, use, options)
  }

  subscribe(pattern: string, options: PatternSubscribeOptions = NO_OPTIONS): AsyncIterable<TopicBatch<unknown>> {
    return subscribePattern(this.#parts, pattern, options)
  }

  async schedule<Value, Input>(
    queue: QueueDefinition<Value, Input>,
    id: string,
    time: ScheduleTime,
    options: ScheduleOptions<Input>,
  ): Promise<void> {
    checkDefinition('queue', queue, 'queue')
    this.#parts.histories().use(queue)
    return setSchedule(this.#parts, queue, { id, time }, options)
  }

  lock(name: string, options: ReadWriteLockOptions = NO_OPTIONS): Promise<Lock> {
    return acquireLock(this.#parts, name, options)
  }

  async withLock<Result>(
    name: string,
    use: (lock: Lock) => Result | Promise<Result>,
    options: ReadWriteLockOptions = NO_OPTIONS,
  ): Promise<Result> {
    checkFunction('use', use)
    return useHeld(acquireLock(this.#parts, name, options), use)
  }

  semaphore(name: string, permits: number, options: LockOptions = NO_OPTIONS): Promise<Lock> {
    return acquireSemaphore(this.#parts, name, permits, options)
  }

  campaign(name: string, options: CampaignOptions = NO_OPTIONS): Promise<Office> {
    return endingQuietly(publicCall(campaign)(this.#parts, name, options), this.signal)
  }

  observe(name: string, options: ObserveOptions = NO_OPTIONS): AsyncIterable<LockState> {
    return observe(this.#parts, name, options)
  }

  singleton<Result>(
    name: string,
    task: (office: Office) => Result | Promise<Result>,
    options: CampaignOptions = NO_OPTIONS,
  ): Promise<Result> {
    return endingQuietly(
      publicCall(runReplaceableSingleton, 'application')(this.#parts, name, task, options),
      this.signal,
    )
  }

  async verify(given: Fence | string, options: CallOptions<Duration> = NO_OPTIONS): Promise<boolean> {
    const call = checkedCall('troupe.verify', options, CALL_OPTIONS)
    const fence = typeof given === 'string' ? readSequencer(given) : given
    if (fence === undefined) throw badFence(fence)
    checkFence(fence)
    return this.#parts.driver.locks.verify(fence.name, fence.token, call)
  }

  lease(options: CallOptions<Duration> & { readonly ttl?: Duration } = NO_OPTIONS): Promise<Lease> {
    return openLease(this.#parts, options)
  }

  latch(name: string, count: number): Latch {
    return publicCalls(latch(this.#parts, name, count))
  }

  barrier(name: string, count: number): Barrier {
    return publicCalls(barrier(this.#parts, name, count))
  }

  once<Result>(
    name: string,
    task: () => Result | Promise<Result>,
    options: CallOptions<Duration> = NO_OPTIONS,
  ): Promise<Result> {
    return once(this.#parts, name, task, options)
  }

  async spawn<Known extends Handlers, Input>(
    definition: Spawnable<Known, Input> | ProcessBody,
    options: SpawnOptions<Input> = NO_OPTIONS,
  ): Promise<ActorRef<Known>> {
    this.signal.throwIfAborted()
    refuseWithin(this.#parts.driver, '`troupe.spawn`')
    this.#parts.handling?.()
    if (!this.#isShared) this.#share()
    const { program } = this.#actorsOf()
    const blueprint = blueprintOf(program, definition as Spawnable | ProcessBody)
    const replaced = typeof options?.name === 'string' && this.#parts.hotReload?.replace(`actor ${options.name}`)
    if (replaced) await replaced
    return (await spawn(program, blueprint, options, undefined)) as ActorRef<Known>
  }

  whereis<Definition extends Spawnable>(name: string): ActorRef<HandlersOf<Definition>> | undefined {
    const process = this.#actors?.program.find(name)
    return process === undefined ? undefined : (referenceTo(process) as ActorRef<HandlersOf<Definition>>)
  }

  async health(given: CallOptions<Duration> = NO_OPTIONS): Promise<Health> {
    const options = checkedCall('troupe.health', given, CALL_OPTIONS)
    return this.#health.ask(options)
  }

  async metrics(options: MetricsOptions = NO_OPTIONS): Promise<MetricsText> {
    refuseUnknownOptions('troupe.metrics', options, METRICS_OPTIONS)
    const { accept, timeout } = options
    return this.#metrics.text(accept, typeof timeout === 'string' ? checkedDuration('timeout', timeout) : timeout)
  }

  trace<Result>(
    name: string,
    work: () => Result | Promise<Result>,
    options: TraceOptions = NO_OPTIONS,
  ): Promise<Result> {
    checkFunction('work', work)
    refuseUnknownOptions('troupe.trace', options, TRACE_OPTIONS)
    return traceWork(this.#parts.tracer, name, work, options.headers)
  }

  async outcome(operationId: string, given: CallOptions<Duration> = NO_OPTIONS): Promise<OperationOutcome> {
    const options = checkedCall('troupe.outcome', given, CALL_OPTIONS)
    if (typeof operationId !== 'string')
      throw badArgument('operationId', 'the string in `error.details.operationId`', operationId)
    return knownOutcome(operationId) ?? this.#parts.driver.outcome(operationId, options)
  }

  async idle(given: CallOptions<Duration> = NO_OPTIONS): Promise<void> {
    const options = checkedCall('troupe.idle', given, CALL_OPTIONS)
    return outside(this.#parts, () => OpenTroupe.dueWorkOf(this).idle(options))
  }

  async retire(options: RetireOptions = NO_OPTIONS): Promise<void> {
    await outside(this.#parts, () => this.#health.retire(options))
    this.#retired.abort()
  }

  async drain(options: DrainOptions = NO_OPTIONS): Promise<void> {
    refuseUnknownOptions('troupe.drain', options, DRAIN_OPTIONS)
    const { timeout = DEFAULT_DRAIN_MS } = options
    const timeoutMs = checkedDuration('timeout', timeout, 0, Number.POSITIVE_INFINITY)
    await outside(this.#parts, () => this.#ending.drain(timeoutMs))
  }

  close(): Promise<void> {
    return outside(this.#parts, () => this.#ending.close())
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** Returns the function that stops the actor with this name, if this program runs it. */
  #stopOf(handler: HandlerName): (() => unknown) | undefined {
    const name = handler.slice(handler.indexOf(' ') + 1)
    const isNamed = handler.startsWith('actor ')
    const actor = isNamed
      ? this.whereis(name)
      : handler.startsWith('registered ')
        ? this.#actors?.names.held(name)
        : undefined
    return actor && (() => actor.stop('shutdown', { timeout: DEFAULT_DRAIN_MS }))
  }

  /** Only tools and simulations have no log. They compare no definitions. */
  #definitionsOf(
    { log, driver }: TroupeParts,
    ports: Omit<DefinitionPorts, 'log' | 'opener' | 'hasOneEngine'>,
  ): Definitions | undefined {
    const map = (definition: AnyMapDefinition): object => openMap(definition, { ...this.#parts, driver: ports.driver })
    return log && new Definitions({ ...ports, log, opener: { map }, hasOneEngine: driver.engineOfQueue === undefined })
  }

  #actorsOf(): ActorParts {
    // The loop of the actors must not keep the async context of the first caller.
    this.#actors ??= detached(this.#parts.scheduler, this.#createActors)
    return this.#actors
  }

  #entitiesOf(): Entities {
    this.#entities ??= new Entities(this.#parts, [])
    return this.#entities
  }

  #workflowsOf(): Workflows {
    this.#workflows ??= new Workflows(this.#parts, [])
    return this.#workflows
  }

  /** Shows the actors of this program to other programs, from the first actor on, if the engine connects programs. */
  #share(): void {
    this.#isShared = true
    try {
      this.#actorsOf()
        .programs.join()
        .catch(() => undefined)
    } catch {
      // Ignore the error: the engine connects no programs, so no other program sees these actors.
    }
  }
}
