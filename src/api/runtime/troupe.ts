import type { Duration } from '../../base/duration.ts'
import type { CallOptions, Fence, OperationOutcome } from '../../contract/contract.ts'
import type { ActorRef, Handlers } from '../actor/process/actor-ref.ts'
import type { HandlersOf, ProcessBody, Spawnable } from '../actor/process/definition.ts'
import type { SpawnOptions } from '../actor/process/spawn.ts'
import type { Barrier, Latch } from '../data/lock/barrier.ts'
import type { CampaignOptions, ObserveOptions, Office } from '../data/lock/election.ts'
import type { Lease, Lock, LockOptions, LockState, ReadWriteLockOptions } from '../data/lock/lock.ts'
import type {
  CrdtMap,
  CrdtMapDefinition,
  EventualMap,
  EventualMapDefinition,
  KeepBothMap,
  KeepBothMapDefinition,
} from '../data/map/eventual-map.ts'
import type { MapDefinition, PaxosMapDefinition, TroupeMap } from '../data/map/map.ts'
import type { PaxosMap } from '../data/map/paxos-map.ts'
import type { RateLimiter, RateLimitOptions } from '../data/rate-limit.ts'
import type { EntityCollection } from '../entity/definition/collection.ts'
import type { EntityDefinition, EntityHandle, EntityHandlers } from '../entity/definition/entity.ts'
import type { TroupeQueue } from '../message/queue/troupe-queue.ts'
import type { QueueDefinition } from '../message/queue.ts'
import type { ScheduleOptions, ScheduleTime } from '../message/schedule/schedule.ts'
import type { PatternSubscribeOptions, TopicBatch, TopicDefinition, TroupeTopic } from '../message/topic.ts'
import type { Transaction } from '../transaction/run.ts'
import type { TenantTransaction } from '../transaction/transaction.ts'
import type { TroupeWorkflow, TroupeWorkflows } from '../workflow/definition/handle.ts'
import type { WorkflowDefinition } from '../workflow/definition/workflow.ts'
import type { TroupeActors } from './actors.ts'
import type { TroupeCluster } from './cluster.ts'
import type { Health, RetireOptions } from './health.ts'
import type { TroupeSchedules } from './schedules.ts'

/** Options of `troupe.trace`. */
export interface TraceOptions {
  /**
   * The headers of the request that has caused the work, with the names in lower case as Node gives them. If it has
   * `traceparent`, the work belongs to that trace.
   */
  readonly headers?: Readonly<Record<string, string | readonly string[] | undefined>>
}

/** Options of `troupe.drain`. */
export interface DrainOptions {
  /**
   * How long running handlers and writes may take to finish. Default `'25s'`, which fits into the 30 s that supervisors
   * usually allow.
   */
  readonly timeout?: Duration
}

/** Options of `troupe.metrics`. */
export interface MetricsOptions {
  /** The header `accept` of the request, which chooses between the text formats of Prometheus. */
  readonly accept?: string | undefined
  /** How long the node of this process may take to add its part. Default `'2s'`. */
  readonly timeout?: Duration
}

/** The answer to a request for metrics. */
export interface MetricsText {
  readonly contentType: string
  readonly body: string
}

/**
 * The access of an application to its cluster.
 *
 * Every call takes `{ signal, timeout }` in its last argument. The default `timeout` is 10,000 ms, unless the call says
 * otherwise. Errors are `TroupeError`s with a `code`.
 */
export interface Troupe {
  /** Returns a handle on a map. See {@link TroupeMap}. */
  map<Value, Input>(definition: MapDefinition<Value, Input>): TroupeMap<Value, Input>
  /** Returns a handle on a map whose keys are Paxos registers. See {@link PaxosMap}. */
  map<Value, Input>(definition: PaxosMapDefinition<Value, Input>): PaxosMap<Value, Input>
  /** Returns a handle on an eventually consistent map. See {@link EventualMap}. */
  map<Value, Input>(definition: EventualMapDefinition<Value, Input>): EventualMap<Value, Input>
  /** Returns a handle on an eventually consistent map that keeps conflicting values. See {@link KeepBothMap}. */
  map<Value, Input>(definition: KeepBothMapDefinition<Value, Input>): KeepBothMap<Value, Input>
  /** Returns a handle on an eventually consistent map whose values are merged. See {@link CrdtMap}. */
  map<Value, Draft>(definition: CrdtMapDefinition<Value, Draft>): CrdtMap<Value, Draft>

  /**
   * Returns a rate limit that holds for all programs together, with a separate count for each key. The programs that
   * share a name must give it the same rule.
   *
   * @example
   * const logins = troupe.rateLimit('logins', { limit: 5, per: '1m' })
   * const { allowed, retryAfter } = await logins.take(address)
   */
  rateLimit(name: string, options: RateLimitOptions): RateLimiter

  /** Returns a handle on a queue. See {@link TroupeQueue}. */
  queue<Value, Input, Result = unknown>(
    definition: QueueDefinition<Value, Input, Result>,
  ): TroupeQueue<Value, Input, Result>

  /** Returns a handle on a topic. See {@link TroupeTopic}. */
  topic<Value, Input>(definition: TopicDefinition<Value, Input>): TroupeTopic<Value, Input>

  /**
   * Returns a handle on one entity. Its calls reach the program that runs the entity, which has listed the definition
   * in the option `entities` of `open`. The reply comes after the entity's changes are committed.
   *
   * @example
   * await troupe.entity(cart, 'cart-42').add('sku-1')
   */
  entity<Handlers extends EntityHandlers<never>, Queries extends EntityHandlers<never>>(
    definition: EntityDefinition<Handlers, Queries>,
    id: string,
  ): EntityHandle<Handlers, Queries>

  /** Lists, inspects, repairs and deletes entities of a definition. See {@link EntityCollection}. */
  entities(definition: EntityDefinition): EntityCollection

  /**
   * Returns a handle on a workflow, which starts runs and finds them. See {@link TroupeWorkflow}.
   *
   * @example
   * const started = await troupe.workflow(order).start(input, { id: 'order-7' })
   */
  workflow<Input, Result, Signals>(
    definition: WorkflowDefinition<Input, Result, Signals>,
  ): TroupeWorkflow<Input, Result, Signals>
  /** Finds a workflow by its name, for tools. Starts and signals then need a running program that checks them. */
  workflow(name: string): TroupeWorkflow

  /** Lists, watches and counts the runs of all workflows. See {@link TroupeWorkflows}. */
  readonly workflows: TroupeWorkflows

  /**
   * Reads and changes any keys of any strong maps, and sends messages, as one strictly serializable transaction: all
   * happens or nothing. The function runs again if somebody changes a key that it has read, so it should have no other
   * effects. If it throws, nothing changes. `timeout` covers all runs.
   *
   * @throws TroupeError `INVALID_ARGUMENT` for more than 1,023 keys, messages and records together
   * @throws TroupeError `TIMEOUT` if the function does not end, or others keep changing its keys
   * @example
   * await troupe.transaction(async (t) => {
   *   const credit = (await t.get(credits, 'ann')) ?? 0
   *   if (credit < 10) throw new Error('Ann has too little credit')
   *   t.set(credits, 'ann', credit - 10)
   *   t.set(credits, 'bob', ((await t.get(credits, 'bob')) ?? 0) + 10)
   *   t.emit(parcels, { to: 'ann' })
   * })
   */
  transaction<Result>(
    use: (transaction: Transaction) => Result | Promise<Result>,
    options?: CallOptions<Duration> & { readonly fence?: Fence },
  ): Promise<Result>
  /**
   * The same, with a hint: the transaction commits in the shard of this key of a `placement`. A program's transactions
   * with the same hint run one after the other.
   */
  transaction<Result>(
    placement: string,
    key: string,
    use: (transaction: Transaction) => Result | Promise<Result>,
    options?: CallOptions<Duration> & { readonly fence?: Fence },
  ): Promise<Result>

  /**
   * Like `transaction`, with a hint: it commits in the shard of this tenant of the maps with `sharding: 'directory'`. A
   * program's transactions for one tenant run one after the other.
   *
   * @example
   * await troupe.tenantTransaction('acme', async ({ get, set, delete: remove }) => {
   *   set(invoices, 'acme/2026-07', (await get(carts, 'acme/cart-1')) ?? 0)
   *   remove(carts, 'acme/cart-1')
   * })
   */
  tenantTransaction<Result>(
    tenant: string,
    use: (transaction: TenantTransaction) => Result | Promise<Result>,
    options?: CallOptions<Duration>,
  ): Promise<Result>

  /**
   * Reads all topics whose names match a pattern. `*` stands for one part between dots, `>` at the end for one or more
   * parts. Topics that are created later are read from their first record.
   *
   * The subscription has no group: it remembers nothing, and it does not validate values.
   *
   * @example
   * for await (const { topic, records } of troupe.subscribe('orders.*')) console.log(topic, records.length)
   */
  subscribe(pattern: string, options?: PatternSubscribeOptions): AsyncIterable<TopicBatch<unknown>>

  /**
   * Sets a schedule: the queue gets a message at each due time, once in the whole cluster. The message's header
   * `troupe-firing` names the firing.
   *
   * Setting the same schedule again changes nothing, so every process can do it when it starts. Another schedule with
   * the same id replaces the old one.
   *
   * @example
   * await troupe.schedule(reports, 'nightly', { cron: '0 3 * * *', timeZone: 'Europe/Berlin' }, { value: { kind: 'full' } })
   */
  schedule<Value, Input>(
    queue: QueueDefinition<Value, Input>,
    id: string,
    time: ScheduleTime,
    options: ScheduleOptions<Input>,
  ): Promise<void>
  /** The calls for schedules that are set: they list, pause and remove them. */
  readonly schedules: TroupeSchedules

  /**
   * Acquires a lock, waiting in line if needed, and holds it until `release`. With `shared: true` the lock is shared
   * with other readers. Locks are not re-entrant: a process that asks again for a lock that it holds blocks itself.
   *
   * Fails with `LOCKED` if `wait` is false and the lock is taken, and with `TIMEOUT` after 15,000 ms or the given
   * `timeout`.
   *
   * @example
   * await using lock = await troupe.lock('nightly')
   * await troupe.map(reports).set('today', report, { fence: lock })
   */
  lock(name: string, options?: ReadWriteLockOptions): Promise<Lock>
  /**
   * Runs `use` while holding the lock, then releases it. An error of the release is ignored.
   *
   * @example
   * await troupe.withLock('billing', async (lock) => troupe.map(bills).set('july', bill, { fence: lock }))
   */
  withLock<Result>(
    name: string,
    use: (lock: Lock) => Result | Promise<Result>,
    options?: ReadWriteLockOptions,
  ): Promise<Result>
  /**
   * Acquires one of `permits` permits, waiting in line if needed. All processes must pass the same number; another
   * number fails with `CONFLICT` while permits are held. Fails like `lock`.
   *
   * @example
   * await using permit = await troupe.semaphore('api', 4)
   */
  semaphore(name: string, permits: number, options?: LockOptions): Promise<Lock>
  /**
   * Waits until this process is elected to an office. Without a `timeout` the call waits without limit. Only one
   * process holds the office at a time, and each has a higher token than all before.
   *
   * @example
   * await using office = await troupe.campaign('scheduler', { candidate: 'node-1', signal })
   */
  campaign(name: string, options?: CampaignOptions): Promise<Office>
  /**
   * Yields the holders of a lock or office, now and after each change. States in between may be skipped.
   *
   * @example
   * for await (const { holders } of troupe.observe('scheduler')) console.log(holders[0]?.value)
   */
  observe(name: string, options?: ObserveOptions): AsyncIterable<LockState>
  /**
   * Runs `task` in one process of the cluster at a time. When the office is lost, the task starts again in the process
   * that is elected next, and the result of the lost task is ignored.
   *
   * `singleton` resolves when the task returns while it holds the office, or without ever reading `office.signal`. When
   * `signal` aborts, `singleton` rejects with its reason and `office.signal` aborts; the office is held until the task
   * has ended.
   *
   * @example
   * await troupe.singleton('planner', async (office) => plan(office.signal), { signal: troupe.signal })
   */
  singleton<Result>(
    name: string,
    task: (office: Office) => Result | Promise<Result>,
    options?: CampaignOptions,
  ): Promise<Result>
  /**
   * Asks whether the lock with this token is still held. Use this where you cannot keep the highest token that you have
   * seen. The lock may be lost right after the answer.
   */
  verify(fence: Fence | string, options?: CallOptions<Duration>): Promise<boolean>
  /**
   * Creates a lease to which keys can be attached. The keys are deleted when the lease ends: by `end`, or when its
   * process has been out of touch for `ttl` (default `'10s'`, at least `'1s'`).
   *
   * @example
   * const lease = await troupe.lease({ ttl: '5s' })
   * await lease.set(online, 'node-1', { address })
   */
  lease(options?: CallOptions<Duration> & { readonly ttl?: Duration }): Promise<Lease>
  /**
   * Returns a latch, which opens after `count` steps and stays open.
   *
   * @example
   * await troupe.latch('migrated', 3).countDown()
   */
  latch(name: string, count: number): Latch
  /**
   * Returns a barrier, which lets `count` parties continue together, round after round.
   *
   * @example
   * await troupe.barrier('round', 3).arrive({ timeout: '1m' })
   */
  barrier(name: string, count: number): Barrier
  /**
   * Runs `task` once in the life of the cluster, and resolves with its result in every process that calls this. Without
   * a `timeout` the call waits without limit. `timeout` and `signal` end the wait, not the task.
   *
   * If the task of `once` throws, the next caller runs the task again. If a process is suspended or cut off for 10 s
   * during the task, another process runs it too, and the first result counts for all. A blocked event loop counts as
   * that only with `engine: 'inline'` and on etcd.
   *
   * The result of the task must be a value that a map can store: what structured clone can copy, up to 1 MiB. Otherwise
   * the process that ran the task gets the result and the others get `UNSERIALIZABLE`; the task is not run again.
   *
   * @example
   * await troupe.once('migration-7', () => migrate())
   */
  once<Result>(name: string, task: () => Result | Promise<Result>, options?: CallOptions<Duration>): Promise<Result>

  /**
   * Starts an actor in this program, and resolves with a reference to it when its start has succeeded. Otherwise the
   * call rejects with the error of the start, with `ACTOR_ENDED`, or with `CONFLICT` if the name is taken.
   *
   * Takes a definition, or an async function, which reads its own mailbox.
   *
   * @example
   * const one = await troupe.spawn(counter)
   * const echo = await troupe.spawn(async (self: ProcessSelf) => {
   *   for await (const message of self.mailbox) console.log(message)
   * })
   */
  spawn<Known extends Handlers, Input>(
    definition: Spawnable<Known, Input> | ProcessBody,
    options?: SpawnOptions<Input>,
  ): Promise<ActorRef<Known>>
  /**
   * Finds an actor of this program by its name. The type of its definition gives the types of its calls.
   *
   * @example
   * await troupe.whereis<typeof counter>('visits')?.call.add(1)
   */
  whereis<Definition extends Spawnable>(name: string): ActorRef<HandlersOf<Definition>> | undefined

  /** The calls for actors in the whole cluster: names, groups, and starts in other programs. */
  readonly actors: TroupeActors

  /**
   * Says whether this program is ready and whether writes succeed, for the health checks of your own server. This call
   * never rejects. Default `timeout`: 2,000 ms.
   *
   * @example
   * const { isReady } = await troupe.health()
   * response.writeHead(isReady ? 200 : 503).end()
   */
  health(options?: CallOptions<Duration>): Promise<Health>

  /** The calls for operators: they describe the cluster, list its data, and change its members and shards. */
  readonly cluster: TroupeCluster

  /**
   * Runs work of the application as a span, so that its calls, the messages that it sends and their handlers appear as
   * one trace in the console. An application with an OpenTelemetry SDK need not call this method.
   *
   * @example
   * await troupe.trace('POST /orders', () => answer(request), { headers: request.headers })
   */
  trace<Result>(name: string, work: () => Result | Promise<Result>, options?: TraceOptions): Promise<Result>

  /**
   * Returns the metrics of this process as text for Prometheus, for a route of the application. Each node reports its
   * own part of the cluster, so Prometheus has to ask every process.
   *
   * @example
   * const { contentType, body } = await troupe.metrics({ accept: request.headers.accept })
   * response.setHeader('content-type', contentType).end(body)
   */
  metrics(options?: MetricsOptions): Promise<MetricsText>

  /**
   * Tells the outcome of a write that ended with `OUTCOME_UNKNOWN`. After `'not-committed'` the write has not happened
   * and will not happen later.
   *
   * @example
   * if (isTroupeError(error, 'OUTCOME_UNKNOWN')) await troupe.outcome(error.details.operationId)
   */
  outcome(operationId: string, options?: CallOptions<Duration>): Promise<OperationOutcome>

  /**
   * An abort signal that aborts when the Troupe begins to drain or close (the reason is a `CLOSED` error), or when its
   * engine fails (the reason is that error).
   */
  readonly signal: AbortSignal

  /**
   * Resolves when no job, timer, schedule or run that this program handles is due or under way, also in other programs.
   * That includes the work that handlers cause meanwhile, but no sleep, delay or retry that ends later. The Troupe stays
   * open, so tests can check the results.
   *
   * @throws TroupeError `TIMEOUT`, which names the work that is left
   * @throws TroupeError `UNSUPPORTED` if the driver cannot count the messages of a queue
   * @example
   * await troupe.queue(emails).send({ to: 'ann' })
   * await troupe.idle()
   */
  idle(options?: CallOptions<Duration>): Promise<void>

  /**
   * Lets health checks fail, while everything else still works, so that load balancers send no more requests.
   * `handleSignals` calls this first, with a `timeout`, which also stops the workers. Resolves after `notice`, or at once if nobody has asked for the
   * health within the last minute. Default `notice`: 5,000.
   */
  retire(options?: RetireOptions): Promise<void>

  /**
   * Shuts down in an orderly way. Workers take no new messages, and `signal` aborts, which ends loops and watches that
   * use it. Handlers, batches of consumer groups and writes under way may finish within the `timeout`. Other programs get
   * each entity and partition as soon as it is idle. The node then hands its leaderships to other
   * nodes, and the Troupe closes. After the `timeout` the Troupe abandons unfinished work, without an error.
   */
  drain(options?: DrainOptions): Promise<void>

  /**
   * Closes the Troupe at once. Calls under way reject with `CLOSED`, or with `OUTCOME_UNKNOWN` if a write may have
   * happened. Locks, offices, leases and memberships of groups are given back, which takes at most a second, so that
   * other processes need not wait until they expire. A program that has just written a map with a `limit` first enforces
   * that limit, for at most another second.
   */
  close(): Promise<void>

  /** The same as `close`. */
  [Symbol.asyncDispose](): Promise<void>
}
