/** Locks, elections and leases. A lock lives as long as its holder's session lease in its shard. */

import { badArgument } from '../../../base/argument.ts'
import { equalBytes } from '../../../base/binary/bytes.ts'
import { RecentNames } from '../../../base/collection/recent-names.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { isRanged } from '../../../base/key/ranged-name.ts'
import { DEFAULT_TIMEOUT_MS, type Millis, type Scheduler } from '../../../base/time.ts'
import { JoinedSignal } from '../../../call/aborts.ts'
import { atDeadline, timeLeft } from '../../../call/deadlines.ts'
import { endableStream } from '../../../call/endable-iterator.ts'
import { pause } from '../../../call/pause.ts'
import { isOutage } from '../../../call/retry.ts'
import { standing } from '../../../call/standing.ts'
import type {
  AcquireOptions,
  CallOptions,
  Change,
  Elections,
  Hold,
  LeaseHold,
  Leases,
  LockStatus,
  Locks,
} from '../../../contract/contract.ts'
import { waitersOf } from '../../../contract/convention/lock.ts'
import { otherPermits } from '../../../contract/errors.ts'
import { lockTitle } from '../../../telemetry/log/redact.ts'
import type { Measured } from '../../../telemetry/metric/call-meters.ts'
import { ANSWER_HEAD_BYTES, decodeCommandReply } from '../../format/command/command.ts'
import {
  type AcquireCommand,
  attachPart,
  decodeLockState,
  decodeLocks,
  encodeAcquire,
  encodeLetGo,
  encodeLockQuery,
  encodeLocks,
  encodeVerify,
  GRANT_MAP,
  LEASE_COMMAND,
  LOCK_MAP,
  type LockState,
  placeOfLock,
} from '../../format/command/lease.ts'
import { ASK, commandVerb, orderedVerb, TRANSACTION } from '../route/body.ts'
import { readPages } from '../route/lists.ts'
import { Operation, type Verb } from '../route/operation.ts'
import { type ChangeEffect, changePart, tokenNumber } from '../route/parts.ts'
import { ENDLESS, type Router, type Subscriber } from '../route/router.ts'
import { watch } from '../stream/watch.ts'
import { LeaseBeat } from './lease-beat.ts'
import { RangedKeys } from './ranged-keys.ts'
import { SessionLease } from './session-lease.ts'

const ACQUIRE = commandVerb(LEASE_COMMAND.acquire)
const ACQUIRED: Measured = { kind: 'lock', operation: 'acquire' }
const LET_GO = commandVerb(LEASE_COMMAND.letGo)
const LEASED_SET = orderedVerb(TRANSACTION)
const LEAST_TTL_MS: Millis = 1000
/** Pause before a place in a lock's queue is asked for again, after an outage or overload. */
const RETRY_DELAY_MS: Millis = 200
/** The errors after which a waiting client may have lost its place in the lock's queue. */
const PLACE_LOST = ['LEASE_LOST', 'FENCED', 'OUTCOME_UNKNOWN'] as const

export class NativeLeases implements Locks, Elections, Leases {
  readonly #router: Router
  readonly #known = new RecentNames<KnownLock>()
  readonly #throttle: Throttle
  readonly #beat: LeaseBeat

  constructor(router: Router) {
    this.#router = router
    this.#beat = new LeaseBeat(router)
    this.#throttle = new Throttle(router.scheduler)
  }

  acquire(name: string, options: AcquireOptions): Promise<Hold> {
    const { meters } = this.#router
    const acquire = (): Promise<Hold> => this.#acquire(name, options)
    return meters === undefined ? acquire() : meters.measure(ACQUIRED, lockTitle(name), acquire)
  }

  async #acquire(name: string, options: AcquireOptions): Promise<Hold> {
    const known = this.#known.get(name) ?? new KnownLock()
    this.#known.set(name, known)
    const before = known.token
    const hold = await this.#acquireInTime(name, options, known)
    if (hold.token <= before)
      this.#router.invariants?.violated('one-owner', `lock '${lockTitle(name)}' gave out a token that is not new`)
    if (hold.token > known.token) known.token = hold.token
    known.watchesFirst = false
    return hold
  }

  async #acquireInTime(name: string, options: AcquireOptions, known: KnownLock): Promise<Hold> {
    const { clock } = this.#router
    checkTtl(options.ttl)
    const deadline = clock.now() + (options.timeout ?? DEFAULT_TIMEOUT_MS)
    for (;;) {
      try {
        return await this.#acquireOnce(name, { ...options, timeout: Math.max(0, deadline - clock.now()) }, known)
      } catch (error) {
        // The failed attempt has released whatever it had acquired, so an abort needs no more.
        options.signal?.throwIfAborted()
        const isLate = clock.now() + RETRY_DELAY_MS >= deadline
        if (isLate && isTroupeError(error, ...PLACE_LOST)) throw timeoutOf(name)
        if (isLate || !(isOutage(error) || isTroupeError(error, ...PLACE_LOST))) throw error
        known.watchesFirst ||= isTroupeError(error, 'FENCED', 'LEASE_LOST')
        await pause(this.#router, RETRY_DELAY_MS)
      }
    }
  }

  async #acquireOnce(name: string, options: AcquireOptions, known: KnownLock): Promise<Hold> {
    await new Promise<void>((resolve) => this.#throttle.pass(resolve))
    const call = callOf(options)
    await this.#router.whenReady(call)
    const { permits, of, wait, value, lockDelay, ttl, pauseLimit } = options
    const ready = pauseLimit === undefined ? undefined : this.#router.options.renewer?.ready()
    if (ready !== undefined) await (this.#router.own?.unlessAway(ready) ?? ready)
    const { clock } = this.#router
    const begun = clock.now()
    const { lease, granted } = SessionLease.begin(this.#router, this.#shardOf(name), known.ttlFor(ttl), call)
    // Only the locks of entities share a beat. An application may have so many that their burst would block the program.
    if (pauseLimit !== undefined) lease.beat = this.#beat
    // The requests of a dead holder may still be on their way, so its lock must expire for `lockDelay` to begin.
    if (lockDelay === 0) lease.note()
    granted.then(
      () => known.granted(clock.now() - begun),
      () => {},
    )
    try {
      const asked = { lock: name, lease: lease.id, permits, of, wait, delayMs: lockDelay, value }
      const [token] = await Promise.all([this.#waitForToken(asked, lease, call, known), granted])
      lease.lost.throwIfAborted()
      // Only a holder gets this help: a blocked program that waits should lose its place to one that can work.
      if (pauseLimit !== undefined) lease.delegate(pauseLimit)
      if (options.isTied === true) lease.makeEphemeral()
      return new NativeHold(this, name, token, lease)
    } catch (error) {
      // The end of the lease also removes its place in the queue of the lock.
      lease.end({}).catch(() => {})
      throw error
    }
  }

  observe(name: string, { signal }: { readonly signal?: AbortSignal }): AsyncIterable<LockStatus> {
    const follow = (source: AbortSignal | undefined): JoinedSignal => new JoinedSignal([source])
    const states = (end: AbortSignal): AsyncGenerator<LockStatus> => this.#states(name, { ...ENDLESS, signal: end })
    return endableStream({ follow }, signal, states)
  }

  async verify(name: string, token: bigint, options: CallOptions): Promise<boolean> {
    const value = this.#router.bodies.write((writer) => encodeVerify(writer, name, tokenNumber(token)))
    const answer = await this.#router.submit(onLock(ASK, name, value), options)
    return decodeCommandReply(answer).status === 'ok'
  }

  async lease({ ttl, ...options }: CallOptions & { readonly ttl: Millis }): Promise<LeaseHold> {
    checkTtl(ttl)
    await this.#router.whenReady(options)
    if (this.#router.isClosed) throw this.#router.closedError
    return new NativeLeaseHold(this.#router, ttl)
  }

  async locks(options: CallOptions): Promise<readonly LockStatus[]> {
    const found: LockStatus[] = []
    await readPages(this.#router, { encode: encodeLocks }, options, (answer) => {
      const { locks, hasMore } = decodeLocks(answer)
      for (const { name, state } of locks) found.push({ ...statusOf(name, state), ...waitersOf(state.waiters) })
      return hasMore ? locks.at(-1)?.name : undefined
    })
    return found.sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  /**
   * Releases a lock.
   *
   * @param to the value of the waiting candidate that gets the lock next
   */
  async letGo(name: string, lease: SessionLease, to: Uint8Array | undefined, options: CallOptions): Promise<void> {
    try {
      if (to !== undefined && !lease.isOver) await this.#passOn(name, lease, to, options)
    } catch (error) {
      // End the lease: if the handover has not happened, this process would keep a lock that it has given up.
      lease.end({}).catch(() => {})
      throw isTroupeError(error) ? givenUp(error) : error
    }
    await lease.end(options)
  }

  async #passOn(name: string, lease: SessionLease, to: Uint8Array, options: CallOptions): Promise<void> {
    const state = await this.#ask(name, options)
    // The newest place of a candidate in the queue of an office. If the candidate lost its lease and returned, its old
    // place remains until the old lease has ended.
    const next = state?.waiters.findLast(({ value }) => equalBytes(value, to))?.lease ?? 0
    const command = { lock: name, lease: lease.id, to: next }
    const value = this.#router.bodies.write((writer) => encodeLetGo(writer, command))
    await this.#router.submit(onLock(LET_GO, name, value), options)
  }

  /** Asks for the lock, and waits in its queue. Returns the token. */
  async #waitForToken(
    asked: AcquireCommand,
    lease: SessionLease,
    options: CallOptions,
    known: KnownLock,
  ): Promise<bigint> {
    const first = asked.wait && known.watchesFirst ? undefined : await this.#claim(asked, options)
    if (first !== undefined) return first
    const { clock } = this.#router
    const deadline = clock.now() + (options.timeout ?? DEFAULT_TIMEOUT_MS)
    const end = new JoinedSignal([lease.lost, options.signal])
    const giveUp = (): void => end.abort(timeoutOf(asked.lock))
    const timing = atDeadline(this.#router, deadline, () => this.#throttle.pass(giveUp))
    try {
      const call = { signal: end.signal, timeout: Number.POSITIVE_INFINITY }
      const news = { map: GRANT_MAP, key: `${lease.id}` }
      // The leader ends the lease of a waiting client that has no watch open, and cannot tell it. So ask again.
      let wasLost = false
      const onResumed = (): void => {
        wasLost = true
        this.#claim(asked, call).catch((error: unknown) => isTroupeError(error, 'FENCED') && lease.ended())
      }
      for await (const grant of this.#changes(asked.lock, news, call, onResumed)) {
        // See `FINAL_GRANT`. The last claim found the lease, and the watch has kept it since.
        if (grant?.type === 'set' && !wasLost) return grant.revision
        const token = await this.#claim(asked, callOf(call, timeLeft(deadline, clock.now())))
        if (token !== undefined) return token
      }
      throw timeoutOf(asked.lock)
    } finally {
      timing.cancel()
      end.release()
    }
  }

  /** Sends the request for a lock. Returns the token, or undefined if the client has to wait. */
  async #claim(asked: AcquireCommand, options: CallOptions): Promise<bigint | undefined> {
    const value = this.#router.bodies.write((writer) => encodeAcquire(writer, asked))
    try {
      const done = await this.#router.submit(onLock(ACQUIRE, asked.lock, value), options)
      return done.status === 'waiting' ? undefined : BigInt(done.revision)
    } catch (error) {
      if (!isTroupeError(error, 'CONFLICT')) throw error
      const of = Number(error.details.revision ?? 0)
      if (of === 0)
        throw new TroupeError('LOCKED', `the lock '${asked.lock}' is held: try again later, or wait for it`, {
          cause: error,
        })
      throw otherPermits(asked.lock, of, error)
    }
  }

  /** Yields the state of a lock now and after each change. */
  async *#states(name: string, options: CallOptions): AsyncGenerator<LockStatus> {
    for await (const change of this.#changes(name, { map: LOCK_MAP, key: name, isObserver: true }, options)) {
      if (change === undefined) yield statusOf(name, await this.#ask(name, options))
      else yield statusOf(name, change.type === 'set' ? decodeLockState(change.value) : undefined)
    }
  }

  /** Yields undefined once no change can be missed any more, then each change of this key in the lock's shard. */
  async *#changes(
    name: string,
    { key, ...watched }: { readonly map: string; readonly key: string; readonly isObserver?: boolean },
    options: CallOptions,
    onResumed?: () => void,
  ): AsyncGenerator<Change | undefined> {
    await this.#router.whenReady(options)
    const range = { ...watched, from: key, until: `${key}\0`, shard: this.#shardOf(name) }
    for (;;) {
      const signal = options.signal === undefined ? {} : { signal: options.signal }
      // The watch begins before the state is read, so that no change is missed in between.
      const { changes, first } = await standing((onStanding) =>
        watch(this.#router, range, { ...signal, onStanding, onResumed }),
      )
      let change = first
      try {
        yield undefined
        for (let next = await change; next.done !== true; next = await change) {
          change = changes.next()
          change.catch(() => {})
          yield next.value
        }
        return
      } catch (error) {
        if (!isTroupeError(error, 'COMPACTED')) throw error
      } finally {
        await changes.return?.()
      }
    }
  }

  /** Returns the shard of a lock. The driver must know the shards already. */
  #shardOf(name: string): number {
    const { map, key } = placeOfLock(name)
    return this.#router.shardOf(map, key)
  }

  async #ask(name: string, options: CallOptions): Promise<LockState | undefined> {
    const value = this.#router.bodies.write((writer) => encodeLockQuery(writer, name))
    const answer = await this.#router.submit(onLock(ASK, name, value), options)
    return decodeCommandReply(answer).status === 'ok' ? decodeLockState(answer.subarray(ANSWER_HEAD_BYTES)) : undefined
  }
}

/** How many replies of the cluster a lease must outlast at least, because its owner extends the lease by calls. */
const REPLIES = 4
const LONGEST_TTL_MS: Millis = 30_000

/** Remembers how fast the cluster answered for a lock, for the next time that this process asks for the lock. */
class KnownLock {
  /** The highest fencing token that this process has got for the lock. */
  token = 0n
  /**
   * Whether this process has lost a place in the lock's queue since it last got the lock. The leader removes a candidate
   * that has no watch open for 750 ms. So a distant process must open its watch before it asks.
   */
  watchesFirst = false
  #last: Millis = 0
  /**
   * The time that the cluster usually needs to grant a lease. One slow reply may be due to an election, so the faster
   * one of the last two counts.
   */
  #usual: Millis = 0

  /**
   * The time to live of the lease for the next attempt. With the requested one, a process that waits longer than that
   * for a reply would never get the lock.
   */
  ttlFor(asked: Millis): Millis {
    return Math.max(asked, Math.min(LONGEST_TTL_MS, REPLIES * this.#usual))
  }

  granted(after: Millis): void {
    this.#usual = Math.min(this.#last, after)
    this.#last = after
  }
}

/** A call that begins or ends its wait for a lock costs up to a millisecond. */
const TASKS_A_TURN = 32

/** Spreads a burst of work on locks over turns of the event loop, so that the held locks are renewed in between. */
class Throttle {
  readonly #scheduler: Scheduler
  readonly #waiting: (() => void)[] = []
  #passed = 0

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler
  }

  /** Runs a task now, or in a later turn. Tasks run in the order in which they came. */
  pass(task: () => void): void {
    if (this.#passed === TASKS_A_TURN) {
      this.#waiting.push(task)
      return
    }
    if (this.#passed++ === 0) this.#scheduler.defer(() => this.#nextTurn())
    task()
  }

  #nextTurn(): void {
    this.#passed = 0
    for (const task of this.#waiting.splice(0, TASKS_A_TURN)) this.pass(task)
  }
}

class NativeHold implements Hold {
  readonly name: string
  readonly token: bigint
  readonly #leases: NativeLeases
  readonly #lease: SessionLease

  constructor(leases: NativeLeases, name: string, token: bigint, lease: SessionLease) {
    this.#leases = leases
    this.name = name
    this.token = token
    this.#lease = lease
  }

  get lost(): AbortSignal {
    return this.#lease.lost
  }

  release({ to, ...options }: CallOptions & { readonly to?: Uint8Array }): Promise<void> {
    return this.#leases.letGo(this.name, this.#lease, to, options)
  }
}

/** The keys of a lease lie in several shards, and each shard has a session lease of its own. */
class NativeLeaseHold implements LeaseHold, Subscriber {
  readonly #router: Router
  readonly #ttl: Millis
  readonly #controller = new AbortController()
  readonly #leases = new Map<number, Promise<SessionLease>>()
  readonly #granted: SessionLease[] = []
  #rangedKeys: RangedKeys | undefined
  #isOver = false

  constructor(router: Router, ttl: Millis) {
    this.#router = router
    this.#ttl = ttl
    router.subscribers.add(this)
  }

  /** Ends the lease, even if it has no key and so no session lease yet. */
  driverClosed(cause: TroupeError): void {
    this.#lose(
      new TroupeError('LEASE_LOST', 'the lease ended with its driver: stop the work that relies on it', { cause }),
    )
  }

  /** Reads the signals of all session leases, because a lease compares the clock only when its signal is read. */
  get lost(): AbortSignal {
    for (const { lost } of this.#granted) if (lost.aborted) this.#lose(lost.reason)
    return this.#controller.signal
  }

  async set(map: string, key: string, value: Uint8Array, options: CallOptions): Promise<void> {
    this.lost.throwIfAborted()
    if (this.#isOver) throw new TroupeError('FENCED', 'the lease has ended: create a new one with `troupe.lease`')
    // Range shards keep no leases. Any hash shard will do, but all leases must choose the same one for a key.
    const shard = this.#router.shardOf(isRanged(map) ? '' : map, key)
    const lease = await this.#leaseOf(shard, options)
    lease.lost.throwIfAborted()
    try {
      await this.#write({ type: 'set', map, key, value }, lease, options)
    } catch (error) {
      if (!isTroupeError(error, 'FENCED')) throw error
      lease.ended()
      // The loss in another shard ends the lease in this one too.
      this.lost.throwIfAborted()
      throw error
    }
  }

  async end(options: CallOptions): Promise<void> {
    this.#isOver = true
    this.#router.subscribers.delete(this)
    // A shard that has refused to grant its lease has none to end.
    const leases = await Promise.allSettled(this.#leases.values())
    const granted = leases.flatMap((lease) => (lease.status === 'fulfilled' ? [lease.value] : []))
    await Promise.all(granted.map((lease) => lease.end(options)))
    if (!this.#controller.signal.aborted) await this.#rangedKeys?.deleteAll(options)
  }

  #write(change: ChangeEffect, lease: SessionLease, options: CallOptions): Promise<unknown> {
    const { map, key } = change
    if (isRanged(map)) {
      this.#rangedKeys ??= new RangedKeys(this.#router)
      return this.#rangedKeys.set(change, lease, options)
    }
    const value = this.#router.bodies.transaction([changePart(change), attachPart(map, key, lease.id)])
    return this.#router.submit(new Operation(LEASED_SET, { map, key, shard: lease.shard, value }), options)
  }

  #leaseOf(shard: number, options: CallOptions): Promise<SessionLease> {
    const known = this.#leases.get(shard)
    if (known !== undefined) return known
    const granted = SessionLease.grant(this.#router, shard, this.#ttl, options)
    this.#leases.set(shard, granted)
    granted.then(
      (lease) => {
        const { lost } = lease
        this.#granted.push(lease)
        // If the grant took longer than the lease lasts, the lease is over already.
        if (lost.aborted) this.#lose(lost.reason)
        else lost.addEventListener('abort', () => this.#lose(lost.reason), { once: true })
      },
      () => this.#leases.delete(shard),
    )
    return granted
  }

  /** Ends the lease in all shards, because it was lost in one of them. */
  #lose(reason: unknown): void {
    if (this.#controller.signal.aborted) return
    this.#controller.abort(reason)
    this.end({}).catch(() => {})
  }
}

function statusOf(name: string, state: LockState | undefined): LockStatus {
  const holders = (state?.holders ?? []).map(({ number, value, permits }) => ({
    token: BigInt(number),
    value,
    permits,
  }))
  return { name, holders, waiting: state?.waiting ?? 0 }
}

function onLock<Answer>(verb: Verb<Answer>, name: string, value: Uint8Array): Operation<Answer> {
  const { map, key } = placeOfLock(name)
  return new Operation(verb, { map, key, value })
}

function callOf({ signal, timeout }: CallOptions, limit: Millis | undefined = timeout): CallOptions {
  return {
    ...(signal === undefined ? {} : { signal }),
    ...(limit === undefined ? {} : { timeout: limit }),
  }
}

/**
 * The error of a handover that failed: the holder has given up the office, even if the named candidate does not get it.
 */
function givenUp(cause: TroupeError): TroupeError {
  const message = `${cause.message}; the office is given up anyway, and another candidate may be elected`
  return new TroupeError(cause.code, message, { details: cause.details, cause, outcome: 'unknown' })
}

function timeoutOf(lock: string): TroupeError {
  return new TroupeError(
    'TIMEOUT',
    `the lock '${lock}' was still held when the timeout passed: try again, or allow more time`,
  )
}

function checkTtl(ttl: Millis): void {
  if (!(ttl >= LEAST_TTL_MS)) throw badArgument('ttl', `a number of milliseconds of at least ${LEAST_TTL_MS}`, ttl)
}
