/**
 * The one way from a call to its end: the queue admits an operation, bundles it with others, keeps its order, sends it to
 * its shard, and sends it again until it has an answer.
 */

import { badArgument } from '../../../base/argument.ts'
import { type Pauses, pauseLength, withJitter } from '../../../base/backoff.ts'
import { ByteReader } from '../../../base/binary/bytes.ts'
import { isTroupeError, type TroupeError } from '../../../base/error.ts'
import type { Random } from '../../../base/random.ts'
import type { Millis, TimePorts } from '../../../base/time.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { isSettled, STATUS } from '../../format/command/command.ts'
import { barError, decodeBar } from '../../format/command/migration.ts'
import { NO_SHARD, OPERATION, REPLY, type Reply } from '../../format/wire/request.ts'
import { Admission } from './admission.ts'
import { Bundler } from './bundle.ts'
import { NO_ROOM, readRefusal, timeoutError, unknownOutcome } from './failure.ts'
import type { Link } from './link.ts'
import type { Links } from './links.ts'
import { Migrating, Moved, type Operation, RANGES_READY, READY, SendAgain, takeAll } from './operation.ts'
import type { OperationMeters } from './operation-meters.ts'
import { cancellationsOf } from './outcome.ts'
import { LAST_TRY_MS, PAUSES, RetryTimer, ROOM_PAUSES } from './retry-timer.ts'
import type { ClientSessions } from './sessions.ts'
import { type BundleVerb, ShardBundles } from './shard-bundles.ts'
import type { ShardRoute, ShardRoutes } from './shard-route.ts'
import { WriteOrder } from './write-order.ts'

/** How often in a row a node may name another one as the leader before the operation pauses. */
const HOPS_LIMIT = 3
/** Nobody tells a program that a shard has reopened its keys, so the pauses during a move grow slowly. */
const MOVE_PAUSES: Pauses = { ...PAUSES, growth: 1.2 }
/** A write that has waited for its key is sent only with a quarter of its timeout left, or with this much time. */
const ENOUGH_TIME_MS: Millis = 1000
/** A cancellation without an answer is replaced after this time. */
const CANCEL_MS: Millis = 1000

export interface SendPorts extends TimePorts {
  readonly random: Random
  readonly links: Links
  readonly routes: ShardRoutes
  readonly sessions: ClientSessions
  readonly meters: OperationMeters | undefined
  /** Whether the driver is closed, or is closing. */
  isClosed(): boolean
  /** Throws if the driver takes no such operation any more. */
  checkOpen(operation: Operation<unknown>): void
  /** Called when the last operation has ended. */
  emptied(): void
}

export class SendQueue {
  readonly admission: Admission
  readonly order: WriteOrder
  readonly bundler: Bundler
  /** The pause before operations whose shard is unknown are placed again. A move's new epoch resets it. */
  readonly replacing: RetryTimer
  /** Operations that wait for the topology. */
  readonly unplaced: Set<Operation<unknown>> = new Set()
  readonly #ports: SendPorts
  readonly #bundles: ShardBundles

  constructor(ports: SendPorts) {
    const { clock, scheduler, links, routes, meters } = ports
    this.#ports = ports
    this.order = new WriteOrder(scheduler, (operation) => this.#proceed(operation))
    this.replacing = new RetryTimer(ports, MOVE_PAUSES)
    this.admission = new Admission({
      clock,
      scheduler,
      late: (operation) => {
        links.tryAnother()
        this.reject(operation, timeoutError(operation, links))
      },
      aborted: (operation, error) => this.reject(operation, error),
    })
    this.bundler = new Bundler({
      clock,
      scheduler,
      isOn: () => !ports.isClosed(),
      admit: (operation, call) => {
        // These calls were made earlier.
        this.#bundles.send()
        this.#admit(operation, call)
      },
      operations: () => this.admission.operations(),
      linkTo: (shard) => routes.at(shard)?.openLink ?? links.any(),
    })
    this.#bundles = new ShardBundles({
      meters,
      admit: (operation, call) => this.#admit(operation, call),
      release: (part, reply) => {
        this.admission.adopt(part)
        if (reply === undefined) this.send(part)
        else this.answered(part, reply)
      },
    })
  }

  /** Takes the operation of a new call. */
  add(operation: Operation<unknown>, options: CallOptions): void {
    this.sendBundles()
    this.#admit(operation, options)
  }

  /** Like `add`, for a write to a hash shard that may become a part of a bundle. */
  addBundled(kind: BundleVerb, operation: Operation<unknown>, options: CallOptions): void {
    const { routes } = this.#ports
    this.bundler.send()
    const route = routes.at(operation.isBound ? operation.shard : routes.shardOf(operation.map, operation.key))
    if (route === undefined || this.#ports.isClosed() || !this.#bundles.add(kind, operation, route, options))
      this.add(operation, options)
  }

  sendBundles(): void {
    this.bundler.send()
    this.#bundles.send()
  }

  #admit(operation: Operation<unknown>, options: CallOptions): void {
    try {
      options.signal?.throwIfAborted()
      this.#ports.checkOpen(operation)
      this.admission.admit(operation, options)
    } catch (error) {
      operation.reject(error)
      return
    }
    this.order.joinKeys(operation)
    this.#place(operation)
  }

  /** Finds the shard of an operation, and sends it there. */
  #place(operation: Operation<unknown>): void {
    const route = this.order.holds(operation) ? undefined : this.#routeOf(operation)
    if (route === undefined) return
    // Writes that have no lane still leave in their order, after a time without a connection.
    if (operation.verb.isWrite && route.parked.size > 0) this.park(operation)
    else this.send(operation)
  }

  /** Undefined if the operation has ended, or waits for the topology. */
  #routeOf(operation: Operation<unknown>): ShardRoute | undefined {
    const { routes, links } = this.#ports
    const { verb } = operation
    if (verb.isForAnyNode === true) return routes.anywhere
    if (!routes.isKnown) operation.isLeaderless = links.open.some(({ node }) => node !== '')
    else if (verb === READY || (verb === RANGES_READY && routes.ranges.length > 0)) {
      this.#settle(operation, routes.shards)
      return undefined
    } else if (!operation.isBound && verb !== RANGES_READY)
      operation.shard = routes.shardOf(operation.map, operation.key)
    if (!routes.isKnown || operation.shard === NO_SHARD) {
      operation.park(this.unplaced)
      return undefined
    }
    const route = routes.at(operation.shard)
    if (route === undefined) {
      this.reject(operation, badArgument('the shard', 'a shard of this cluster', operation.shard))
      return undefined
    }
    operation.receipt = route.receipt
    this.order.joinShard(operation, route)
    return route
  }

  /** Sends an operation to the shard that it had before, and then the writes that have waited for that. */
  send(operation: Operation<unknown>): void {
    this.#sendOne(operation)
    for (let next = this.order.takeFollower(operation); next !== undefined; next = this.order.takeFollower(next))
      if (this.#mayProceed(next)) this.#sendOne(next)
  }

  /** Goes on with an operation that has waited in a lane. */
  #proceed(operation: Operation<unknown>): void {
    if (this.#mayProceed(operation)) this.send(operation)
  }

  /** A write that is not sent ends with `TIMEOUT`, which is certain. So it is not sent if its answer might be late. */
  #mayProceed(operation: Operation<unknown>): boolean {
    const now = this.#ports.clock.now()
    if (operation.deadline - now < timeNeededBy(operation)) {
      const setback = operation.laneEntries?.[0]?.lane.setback
      operation.delay ??= setback?.delay
      operation.isLeaderless ||= setback?.isLeaderless === true
      operation.giveUp()
      this.order.leave(operation)
      return false
    }
    const route = this.order.holds(operation) ? undefined : this.#routeOf(operation)
    if (route?.isTooLate(operation, now) !== true) return route !== undefined
    operation.park(route.parked)
    return false
  }

  #sendOne(operation: Operation<unknown>): void {
    const { routes, links, sessions } = this.#ports
    const route = routes.of(operation)
    this.order.joinShard(operation, route)
    if (this.order.holds(operation)) return
    if (this.order.awaitsClear(operation, route)) {
      this.#replace(operation, 'an earlier `clear` of its map may still be under way')
      return
    }
    if (route.pause !== undefined) operation.verb = operation.verb.stale ?? operation.verb
    const { verb } = operation
    const isLocal = operation.maxAge >= 0 || verb.fresh !== undefined
    const link = isLocal ? links.anyOf(route.owner.replicas) : route.linkAmong(links)
    if (link === undefined || link.isCongested || (route.pause !== undefined && !isLocal)) {
      this.park(operation)
      return
    }
    const session = verb.isWrite && verb.isSentOnce !== true ? (operation.source ?? sessions.of(route)) : undefined
    if (!this.order.holdsOn(operation, link, session)) {
      if (session !== undefined) operation.identify(session)
      link.send(operation)
    } else if (session === undefined && !link.isSilent)
      for (const other of links.open) if (other.isSilent) this.abandon(other)
  }

  /** Lets an operation wait for the end of its route's pause, or for a link or a leader if one comes sooner. */
  park(operation: Operation<unknown>): void {
    const { clock, scheduler, random, routes, links } = this.#ports
    const route = routes.of(operation)
    operation.verb = operation.verb.fresh ?? operation.verb
    operation.park(route.parked)
    if (route.pause !== undefined || links.open.length === 0) return
    route.pause = scheduler.at(clock.now() + route.nextPause(random), () => this.unpark(route))
  }

  unpark(route: ShardRoute): void {
    route.pause?.cancel()
    route.pause = undefined
    for (const operation of takeAll(route.parked)) {
      operation.hops = 0
      if (route.isTooLate(operation, this.#ports.clock.now())) operation.park(route.parked)
      else if (operation.state !== 'ended') this.send(operation)
    }
  }

  /** Sends the operations that waited for the topology or for a link. */
  resume(): void {
    const { routes, links } = this.#ports
    for (const operation of takeAll(this.unplaced)) if (operation.state !== 'ended') this.#place(operation)
    for (const route of routes.all) {
      route.link ??= links.direct ? links.byNode(route.owner.leader) : undefined
      if (route.pause === undefined && route.parked.size > 0) this.unpark(route)
    }
  }

  /** Sends operations again without waiting for their answers. A write happens once, however often it is sent. */
  resend(operations: readonly Operation<unknown>[]): void {
    for (const operation of operations) operation.recall(true)
    for (const operation of operations) this.send(operation)
  }

  /** Ends the writes without a leader on a silent link for which others wait, so that those can go to another node. */
  abandon(link: Link): void {
    const why = 'its node has stopped answering, and a later write to the key goes to another one'
    for (const operation of link.operations())
      if (operation.verb.isSentOnce === true && this.order.isAwaited(operation))
        this.reject(operation, unknownOutcome(operation, why, undefined))
  }

  answered(operation: Operation<unknown>, bytes: Uint8Array): void {
    const status = bytes[0] ?? 0
    if (operation.predecessor !== undefined && status === STATUS.early) {
      this.#takeBack(operation)
      this.send(operation)
      return
    }
    let answer: unknown
    try {
      answer = operation.verb.decode(bytes, operation)
    } catch (error) {
      this.#answerFailed(operation, error instanceof Migrating ? migrationError(operation, bytes) : error, status)
      return
    }
    operation.source?.answered()
    this.#ports.routes.of(operation).answered()
    this.order.taken(operation)
    this.#settle(operation, answer)
  }

  /** Handles an answer that is malformed, or says that the operation was not executed. */
  #answerFailed(operation: Operation<unknown>, error: unknown, status: number): void {
    if (isTroupeError(error, 'DATA_DAMAGED') && error.details.lost === undefined) throw error
    if (error instanceof SendAgain) this.#sendAgain(operation, error)
    else if (isFilling(operation, error)) this.#replace(operation, 'a conversion is filling its map')
    else {
      operation.source?.answered()
      if (this.#awaitsRoom(operation, error)) return
      if (isSettled(status)) this.order.taken(operation)
      else if (operation.isExposed) this.#cancel(operation)
      this.#finish(operation, false)
      this.#fail(operation, error)
    }
  }

  #sendAgain(operation: Operation<unknown>, again: SendAgain): void {
    const { routes, sessions, meters } = this.#ports
    this.#takeBack(operation)
    if (again instanceof Moved) {
      meters?.redirected(operation)
      if (operation.isBound) this.reject(operation, again)
      else this.#replace(operation, 'its keys are moving to another shard')
    } else if (again.isExpired) {
      if (operation.source !== undefined) operation.source.isRetired = true
      sessions.forgotten(routes.of(operation), again.restart)
      if (operation.isExposed) this.reject(operation, forgottenError(operation))
      else {
        operation.renew()
        this.send(operation)
      }
    } else {
      operation.delay = again.delay ?? operation.delay
      if (operation.verb.isSentOnce === true) this.send(operation)
      else this.park(operation)
    }
  }

  /**
   * Finds the shard of an operation again after a pause. A write keeps its session, which a new shard has taken over, so
   * that it happens once. Until then it also keeps its old shard, which can tell the outcome.
   */
  #replace(operation: Operation<unknown>, delay: string): void {
    this.#takeBack(operation)
    operation.delay = delay
    operation.park(this.unplaced)
    this.replacing.retry(() => this.resume())
  }

  /** Lets a message wait in its lane if its queue is full, and blocks its senders. Returns whether it waits. */
  #awaitsRoom(operation: Operation<unknown>, error: unknown): boolean {
    if (!operation.awaitsRoom || !isTroupeError(error, 'FULL')) return false
    const { clock, scheduler, random } = this.#ports
    this.#takeBack(operation)
    // The session keeps the refusal, so the next attempt needs a new sequence.
    settleSequence(operation, false)
    operation.renew()
    operation.delay = NO_ROOM
    const [now, lastTry] = [clock.now(), operation.deadline - LAST_TRY_MS]
    const at = Math.min(now + withJitter(pauseLength(ROOM_PAUSES, operation.pauses), random), lastTry)
    const wake = (): void => {
      operation.recall()
      this.send(operation)
    }
    if (now < lastTry) operation.sleep(scheduler.at(at, wake))
    else operation.giveUp()
    return true
  }

  /** Handles a reply that is not an answer, such as a refusal; see `REPLY`. */
  notAnswered(link: Link, operation: Operation<unknown>, reply: Reply): void {
    const refusal = reply.status === REPLY.refused ? readRefusal(reply.bytes) : undefined
    const isRedirected = reply.status === REPLY.notLeader
    operation.recall(!isRedirected && refusal === undefined)
    if (isRedirected) {
      this.#redirect(link, operation, new ByteReader(reply.bytes).text())
      return
    }
    operation.delay = refusal?.message
    const isFinal = refusal !== undefined && !operation.mayHaveHappened && operation.verb.fresh === undefined
    if (!isFinal || this.#ports.links.concernsOneNode(refusal)) {
      this.order.setBack(operation)
      this.park(operation)
    } else if (operation.verb.isStandIn === true) {
      // The node would refuse the waiting writes too, and its reason tells more than their timeouts.
      for (const write of this.order.unsentBehind(operation)) this.reject(write, refusal)
      this.#replace(operation, refusal.message)
    } else if (!this.#awaitsRoom(operation, refusal)) this.reject(operation, refusal)
  }

  /** Handles the reply of a node that does not lead the shard, and may name the leader. */
  #redirect(link: Link, operation: Operation<unknown>, leader: string): void {
    const { routes, links, meters } = this.#ports
    const route = routes.of(operation)
    this.order.setBack(operation)
    meters?.redirected(operation)
    // A program that uses only its own node cannot ask the named leader itself.
    operation.isLeaderless ||= leader === '' || !links.direct
    if (leader === '') {
      operation.delay = undefined
      links.tryAnother()
    }
    if (route.link === link) route.link = undefined
    const { stale, fresh } = operation.verb
    const next = links.direct && leader !== link.node ? links.byNode(leader) : undefined
    if (leader === '' && stale !== undefined) operation.verb = stale
    else if (next === undefined || operation.hops >= HOPS_LIMIT || fresh !== undefined) {
      this.park(operation)
      return
    } else {
      operation.hops++
      route.link = next
    }
    this.send(operation)
  }

  /** Takes back an operation whose last copy had no effect. */
  #takeBack(operation: Operation<unknown>): void {
    operation.recall()
    this.order.joinShard(operation, this.#ports.routes.of(operation))
    this.order.setBack(operation)
  }

  #settle(operation: Operation<unknown>, answer: unknown): void {
    this.#finish(operation, false)
    this.#ports.meters?.answered(operation, answer)
    operation.resolve(answer)
  }

  /** Ends an operation without an answer, unless it has ended. */
  reject(operation: Operation<unknown>, error: unknown): void {
    if (operation.state === 'ended') return
    const { mayHaveHappened } = operation
    if (mayHaveHappened || operation.verb.isStandIn === true) this.#cancel(operation)
    this.#finish(operation, mayHaveHappened)
    this.#fail(operation, error)
  }

  /** Makes later writes wait until no copy of this one can run any more. */
  #cancel(write: Operation<unknown>): void {
    if (write.verb.isSentOnce === true || this.#ports.isClosed()) return
    if (write.places !== undefined) this.order.joinLast(write, write.places, this.#ports.routes)
    if (write.laneEntries === undefined) return
    for (const cancellation of cancellationsOf(write)) {
      this.admission.add(cancellation, CANCEL_MS)
      this.order.standIn(cancellation, write)
      this.#place(cancellation)
    }
  }

  #fail(operation: Operation<unknown>, error: unknown): void {
    this.#ports.meters?.failed(operation, error)
    operation.reject(error)
  }

  #finish(operation: Operation<unknown>, isUnknown: boolean): void {
    operation.end()
    this.admission.ended(operation)
    this.order.leave(operation)
    settleSequence(operation, isUnknown)
    if (this.admission.isEmpty) this.#ports.emptied()
  }
}

/** @param isUnknown keeps the write's sequence open, so that the shard keeps the reply for a caller who asks for it */
function settleSequence({ source, sequence, isExposed }: Operation<unknown>, isUnknown: boolean): void {
  if (source === undefined) return
  if (isUnknown || isExposed) source.hasUnknownOutcome = true
  if (!isUnknown) source.settle(sequence)
}

/** How much of its timeout a write must have left when it has waited in a lane. */
function timeNeededBy({ verb, ordered, timeout, isExposed, awaitsRoom }: Operation<unknown>): Millis {
  if (!verb.isWrite || verb.isSentOnce === true || isExposed) return 0
  return Math.min(timeout / 4, awaitsRoom ? LAST_TRY_MS : ordered === undefined ? 0 : ENOUGH_TIME_MS)
}

/** Whether an operation on one key can wait for the end of this error, as it does while its key moves. */
function isFilling({ isBound, key }: Operation<unknown>, error: unknown): boolean {
  return !isBound && key !== '' && isTroupeError(error, 'OVERLOADED') && error.details.isFilling === true
}

function forgottenError(write: Operation<unknown>): TroupeError {
  return unknownOutcome(write, 'the connection was lost for long', undefined, 'read the data to find out')
}

/** The reply to a local read begins with the age of the replica. */
function migrationError({ verb }: Operation<unknown>, reply: Uint8Array): TroupeError {
  return barError(decodeBar(verb.operation === OPERATION.localQuery ? reply.subarray(8) : reply))
}
