/** The driver's view of the cluster: it follows the topology and the links, and passes operations to the `SendQueue`. */

import { required } from '../../../base/assert.ts'
import type { TroupeError } from '../../../base/error.ts'
import type { Random } from '../../../base/random.ts'
import { type Clock, DEFAULT_TIMEOUT_MS, type Millis, type Scheduler, type TimePorts } from '../../../base/time.ts'
import { type LastCall, rejecting } from '../../../call/caller-stack.ts'
import { timeLeft } from '../../../call/deadlines.ts'
import type { RetryPorts } from '../../../call/retry.ts'
import type { CallOptions, Place } from '../../../contract/contract.ts'
import { Invariants } from '../../../telemetry/log/invariants.ts'
import type { Log } from '../../../telemetry/log/log.ts'
import type { Meters } from '../../../telemetry/metric/meters.ts'
import { LOWEST_LEVEL } from '../../format/command/level.ts'
import type { Reply } from '../../format/wire/request.ts'
import { isOtherCluster, type ShardOwner, type Topology, TROUBLE } from '../../format/wire/topology.ts'
import { Bodies, type Encode } from './body.ts'
import type { Bundler } from './bundle.ts'
import { closedError, closeError, replacedCluster, unknownOutcome } from './failure.ts'
import type { LeaseNotes } from './lease-notes.ts'
import type { Link, LinkHandler } from './link.ts'
import { type Connect, Links } from './links.ts'
import { inOrder, Operation, READY, type Verb } from './operation.ts'
import { OperationMeters } from './operation-meters.ts'
import { OwnNode, type OwnNodeOptions } from './own-node.ts'
import type { Renewer } from './renewer.ts'
import { SendQueue } from './send-queue.ts'
import { ClientSessions } from './sessions.ts'
import type { BundleVerb } from './shard-bundles.ts'
import { type ShardRoute, ShardRoutes } from './shard-route.ts'
import type { Ordering, WriteOrder } from './write-order.ts'

export const ENDLESS: CallOptions = { timeout: Number.POSITIVE_INFINITY }
/** How long a closing driver waits until the cluster has confirmed the end of its leases. */
const CLOSE_TIMEOUT_MS: Millis = 1000

export interface RouterOptions extends TimePorts {
  /** Creates the ids of sessions, which must be unique in the cluster: seed it from the system's randomness. */
  readonly random: Random
  /** Opens a channel to the engine at an address. Called again when a channel is lost. */
  readonly connect: Connect
  /** The first addresses to connect to. An embedded engine has one, which may be `''`. */
  readonly seeds: readonly string[]
  /** Whether to connect to the leaders of all shards directly. Otherwise the seeds forward all requests. */
  readonly direct: boolean
  /** Whether the engine at the seed runs in this process, or in another one of the same application. */
  readonly isInProcess?: boolean | undefined
  /** Lets a driver with such an engine use the other nodes while that one cannot serve. Default: it waits. */
  readonly ownNode?: OwnNodeOptions | undefined
  /** Aborts with the reason if the engine ends by itself. Calls then reject with this reason. */
  readonly failed?: AbortSignal | undefined
  /** Renews the locks and memberships that have a `pauseLimit`. The driver closes it. */
  readonly renewer?: Renewer | undefined
  /** Lets the next program end the leases of this one, if this one dies. */
  readonly leaseNotes?: LeaseNotes | undefined
  /** Prints warnings, such as one about changed rules of a queue. */
  readonly warn?: ((message: string) => void) | undefined
  /** Counts the calls of the application. */
  readonly meters?: Meters | undefined
  /** Reports violations of guarantees. */
  readonly log?: Log | undefined
}

/** Called once when the driver closes. */
export interface Subscriber {
  driverClosed(error: TroupeError): void
}

const hasDown = ({ down }: Link): boolean => down.length > 0

export class Router implements LinkHandler, RetryPorts {
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly random: Random
  readonly bodies: Bodies = new Bodies()
  readonly subscribers: Set<Subscriber> = new Set()
  /** The link to a node that collects spans. */
  collector: Link | undefined
  /** Whether a node has said if it collects spans. */
  isInformed = false
  readonly options: RouterOptions
  readonly sessions: ClientSessions
  readonly meters: OperationMeters | undefined
  readonly invariants: Invariants | undefined
  readonly order: WriteOrder
  readonly bundler: Bundler
  readonly routes: ShardRoutes = new ShardRoutes()
  readonly lastCall: LastCall = { promise: undefined }
  readonly own: OwnNode | undefined
  readonly #links: Links
  readonly #queue: SendQueue
  #topology: Topology | undefined
  /** A closing driver takes only operations that release something, and a shut one sends nothing. */
  #state: 'open' | 'closing' | 'shut' = 'open'
  /** Set while the driver is closing. */
  #shut: (() => void) | undefined
  #closed: Promise<void> | undefined

  constructor(options: RouterOptions) {
    this.options = options
    this.clock = options.clock
    this.scheduler = options.scheduler
    this.random = options.random
    this.sessions = new ClientSessions(options)
    this.meters = options.meters && new OperationMeters(options.meters, options.clock)
    this.invariants = options.meters && new Invariants(options.meters, options.log)
    this.#links = new Links({ ...options, handler: this })
    this.#queue = new SendQueue({
      ...options,
      links: this.#links,
      routes: this.routes,
      sessions: this.sessions,
      meters: this.meters,
      isClosed: () => this.isClosed,
      checkOpen: ({ verb }) => {
        if (this.#state === 'shut' || (this.isClosed && verb.isRelease !== true)) throw this.closedError
      },
      emptied: () => this.#shut?.(),
    })
    this.order = this.#queue.order
    this.bundler = this.#queue.bundler
    const parts = { links: this.#links, queue: this.#queue, routes: this.routes }
    this.own = options.ownNode && new OwnNode({ ...options, ...options.ownNode, ...parts, epoch: () => this.#epoch })
    this.#dial()
  }

  /** Whether the driver connects to the leaders at present, and so has no node that it could call its own. */
  get isDirect(): boolean {
    return this.#links.direct
  }

  get #epoch(): number {
    return this.#topology?.epoch ?? 0
  }

  get shards(): readonly number[] {
    return this.routes.shards
  }

  shardOf(map: string, key: string): number {
    return this.routes.shardOf(map, key)
  }

  /** The name of the cluster; `''` until it is known. */
  get cluster(): string {
    return this.#topology?.cluster ?? ''
  }

  get identity(): number | undefined {
    return this.#topology?.identity
  }

  /** Where the nodes store acknowledged writes. */
  get durability(): Topology['durability'] {
    return this.#topology?.durability ?? 'memory'
  }

  get closedError(): TroupeError {
    return closedError(this.options.failed?.reason)
  }

  get isClosed(): boolean {
    return this.#state !== 'open'
  }

  /** Returns a copy of the list of operations that are under way. */
  operations(): readonly Operation<unknown>[] {
    return this.#queue.admission.operations()
  }

  /** Notes a promise whose error names its caller. */
  noted<Answer>(promise: Promise<Answer>): Promise<Answer> {
    this.lastCall.promise = promise
    return promise
  }

  submit<Answer>(operation: Operation<Answer>, options: CallOptions): Promise<Answer> {
    return this.noted(
      new Promise((resolve, reject) => {
        operation.resolve = resolve
        operation.reject = rejecting(resolve, reject, options.signal)
        this.admit(operation, options)
      }),
    )
  }

  /** Like `submit`, for a write to a hashed shard that may become a part of a bundle. */
  submitBundled<Answer>(kind: BundleVerb, operation: Operation<Answer>, options: CallOptions): Promise<Answer> {
    return this.noted(
      new Promise((resolve, reject) => {
        operation.resolve = resolve
        operation.reject = rejecting(resolve, reject, options.signal)
        this.#queue.addBundled(kind, operation, options)
      }),
    )
  }

  /** Like `submit`, for an operation that has its `resolve` and `reject`. */
  admit(operation: Operation<unknown>, options: CallOptions): void {
    this.#queue.add(operation, options)
  }

  /** Ends an operation without an answer, unless it has ended. */
  reject(operation: Operation<unknown>, error: unknown): void {
    this.#queue.reject(operation, error)
  }

  /** Submits an operation for a shard, whose value `encode` writes. */
  ask<Answer>(verb: Verb<Answer>, shard: number, options: CallOptions, encode: Encode): Promise<Answer> {
    return this.submit(new Operation(verb, { shard, value: this.bodies.write(encode) }), options)
  }

  /** Like `submit(operation, options).then(convert)`, with one promise instead of two. */
  submitAs<Answer, Result>(
    operation: Operation<Answer>,
    options: CallOptions,
    convert: (answer: Answer) => Result,
  ): Promise<Result> {
    return this.noted(
      new Promise((resolve, reject) => {
        const answered = (answer: Answer | Failure): void => {
          try {
            if (answer instanceof Failure) throw answer.error
            resolve(convert(answer))
          } catch (error) {
            rejecting(resolve, reject, options.signal)(error)
          }
        }
        operation.resolve = answered
        operation.reject = resolveWithFailure
        this.admit(operation, options)
      }),
    )
  }

  /** Unlike `whenReady`, this calls `ready` before the router sends operations that were submitted later. */
  onReady(
    ready: (shards: readonly number[]) => void,
    failed: (error: unknown) => void,
    options: CallOptions = ENDLESS,
  ): void {
    const operation = new Operation(READY, {})
    operation.resolve = ready
    operation.reject = failed
    this.admit(operation, options)
  }

  /** Resolves with all shards, like `shards`, once they are known. */
  whenReady(options: CallOptions): Promise<readonly number[]> {
    return this.submit(new Operation(READY, {}), options)
  }

  /** Resolves once the writes to these stored keys that are under way now have ended; undefined if there are none. */
  afterWrites(places: readonly Place[], options: CallOptions): Promise<unknown> | undefined {
    this.#queue.sendBundles()
    if ((this.#queue.admission.isEmpty && !this.order.isKeeping) || places.length === 0) return undefined
    // Writes join the lanes of their shards only once these are known.
    if (!this.routes.isKnown) {
      const deadline = this.clock.now() + (options.timeout ?? DEFAULT_TIMEOUT_MS)
      const left = (): CallOptions => ({ ...options, timeout: timeLeft(deadline, this.clock.now()) })
      return this.whenReady(options).then(() => this.afterWrites(places, left()))
    }
    if (!this.order.hasWrites(places, this.routes)) return undefined
    const barrier = new Operation(READY, {})
    this.order.joinLast(barrier, places, this.routes)
    return this.#pass(barrier, options)
  }

  /** See `WriteOrder.standInLane`. The shards must be known. */
  standInLane(operation: Operation<unknown>, ordering: Ordering): boolean {
    this.#queue.sendBundles()
    const route = this.routes.at(ordering.shard ?? this.shardOf(ordering.map, ordering.key))
    return this.order.standInLane(operation, ordering, required(route, 'the route of a shard'))
  }

  /** Resolves once the messages of a queue that are under way now have ended, or are late; undefined if there are none. */
  afterMessages(queue: string): Promise<unknown> | undefined {
    this.#queue.sendBundles()
    const lanes = this.routes.all.flatMap(({ queueLanes }) => queueLanes.get(queue) ?? [])
    const barriers = lanes.map((lane) => {
      const barrier = new Operation(READY, {})
      barrier.laneEntries = [lane.add(barrier, lane.last)]
      return this.#pass(barrier, {})
    })
    return barriers.length === 0 ? undefined : Promise.allSettled(barriers)
  }

  #pass(barrier: Operation<unknown>, options: CallOptions): Promise<unknown> {
    return this.submit(barrier, options).finally(() => this.order.leave(barrier))
  }

  /** Whether no node that answers this driver reaches a majority of the shard. */
  isDown(shard: number): boolean {
    let isSaid = false
    for (const { node, isSilent, down } of this.#links.open) {
      if (node === '' || isSilent) continue
      if (!down.includes(shard)) return false
      isSaid = true
    }
    return isSaid
  }

  /** Whether work that may go to any shard should go to another one. */
  readonly avoids = (shard: number): boolean => this.leaderOf(shard) === '' || this.isDown(shard)

  /** Like `avoids`, for the partitions of a topic. Undefined while no node has called a shard down. */
  avoidsIn(topic: string): ((partition: number) => boolean) | undefined {
    if (!this.#links.open.some(hasDown)) return undefined
    return (partition) => this.avoids(this.shardOf(topic, String(partition)))
  }

  /** The node that leads the shard, as far as is known; `''` for none. */
  leaderOf(shard: number): string {
    return this.routes.at(shard)?.owner.leader ?? ''
  }

  /**
   * Whether the node of this process leads the shard: see `Shards.isNear`. A driver that connects to all leaders has no
   * node of its own.
   */
  isNear(shard: number): boolean | undefined {
    const leader = this.leaderOf(shard)
    if (this.isDirect) return false
    return leader === '' ? undefined : leader === this.#topology?.self
  }

  /** Whether the program runs beside a slow node. It shares the link of that node even while it uses the others. */
  get isSlow(): boolean {
    const { all, open } = this.#links
    return this.isDirect ? all.some((link) => link.isInProcess && link.isSlow) : open.some(({ isSlow }) => isSlow)
  }

  /** A link to the shard's leader, or else to a node that may know it. */
  linkTo(shard: number): Link | undefined {
    const link = this.routes.at(shard)?.openLink
    if (link === undefined) this.#links.tryAnother()
    return link ?? this.#links.any()
  }

  /** Sends all requests that wait for the end of the turn. */
  flush(): void {
    this.#queue.sendBundles()
    for (const link of this.#links.open) link.flush()
  }

  /** See `Admission.settled`. */
  settled(): Promise<void> {
    this.#queue.sendBundles()
    return this.#queue.admission.settled()
  }

  /** Handles the refusal of a node that was removed. A program that knows no other node ends its streams with it. */
  excluded(refusal: TroupeError): void {
    if (this.isDirect || this.options.seeds.length > 1) this.#links.tryAnother()
    else for (const subscriber of this.subscribers) subscriber.driverClosed(refusal)
  }

  /** Ends all operations that are under way. Only those that end leases have one second for their answers. */
  close(): Promise<void> {
    this.#queue.sendBundles()
    this.#closed ??= new Promise((resolve) => this.#close(resolve))
    return this.#closed
  }

  #close(closed: () => void): void {
    const { clock, scheduler, failed } = this.options
    const abandon = (operation: Operation<unknown>): void =>
      this.reject(operation, closeError(operation, failed?.reason))
    this.#state = 'closing'
    for (const operation of this.operations()) if (operation.verb.isRelease !== true) abandon(operation)
    for (const subscriber of this.subscribers) subscriber.driverClosed(this.closedError)
    const timer = scheduler.at(clock.now() + CLOSE_TIMEOUT_MS, () => this.#shut?.())
    this.#shut = () => {
      this.#shut = undefined
      timer.cancel()
      this.#state = 'shut'
      for (const operation of this.operations()) abandon(operation)
      this.#queue.admission.stop()
      this.own?.close()
      this.#queue.replacing.cancel()
      for (const route of this.routes.all) {
        route.pause?.cancel()
        this.sessions.end(route, route.openLink ?? this.#links.any())
      }
      this.#links.close()
      closed()
    }
    if (this.#queue.admission.isEmpty || !this.#links.isConnected) this.#shut()
  }

  leaving(): void {
    this.#queue.sendBundles()
  }

  received(): void {
    this.meters?.received()
  }

  answered(operation: Operation<unknown>, bytes: Uint8Array): void {
    this.#queue.answered(operation, bytes)
  }

  notAnswered(link: Link, operation: Operation<unknown>, reply: Reply): void {
    this.#queue.notAnswered(link, operation, reply)
  }

  topology(link: Link, topology: Topology): void {
    if (isOtherCluster(this.#topology, topology)) {
      // Never use two clusters at once. Another one of this name can replace the old one, such as after a restoration.
      if (this.#topology?.cluster !== topology.cluster || this.#links.hasNodeBeside(link)) {
        link.close()
        return
      }
      this.#leaveCluster()
    }
    const twin = this.#links.byNode(topology.self)
    link.node = topology.self
    link.collectsSpans = topology.collectsSpans
    link.down = topology.down ?? []
    link.isBlank = topology.shards.length === 0
    link.isSlow = ((topology.trouble ?? 0) & TROUBLE.slow) !== 0
    if (topology.epoch > 0 && topology.level < LOWEST_LEVEL) this.#links.lowLevel = topology.level
    this.own?.told(link, topology)
    if (!this.#links.open.includes(link)) return
    this.isInformed = true
    this.collector = this.#links.findCollector()
    if (twin !== undefined && twin !== link) {
      link.close()
      return
    }
    if (topology.shards.length > 0 && topology.epoch >= this.#epoch) this.#adopt(topology)
    else if (this.#topology === undefined) for (const operation of this.#queue.unplaced) operation.isLeaderless = true
    for (const open of this.#links.open) open.announce(this.#epoch)
    this.#dial()
    this.#queue.resume()
  }

  /** Rejects writes that the old cluster may have executed: the new cluster may have them from a backup. */
  #leaveCluster(): void {
    this.#topology = undefined
    for (const route of this.routes.toShards) route.reset()
    for (const operation of this.operations()) {
      if (operation.verb.isStandIn !== true && !(operation.verb.isWrite && operation.isExposed)) continue
      // No copy of the write can reach the new cluster, so later writes need not wait for its cancellation.
      this.order.leave(operation)
      operation.places = undefined
      this.reject(operation, replacedCluster(operation))
    }
  }

  /**
   * Moves the streams of a silent link to another node, and sends its operations there, too. A write happens once, however
   * often it is sent.
   */
  silent(link: Link): void {
    this.own?.review()
    if (link.isInProcess || !this.#links.open.includes(link)) return
    this.#links.renew(link)
    this.#links.tryAnother()
    if (this.#links.any()?.isSilent !== false) return
    link.move(new Set(this.routes.toShards.map(({ shard }) => shard)))
    this.#queue.abandon(link)
    this.#queue.resend(link.operations().filter(({ verb }) => verb.isSentOnce !== true))
  }

  closed(link: Link, operations: readonly Operation<unknown>[]): void {
    this.#links.closed(link)
    this.collector = this.#links.findCollector()
    if (this.#state === 'shut') return
    for (const route of this.routes.all) if (route.link === link) route.link = undefined
    for (const operation of operations) {
      if (operation.verb.isSentOnce !== true) this.#queue.park(operation)
      else this.reject(operation, unknownOutcome(operation, 'the connection was lost', undefined))
    }
    this.own?.review()
    this.#dial()
  }

  #adopt(topology: Topology): void {
    if (topology.epoch !== this.#topology?.epoch) this.#queue.replacing.reset()
    // The level of a cluster only rises, but a node that was away may not know the newest one yet.
    this.sessions.level = Math.max(topology.level, topology.identity === this.identity ? this.sessions.level : 0)
    this.#links.level = Math.max(topology.level, this.#links.level)
    this.sessions.toldTime(topology.time)
    this.#topology = topology
    const owners = this.routes.adopt(topology)
    const renewed = this.routes.toShards.filter((route) => this.#learn(route, owners.get(route.shard), topology.self))
    if (renewed.length > 0) this.#resend(new Set(renewed.map(({ shard }) => shard)))
  }

  /** Stores what a node says about the leader of a shard. Returns whether there is a new leader. */
  #learn(route: ShardRoute, owner: ShardOwner | undefined, from: string): boolean {
    if (owner === undefined || !route.believes(owner, from)) return false
    const isNew = route.follow(owner)
    route.link = this.isDirect ? this.#links.byNode(owner.leader) : undefined
    if (owner.leader !== '' && route.pause !== undefined) this.#queue.unpark(route)
    return isNew
  }

  /** Sends operations that wait for an old leader to the new leader, too: the old one may never answer. */
  #resend(renewed: ReadonlySet<number>): void {
    for (const link of this.#links.open) link.move(renewed)
    const all = inOrder(this.#links.open.flatMap((link) => link.operations()))
    this.#queue.resend(all.filter(({ maxAge, shard }) => maxAge < 0 && renewed.has(shard)))
  }

  #dial(): void {
    this.#links.dial(this.#topology?.nodes, new Set(this.routes.toShards.map(({ owner }) => owner.leader)))
  }
}

class Failure {
  readonly error: unknown

  constructor(error: unknown) {
    this.error = error
  }
}

/** Passes the error of a read to its `resolve`. A second function for each read would slow all reads down. */
function resolveWithFailure(this: Pick<Operation<unknown>, 'resolve'>, error: unknown): void {
  this.resolve(new Failure(error))
}
