import type { Millis, WallMillis } from '../../base/time.ts'
import type {
  CallOptions,
  ClusterStatus,
  Fence,
  NamedQueue,
  NamedQueueStats,
  NamedTopic,
  OperationOutcome,
} from '../../contract/contract.ts'
import type { MovePlan } from '../../contract/model/moves.ts'
import type { LogLevel } from '../../telemetry/log/event.ts'
import type { ProgramActors } from '../actor/inspect/census.ts'
import type { ActorRef, Handlers } from '../actor/process/actor-ref.ts'
import type { HandlersOf, ProcessBody, Spawnable } from '../actor/process/definition.ts'
import type { SpawnOptions } from '../actor/process/spawn.ts'
import type { ActorGroup } from '../actor/remote/group.ts'
import type { ProgramInfo } from '../actor/remote/programs.ts'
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
import type { EntityCollection } from '../entity/definition/collection.ts'
import type { EntityDefinition, EntityHandle, EntityHandlers } from '../entity/definition/entity.ts'
import type { TroupeQueue } from '../message/queue/troupe-queue.ts'
import type { QueueDefinition } from '../message/queue.ts'
import type { ScheduleOptions, ScheduleState, ScheduleTime } from '../message/schedule/schedule.ts'
import type { PatternSubscribeOptions, TopicBatch, TopicDefinition, TroupeTopic } from '../message/topic.ts'
import type { TenantTransaction, Transaction } from '../message/transaction.ts'
import type { Health, RetireOptions } from './health.ts'
import type { NamedMap } from './list-maps.ts'
import type { ActivateOptions, Leadership, OrderedMap, RemoveNodeOptions } from './members.ts'
import type { ChangeMovesOptions, MovesOptions } from './moves.ts'
import type { Events, EventsOptions, NodeReport, NodesOptions } from './nodes.ts'
import type { PlaceOptions, TenantPlacement } from './tenants.ts'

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
   * How long running handlers and writes may take to finish, in milliseconds. Default 25,000, which fits into the 30 s
   * that supervisors usually allow.
   */
  readonly timeout?: Millis
}

/** Options of `troupe.metrics`. */
export interface MetricsOptions {
  /** The header `accept` of the request, which chooses between the text formats of Prometheus. */
  readonly accept?: string | undefined
  /** How long the node of this process may take to add its part, in milliseconds. Default 2000. */
  readonly timeout?: Millis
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

  /** Returns a handle on a queue. See {@link TroupeQueue}. */
  queue<Value, Input>(definition: QueueDefinition<Value, Input>): TroupeQueue<Value, Input>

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
   * Reads and changes keys of one shard, and sends messages, as one transaction: all happens or nothing. The function
   * runs again if somebody changes a key that it has read, so it should have no other effects. The transaction may use
   * the given key in all maps with this `placement`. Other keys are refused with `INVALID_ARGUMENT`, unless they happen
   * to lie in the same shard.
   *
   * @example
   * await troupe.transaction('shop', 'ann', async ({ get, set, emit }) => {
   *   const credit = (await get(credits, 'ann')) ?? 0
   *   if (credit < 10) throw new Error('Ann has too little credit')
   *   set(credits, 'ann', credit - 10)
   *   emit(parcels, { to: 'ann' })
   * })
   */
  transaction<Result>(
    placement: string,
    key: string,
    use: (transaction: Transaction) => Result | Promise<Result>,
    options?: CallOptions & { readonly fence?: Fence },
  ): Promise<Result>

  /**
   * Like `transaction`, for any keys of one tenant in the maps with `sharding: 'directory'`. If the tenant moves
   * meanwhile, the transaction commits once, in the old shard or in the new one. It cannot send messages.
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
    options?: CallOptions,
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
   * Lists the maps of all kinds that have keys, with their number. Keys that move to another shard are missing from
   * it for a moment. Maps whose names begin with `troupe/` belong to Troupe itself.
   *
   * @example
   * for (const { name, keys } of await troupe.maps()) console.log(name, keys)
   */
  maps(options?: CallOptions): Promise<readonly NamedMap[]>

  /** Counts the messages of all queues and lists their workers, as `queue.stats` does for one queue. */
  queueStats(options?: CallOptions): Promise<readonly NamedQueueStats[]>
  /** Lists all queues by name, with the placement if they have one: `name` or `name@placement`. */
  queues(options?: CallOptions): Promise<readonly NamedQueue[]>
  /** Lists all topics with their rules. */
  topics(options?: CallOptions): Promise<readonly NamedTopic[]>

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
  /** Deletes a schedule. Resolves with false if the schedule does not exist. */
  unschedule(queue: { readonly name: string }, id: string, options?: CallOptions): Promise<boolean>
  /**
   * Pauses a schedule until `resumeSchedule`, even if a program sets it again. Times that pass meanwhile are missed,
   * and the option `missed` applies to them when the schedule is resumed. Resolves with false if the schedule does not
   * exist.
   */
  pauseSchedule(queue: { readonly name: string }, id: string, options?: CallOptions): Promise<boolean>
  /** Resumes a paused schedule. Resolves with false if the schedule does not exist. */
  resumeSchedule(queue: { readonly name: string }, id: string, options?: CallOptions): Promise<boolean>
  /** Lists all schedules, with the next due time and the missed times of each. */
  schedules(options?: CallOptions): Promise<readonly ScheduleState[]>
  /**
   * Returns the next times of a schedule in milliseconds since 1970, at most `count` (default 5); none while the
   * schedule is paused. Resolves with undefined if the schedule does not exist. The function `nextFirings` computes the
   * times of a schedule that is not set yet.
   */
  nextFirings(
    queue: { readonly name: string },
    id: string,
    options?: CallOptions & { readonly count?: number },
  ): Promise<readonly WallMillis[] | undefined>

  /**
   * Acquires a lock, waiting in line if needed, and holds it until `release`. With `shared: true` the lock is shared
   * with other readers. Locks are not re-entrant: a process that asks again for a lock that it holds blocks itself.
   *
   * Fails with `LOCKED` if `wait` is false and the lock is taken, and with `TIMEOUT` after 10,000 ms or the given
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
  verify(fence: Fence | string, options?: CallOptions): Promise<boolean>
  /** Lists all locks and offices that are held or waited for. */
  locks(options?: CallOptions): Promise<readonly LockState[]>
  /**
   * Creates a lease to which keys can be attached. The keys are deleted when the lease ends: by `end`, or when its
   * process has been out of touch for `ttl` milliseconds (default 10,000, at least 1,000).
   *
   * @example
   * const lease = await troupe.lease({ ttl: 5_000 })
   * await lease.set(online, 'node-1', { address })
   */
  lease(options?: CallOptions & { readonly ttl?: Millis }): Promise<Lease>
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
   * await troupe.barrier('round', 3).arrive({ timeout: 60_000 })
   */
  barrier(name: string, count: number): Barrier
  /**
   * Runs `task` once in the life of the cluster, and resolves with its result in every process that calls this. Without
   * a `timeout` the call waits without limit. `timeout` and `signal` end the wait, not the task.
   *
   * If the task of `once` throws, the next caller runs the task again. If a process has been out of touch for 10 s
   * while it ran the task, another process runs it too, and the first result counts for all.
   *
   * The result of the task must be a value that a map can store: what structured clone can copy, up to 1 MiB. Otherwise
   * the process that ran the task gets the result and the others get `undefined`; the task is not run again.
   *
   * @example
   * await troupe.once('migration-7', () => migrate())
   */
  once<Result>(name: string, task: () => Result | Promise<Result>, options?: CallOptions): Promise<Result>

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

  /**
   * Describes the actors of this program and of all others in the cluster, without asking the actors: even while they
   * are busy. For people and tools.
   *
   * @example
   * for (const { actors } of await troupe.actors()) console.log(actors.filter(({ waiting }) => waiting > 1000))
   */
  actors(options?: CallOptions): Promise<readonly ProgramActors[]>
  /**
   * Finds actors in the whole cluster by their name or id. Several programs may each have an actor of this name, unless
   * it got the name from `register`. For people and tools.
   */
  findActors(name: string, options?: CallOptions): Promise<readonly ActorRef[]>

  /**
   * Lets other programs of the cluster start actors of these definitions here, with `spawnOn`.
   *
   * @example
   * await troupe.offer(counter)
   */
  offer(...definitions: readonly Spawnable[]): Promise<void>
  /**
   * Lists the other programs that share actors: nodes and clients that have called `spawn`, `offer`, `programs`,
   * `register`, `lookup` or `group`. The offers of a program that does not answer within a second may be incomplete.
   */
  programs(): Promise<readonly ProgramInfo[]>
  /**
   * Starts an actor in another program, which must `offer` a definition of this name. Otherwise this works like
   * `spawn`; if the program is out of reach, the call rejects with `UNREACHABLE`.
   *
   * @example
   * const [worker] = await troupe.programs()
   * const far = await troupe.spawnOn(worker.id, counter, { input: 1 })
   */
  spawnOn<Known extends Handlers, Input>(
    program: string,
    definition: Spawnable<Known, Input>,
    options?: SpawnOptions<Input>,
  ): Promise<ActorRef<Known>>

  /**
   * Gives an actor a name that no other actor of the cluster has, until it ends. Rejects with `CONFLICT` if another
   * actor has the name.
   *
   * `register` resolves with a lock: pass it as `fence` to writes that only the holder of the name may make. If this
   * program loses the cluster for 5 s, the actor ends with `LEASE_LOST`, because the name may then belong to another
   * one.
   *
   * @example
   * await troupe.register('billing', await troupe.spawn(billing))
   */
  register(name: string, actor: ActorRef, options?: CallOptions): Promise<Lock>
  /**
   * Finds the actor with this name in the whole cluster. Undefined if no running actor has it.
   *
   * @example
   * const found = await troupe.lookup<typeof billing>('billing')
   */
  lookup<Definition extends Spawnable>(
    name: string,
    options?: CallOptions,
  ): Promise<ActorRef<HandlersOf<Definition>> | undefined>
  /**
   * Returns a handle on a group of actors, which can be in all programs of the cluster. See {@link ActorGroup}.
   *
   * @example
   * await troupe.group('room/7').broadcast({ text: 'hello' })
   */
  group<Message = unknown, Meta = unknown>(name: string): ActorGroup<Message, Meta>

  /**
   * Says whether this program is ready and whether writes succeed, for the health checks of your own server. This call
   * never rejects. Default `timeout`: 2,000 ms.
   *
   * @example
   * const { isReady } = await troupe.health()
   * response.writeHead(isReady ? 200 : 503).end()
   */
  health(options?: CallOptions): Promise<Health>

  /** Describes members, groups and leaders as one node sees them. */
  status(options?: CallOptions): Promise<ClusterStatus>

  /**
   * Removes a node from the cluster. Other nodes take over its data first, which can take minutes: the call resolves
   * after that, and the node can be stopped. A node that is lost can be removed, too. Rejects with `CONFLICT` if fewer
   * than three copies of the data would be left, unless `fewerCopies` is true. Several nodes leave together, or none
   * does.
   *
   * @example
   * await troupe.removeNode('n3')
   */
  removeNode(node: string | readonly string[], options?: RemoveNodeOptions): Promise<void>
  /**
   * Lets a node with an empty data directory take the place of one that has lost its directory, or that was removed.
   * Resolves once the new node can join under this name.
   *
   * @example
   * await troupe.replaceNode('n3')
   */
  replaceNode(node: string, options?: CallOptions): Promise<void>
  /**
   * Lets a cluster with `activation: 'manual'` use the formats of the version to which all its nodes were upgraded. The
   * former version cannot run on its data afterwards. Resolves at once if there is nothing to activate.
   *
   * @example
   * await troupe.activateVersion()
   */
  activateVersion(options?: ActivateOptions): Promise<void>
  /**
   * Lets other nodes lead what a node leads, or lets a node lead a shard. Resolves once they do. They go on leading until
   * the members of the cluster change.
   *
   * @example
   * await troupe.transferLeadership({ node: 'n3' })
   */
  transferLeadership(leadership: Leadership, options?: CallOptions): Promise<void>
  /**
   * Divides a shard of a map that is sharded by ranges: a new shard takes all keys from this one on, up to the next
   * shard. Programs go on reading and writing meanwhile. Resolves once the new shard serves. The cluster never
   * merges the two by itself.
   *
   * @example
   * await troupe.splitMap(events, '2026-07')
   */
  splitMap(map: OrderedMap, key: string, options?: CallOptions): Promise<void>
  /**
   * Undoes a split: the shard that begins at this key gives its keys to the shard before it. Programs go on reading and
   * writing meanwhile. Resolves once no shard begins at the key.
   *
   * @example
   * await troupe.mergeMap(events, '2026-07')
   */
  mergeMap(map: OrderedMap, key: string, options?: CallOptions): Promise<void>
  /**
   * Divides a map with `sharding: 'hash-range'` into so many equal shards, from 1 to 256. Programs go on reading and
   * writing meanwhile. Resolves once all keys have moved. After an interruption, call it again.
   *
   * @example
   * await troupe.resizeMap(users, 32)
   */
  resizeMap(map: OrderedMap, shards: number, options?: CallOptions): Promise<void>
  /**
   * Lists the moves of data that the cluster makes, with their size, and the last ones that have ended. With `adding` or
   * `removing`, it lists the moves that such a change of the members would cause.
   *
   * @example
   * const { moves, bytes } = await troupe.moves({ adding: ['n4'] })
   */
  moves(options?: MovesOptions): Promise<MovePlan>
  /**
   * Pauses, resumes or cancels the moves of data, or changes their limits. Resolves once the cluster has agreed on that,
   * and has rolled cancelled moves back. The default `timeout` is a minute.
   *
   * @example
   * await troupe.changeMoves({ bytesPerSecond: 20_000_000, concurrency: 2 })
   */
  changeMoves(options: ChangeMovesOptions): Promise<void>
  /**
   * Moves a tenant of the maps with `sharding: 'directory'` to a node, while programs read and write its keys. The tenant
   * gets a shard of its own, which the node leads; other nodes have copies. Resolves once the node leads. Without `on`,
   * the cluster chooses the node again.
   *
   * @example
   * await troupe.placeTenant('tenant-7', { on: 'n5' })
   */
  placeTenant(tenant: string, options?: PlaceOptions): Promise<void>
  /** Lists the tenants that were placed on nodes, in the order of their names. */
  placements(options?: CallOptions): Promise<readonly TenantPlacement[]>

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
   * Asks each node about itself: its version, process, load, disk and clock, and its distance to the other nodes. For
   * people and tools.
   *
   * @example
   * for (const { node, facts } of await troupe.nodes()) console.log(node, facts?.disk?.freeBytes)
   */
  nodes(options?: NodesOptions): Promise<readonly NodeReport[]>
  /**
   * Returns the newest events from the logs of all nodes. A node keeps about the last thousand in memory, with those of
   * the program that runs in its process.
   *
   * @example
   * const { events, next } = await troupe.events({ level: 'warn' })
   * const later = await troupe.events({ level: 'warn', after: next })
   */
  events(options?: EventsOptions): Promise<Events>
  /**
   * Sets the level from which on a module logs events, on all nodes and in their programs, until they restart. `''`
   * means all modules without a level of their own. Resolves with the nodes and programs that did not answer.
   *
   * @example
   * await troupe.setLogLevel('actor:cart', 'debug')
   */
  setLogLevel(module: string, level: LogLevel, options?: CallOptions): Promise<readonly string[]>

  /**
   * Tells the outcome of a write that ended with `OUTCOME_UNKNOWN`. After `'not-committed'` the write has not happened
   * and will not happen later.
   *
   * @example
   * if (isTroupeError(error, 'OUTCOME_UNKNOWN')) await troupe.outcome(String(error.details.operationId))
   */
  outcome(operationId: string, options?: CallOptions): Promise<OperationOutcome>

  /**
   * An abort signal that aborts when the Troupe begins to drain or close (the reason is a `CLOSED` error), or when its
   * engine fails (the reason is that error).
   */
  readonly signal: AbortSignal

  /**
   * Lets health checks fail, while everything else still works, so that load balancers send no more requests.
   * `handleSignals` calls this first. Resolves after `notice` milliseconds, or at once if nobody has asked for the
   * health within the last minute. Default `notice`: 5,000.
   */
  retire(options?: RetireOptions): Promise<void>

  /**
   * Shuts down in an orderly way. Workers take no new messages, and `signal` aborts, which ends loops and watches that
   * use it. Handlers and writes under way may finish within the `timeout`. The node then hands its leaderships to other
   * nodes, and the Troupe closes. After the `timeout` the Troupe abandons unfinished work, without an error.
   */
  drain(options?: DrainOptions): Promise<void>

  /**
   * Closes the Troupe at once. Calls under way reject with `CLOSED`, or with `OUTCOME_UNKNOWN` if a write may have
   * happened. Locks, offices, leases and memberships of groups are given back, which takes at most a second, so that
   * other processes need not wait until they expire.
   */
  close(): Promise<void>

  /** The same as `close`. */
  [Symbol.asyncDispose](): Promise<void>
}
