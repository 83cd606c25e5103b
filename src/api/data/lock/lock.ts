/** Locks, semaphores, and leases with attached keys. */

import { badArgument, checkFlag, checkInteger } from '../../../base/argument.ts'
import { checkedDuration, type Duration } from '../../../base/duration.ts'
import { LOCK_DELAY_LIMIT_MS, LOCK_SHARES, LOCK_VALUE_LIMIT_BYTES } from '../../../base/limit.ts'
import type { Millis, TimePorts } from '../../../base/time.ts'
import type { ValueCodec } from '../../../base/value/codec.ts'
import { publicCalls } from '../../../call/public-call.ts'
import type { AcquireOptions, CallOptions, Fence, Hold, LockStatus, Locks } from '../../../contract/contract.ts'
import type { CompleteDriver } from '../../../contract/middleware/complete.ts'
import { CALL_OPTIONS, type Checked, checkedCall, NO_OPTIONS } from '../call.ts'
import { checkBound, checkKey, checkKeyOf, checkValue } from '../key.ts'
import type { Definitions } from '../map/definitions.ts'
import type { MapDefinition } from '../map/map.ts'
import type { Trimmer } from '../map/trimmer.ts'
import type { WriteQueues } from '../map/write-queue.ts'
import { checkStrongMap } from '../name.ts'
import { unreadable, whenValid } from '../schema.ts'

/** Options of a lock. */
export interface LockOptions extends CallOptions<Duration> {
  /**
   * How long this process may be out of touch with the cluster before it loses the lock. Default `'10s'`, at least
   * `'1s'`. If the cluster needs more than a quarter of this time to reply, the time is longer, at most `'30s'`.
   */
  readonly ttl?: Duration
  /**
   * How long the lock stays closed after its holder was lost, because the lost holder may still be writing. Default 0,
   * at most a day.
   */
  readonly lockDelay?: Duration
  /**
   * Whether the call waits for the lock; default true. If false, the call fails with `LOCKED` when the lock is held.
   * `timeout` bounds the wait, and is `'15s'` by default.
   */
  readonly wait?: boolean
  /** A value of up to 1 KiB by which others recognise the holder, in `observe` and `locks`. */
  readonly value?: unknown
  /** A key in whose shard the lock lives. By default the lock's own name decides on the shard. */
  readonly with?: LockPlace
}

/**
 * A key with which a lock shares its shard. A write with the lock as `fence` then takes one round trip, not three.
 * The place is part of the lock's name: the
 * same name beside another key is another lock.
 */
export interface LockPlace {
  readonly map: { readonly name: string }
  readonly key: string
}

/** Options of a lock that several readers can share. */
export interface ReadWriteLockOptions extends LockOptions {
  /**
   * Whether the lock is shared with other holders that also set this option. A reader does not overtake a process that
   * waits for exclusive access. Default false.
   */
  readonly shared?: boolean
}

/**
 * A lock that this process holds. Pass it as `fence` to a write: the write succeeds only while the lock is held.
 */
export interface Lock extends AsyncDisposable {
  /** The full name: `name@map#key` if the option `with` was set. */
  readonly name: string
  /** The fencing token. It grows with every grant of this name, across all holders and failures. */
  readonly token: bigint
  /** The name and the token of the lock as one printable string, to send along with a request. See `readSequencer`. */
  readonly sequencer: string
  /** Aborts with `LEASE_LOST` when the lock is lost, before another process can get it. */
  readonly signal: AbortSignal
  /**
   * Releases the lock. Resolves even if the lock was lost already. If this rejects, the lock becomes free when the
   * cluster can be reached again, at the latest after its `ttl`.
   */
  release(options?: CallOptions<Duration>): Promise<void>
  /** Like `release`, but never rejects, so that `await using` cannot replace the result of the work. */
  [Symbol.asyncDispose](): Promise<void>
}

/** The holders of a lock, and how many calls wait for it. */
export interface LockState {
  /** The name of the lock, semaphore or office. */
  readonly name: string
  /** The holders with their tokens and the values that they passed as `value`. One without a value names its `program`. */
  readonly holders: readonly {
    readonly token: bigint
    readonly value: unknown
    readonly permits: number
    readonly program?: string
  }[]
  /** How many calls wait for the lock. */
  readonly waiting: number
  /** The first of these calls, in their order and named like the holders. Only `cluster.locks` lists them. */
  readonly waiters?: readonly { readonly value: unknown; readonly program?: string }[]
}

/** A lease to which keys of maps can be attached. The keys are deleted when it ends. */
export interface Lease extends AsyncDisposable {
  /** Aborts with `LEASE_LOST` when the lease is lost, before its keys are deleted. */
  readonly signal: AbortSignal
  /**
   * Writes a key of any strong map and attaches it to the lease: the key is deleted when the lease ends, and has no
   * `ttl`. A later write without a lease keeps the key, and a write by another lease attaches it to that one. Rejects
   * with `LEASE_LOST` when the lease is lost.
   */
  set<Value, Input>(
    map: MapDefinition<Value, Input>,
    key: string,
    value: Input,
    options?: CallOptions<Duration>,
  ): Promise<void>
  /** Ends the lease and deletes its keys. Resolves even if the lease was lost before. */
  end(options?: CallOptions<Duration>): Promise<void>
  /** Like `end`, but never rejects. The keys are deleted at the latest after the `ttl`. */
  [Symbol.asyncDispose](): Promise<void>
}

export interface LockParts {
  readonly driver: CompleteDriver
  readonly codec: ValueCodec
  /** Has the name of the program, which its locks have in the place of a `value`. */
  readonly program?: { readonly name: string } | undefined
}

const TTL_MS: Millis = 10_000
/** The default wait outlasts the default ttl, so that it gets the lock of a dead holder. */
const WAIT_MS: Millis = 15_000
/** A lock without a `value` stores an object with only this member, which has the name of its program. */
const PROGRAM = 'troupe/program'
const LEAST_TTL_MS: Millis = 1000
const LOCK_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'ttl', 'lockDelay', 'wait', 'value', 'with'])
const READ_WRITE_OPTIONS: ReadonlySet<string> = new Set([...LOCK_OPTIONS, 'shared'])
const LEASE_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'ttl'])

export async function acquireLock(
  parts: LockParts,
  name: string,
  given: ReadWriteLockOptions,
  terms: Pick<AcquireOptions, 'isTied' | 'pauseLimit'> = {},
): Promise<Lock> {
  const options = checkedCall('troupe.lock', given, READ_WRITE_OPTIONS)
  const { shared = false, ...rest } = options
  checkFlag('shared', shared)
  const permits = shared ? 1 : LOCK_SHARES
  return new HeldLock(
    await acquire(
      { locks: parts.driver.locks, codec: parts.codec, program: parts.program },
      name,
      { permits, of: LOCK_SHARES, ...terms },
      rest,
    ),
  )
}

export async function acquireSemaphore(
  parts: LockParts,
  name: string,
  permits: number,
  given: LockOptions,
): Promise<Lock> {
  const options = checkedCall('troupe.semaphore', given, LOCK_OPTIONS)
  checkInteger('permits', permits, 1, LOCK_SHARES - 1)
  return new HeldLock(
    await acquire(
      { locks: parts.driver.locks, codec: parts.codec, program: parts.program },
      name,
      { permits: 1, of: permits },
      options,
    ),
  )
}

export async function acquire(
  { locks, codec, program }: Omit<LockParts, 'driver'> & { readonly locks: Pick<Locks, 'acquire'> },
  name: string,
  share: Pick<AcquireOptions, 'permits' | 'of' | 'isTied' | 'pauseLimit'>,
  options: Checked<LockOptions>,
): Promise<Hold> {
  const {
    ttl = TTL_MS,
    lockDelay = 0,
    wait = true,
    value = program === undefined ? null : { [PROGRAM]: program.name },
    signal,
    timeout = wait ? WAIT_MS : undefined,
  } = options
  const ttlMs = checkedDuration('ttl', ttl, LEAST_TTL_MS)
  const lockDelayMs = checkedDuration('lockDelay', lockDelay, 0, LOCK_DELAY_LIMIT_MS)
  checkFlag('wait', wait)
  return locks.acquire(lockName(name, options.with), {
    ...share,
    ttl: ttlMs,
    lockDelay: lockDelayMs,
    wait,
    value: codec.encode(value, LOCK_VALUE_LIMIT_BYTES),
    ...(signal === undefined ? {} : { signal }),
    ...(timeout === undefined ? {} : { timeout }),
  })
}

/** The full name of a lock: its name, followed by the map and key of the option `with`. */
export function lockName(name: string, place: LockPlace | undefined): string {
  if (name === '') throw badArgument('the name of a lock', 'a string of at least 1 character', name)
  checkBound('the name of a lock', name)
  if (place === undefined) return name
  if (typeof place?.map?.name !== 'string' || typeof place.key !== 'string') {
    throw badArgument('with', '{ map, key } with the result of defineMap() and a string', place)
  }
  const { map, key } = place
  if (name.includes('@')) throw badArgument('the name of a lock that has `with`', "a string without '@'", name)
  const full = `${name}@${map.name.slice(map.name.lastIndexOf('@') + 1)}#${key}`
  checkKey(full)
  return full
}

/**
 * Runs `use` while holding a lock, then releases it. An error of the release is ignored, so that the caller gets the
 * result of `use`.
 */
export async function useHeld<Held extends AsyncDisposable, Result>(
  acquired: Promise<Held>,
  use: (held: Held) => Result | Promise<Result>,
): Promise<Result> {
  const held = await acquired
  try {
    return await use(held)
  } finally {
    await held[Symbol.asyncDispose]()
  }
}

export async function openLease(
  parts: {
    readonly trimmer: Pick<Trimmer, 'written'>
    readonly writes: WriteQueues
    readonly definitions?: Pick<Definitions, 'use'> | undefined
  } & LockParts &
    TimePorts,
  given: CallOptions<Duration> & { readonly ttl?: Duration },
): Promise<Lease> {
  const options = checkedCall('troupe.lease', given, LEASE_OPTIONS)
  const { ttl = TTL_MS, ...call } = options
  const ttlMs = checkedDuration('ttl', ttl, LEAST_TTL_MS)
  const lease = await parts.driver.leases.lease({ ...call, ttl: ttlMs })
  const end = async (given: CallOptions<Duration> = NO_OPTIONS): Promise<void> => {
    const endOptions = checkedCall('lease.end', given, CALL_OPTIONS)
    return lease.end(endOptions)
  }
  return publicCalls<Lease>({
    get signal() {
      return lease.lost
    },
    set: async (map, key, value, given = NO_OPTIONS) => {
      checkStrongMap('map', map)
      checkKeyOf(map.name, key)
      const setOptions = checkedCall('lease.set', given, CALL_OPTIONS)
      checkValue(key, value)
      const { name, schema } = map
      const codec = parts.codec.for(map)
      const encode = (valid: unknown): Uint8Array => codec.encode(valid)
      const put = (bytes: Uint8Array, options: CallOptions): Promise<void> => {
        const send = (left: CallOptions): Promise<void> => lease.set(name, key, bytes, left)
        return (parts.definitions?.use(map)?.call(options, send) ?? send(options)).finally(() =>
          parts.trimmer.written(map),
        )
      }
      const bytes =
        schema === undefined ? encode(value) : whenValid({ schema, codec }, value, `the value for '${key}'`, encode)
      return parts.writes.enter({ map: name, key, value: bytes, options: setOptions, hasSteps: true }, parts, put)
    },
    end,
    [Symbol.asyncDispose]: () => end().catch(() => undefined),
  })
}

export function lockState({ codec }: LockParts, { name, holders, waiting, waiters }: LockStatus): LockState {
  const decoded = <Claim extends { readonly value: Uint8Array }>(claim: Claim) => {
    try {
      const value = codec.decode(claim.value)
      const program: unknown = Object(value)[PROGRAM]
      return typeof program === 'string' ? { ...claim, value: null, program } : { ...claim, value }
    } catch (error) {
      return unreadable({ ...claim }, error)
    }
  }
  return { name, holders: holders.map(decoded), waiting, ...(waiters && { waiters: waiters.map(decoded) }) }
}

export class HeldLock implements Lock {
  static {
    publicCalls(HeldLock.prototype)
  }

  readonly name: string
  readonly token: bigint
  readonly #hold: Hold

  constructor(hold: Hold) {
    this.name = hold.name
    this.token = hold.token
    this.#hold = hold
  }

  get sequencer(): string {
    return sequencerOf(this)
  }

  get signal(): AbortSignal {
    return this.#hold.lost
  }

  async release(given: CallOptions<Duration> = NO_OPTIONS): Promise<void> {
    const options = checkedCall('lock.release', given, CALL_OPTIONS)
    return this.#hold.release(options)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#hold.release(NO_OPTIONS).catch(() => undefined)
  }
}

const SEQUENCER = /^([1-9]\d{0,15})\.([!-~]{1,16384})$/

/** Writes a fence as `token.name` in printable ASCII. */
function sequencerOf({ name, token }: Fence): string {
  return `${token}.${encodeURIComponent(name)}`
}

/**
 * Reads the sequencer of a lock. Keep the highest token that you have seen of each name, and refuse requests with a
 * lower one. Or pass the result as `fence` to a write or to `troupe.verify`.
 *
 * @throws TroupeError `INVALID_ARGUMENT` if the text is no sequencer
 * @example
 * const fence = readSequencer(String(request.headers['x-fence']))
 */
export function readSequencer(text: string): Fence {
  const [, token, name] = (typeof text === 'string' && SEQUENCER.exec(text)) || []
  if (token === undefined || name === undefined) throw noSequencer(text)
  try {
    return { name: decodeURIComponent(name), token: BigInt(token) }
  } catch (cause) {
    throw noSequencer(text, cause)
  }
}

function noSequencer(text: unknown, cause?: unknown): Error {
  return badArgument('the sequencer', "the text of `lock.sequencer`, such as '7.nightly'", text, { cause })
}
