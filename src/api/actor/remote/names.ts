/** Names that one actor in the whole cluster can have. */

import { badArgument } from '../../../base/argument.ts'
import { type Pauses, pauseLength } from '../../../base/backoff.ts'
import type { Duration } from '../../../base/duration.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { JoinedSignal } from '../../../call/aborts.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { CALL_OPTIONS, checkedCall } from '../../data/call.ts'
import { acquireLock, type Lock, type LockParts } from '../../data/lock/lock.ts'
import { endOfCall, within } from '../../data/waiting.ts'
import type { ActorRef } from '../process/actor-ref.ts'
import { ENVELOPE, Envelope } from '../process/envelope.ts'
import { referredTarget, targetOf } from '../process/reference.ts'
import type { Monitor, Target } from '../process/target.ts'
import type { ActorPeers } from './peers.ts'

/** How long the name of an actor stays taken while its program hangs or is cut off. */
const TTL_MS: Millis = 5000
/**
 * How long to wait for a name whose holder has ended, before looking at the holder again. The time doubles with each
 * attempt, because a slow cluster may need longer to answer.
 */
const TIMEOUTS: Pauses = { firstMs: 1000, longestMs: Number.POSITIVE_INFINITY }
const PREFIX = 'troupe/actor/'

export class GlobalNames {
  readonly #programs: ActorPeers
  readonly #parts: LockParts
  readonly #held = new Map<string, ActorRef>()

  /** @param driver its locks decide who has a name */
  constructor(programs: ActorPeers, driver: LockParts['driver']) {
    this.#programs = programs
    this.#parts = { driver, codec: programs.codec }
  }

  /** Gives a cluster-wide name to an actor until it ends, or until this program loses the cluster. */
  register(name: string, actor: ActorRef, options: CallOptions<Duration>): Promise<Lock> {
    const target = targetOf(actor, 'actor')
    return this.#call(`register('${name}')`, options, async (signal) => {
      const lock = await this.#acquire(lockName(name), actor, signal)
      if (!signal.aborted) {
        this.#held.set(name, actor)
        return heldBy(target, lock, () => this.#held.get(name) === actor && this.#held.delete(name))
      }
      await lock[Symbol.asyncDispose]()
      throw signal.reason
    })
  }

  /** Returns the actor to which this program has given the name. */
  held(name: string): ActorRef | undefined {
    return this.#held.get(name)
  }

  lookup(name: string, options: CallOptions<Duration>): Promise<ActorRef | undefined> {
    return this.#call(`lookup('${name}')`, options, async (signal) => {
      const actor = await this.#holder(lockName(name), signal)
      return actor !== undefined && (await this.#programs.runs(actor)) ? actor : undefined
    })
  }

  /** Runs a call about a name, and ends the work when the caller does not wait any more. */
  async #call<Result>(
    what: string,
    given: CallOptions<Duration>,
    work: (signal: AbortSignal) => Promise<Result>,
  ): Promise<Result> {
    const options = checkedCall(what, given, CALL_OPTIONS)
    const { world } = this.#programs
    const ending = new JoinedSignal([options.signal])
    try {
      const done = this.#programs.join().then(() => work(ending.signal))
      return await within(done, `\`${what}\``, endOfCall(world, options), world)
    } finally {
      ending.abort(undefined)
      ending.release()
    }
  }

  async #acquire(name: string, actor: ActorRef, signal: AbortSignal): Promise<Lock> {
    for (let attempt = 0; ; attempt++) {
      try {
        const wait = attempt === 0 ? { wait: false } : { timeout: pauseLength(TIMEOUTS, attempt - 1) }
        return await acquireLock(this.#parts, name, { ...wait, ttl: TTL_MS, value: actor, signal }, { isTied: true })
      } catch (error) {
        if (!isTroupeError(error, 'LOCKED', 'TIMEOUT')) throw error
      }
      const holder = await this.#holder(name, signal)
      if (holder !== undefined && (await this.#programs.runs(holder))) throw taken(name.slice(PREFIX.length), holder)
      // Try again: the actor that holds the name has ended, and the cluster frees the name soon, at the latest when the
      // lease of its program expires.
    }
  }

  async #holder(name: string, signal: AbortSignal): Promise<ActorRef | undefined> {
    const { driver, codec } = this.#parts
    for await (const { holders } of driver.elections.observe(name, { signal })) {
      const value = holders[0] === undefined ? undefined : codec.decode(holders[0].value)
      const isActor = typeof value === 'object' && value !== null && referredTarget(value) !== undefined
      return isActor ? (value as ActorRef) : undefined
    }
    return undefined
  }
}

/** Releases the lock when the actor ends, and ends the actor when the lock is lost: another actor may get the name. */
function heldBy(target: Target, lock: Lock, released: () => void): Lock {
  const { name, token, sequencer, signal } = lock
  const lost = (): void => {
    target.exit(undefined, signal.reason)
    // An actor that traps exits, such as a supervisor, survives the signal.
    target.deliver(new Envelope(ENVELOPE.stop, '', signal.reason))
  }
  const monitor: Monitor = { target, down: () => void release() }
  const leave = (): void => {
    signal.removeEventListener('abort', lost)
    target.removeMonitor(monitor)
    released()
  }
  const release = (): Promise<void> => {
    leave()
    return lock[Symbol.asyncDispose]()
  }
  if (signal.aborted) lost()
  else signal.addEventListener('abort', lost, { once: true })
  target.addMonitor(monitor)
  return {
    name,
    token,
    sequencer,
    signal,
    release: (options) => {
      leave()
      return lock.release(options)
    },
    [Symbol.asyncDispose]: release,
  }
}

function lockName(name: string): string {
  if (typeof name !== 'string' || name === '') throw badArgument('name', 'a string of at least 1 character', name)
  return `${PREFIX}${name}`
}

function taken(name: string, actor: ActorRef): TroupeError {
  return new TroupeError(
    'CONFLICT',
    `the name '${name}' belongs to the actor ${actor.id}: stop that actor, or choose another name`,
    { details: { name, actor } },
  )
}
