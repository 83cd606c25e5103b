/** Elects one of several candidates to an office, and runs a task wherever the office is held. */

import { checkFunction } from '../../../base/argument.ts'
import type { Duration } from '../../../base/duration.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { LOCK_VALUE_LIMIT_BYTES } from '../../../base/limit.ts'
import type { TimePorts } from '../../../base/time.ts'
import { JoinedSignal } from '../../../call/aborts.ts'
import { mapStream } from '../../../call/map-stream.ts'
import { publicCalls } from '../../../call/public-call.ts'
import { isOutage } from '../../../call/retry.ts'
import type { CallOptions, Hold } from '../../../contract/contract.ts'
import { CALL_OPTIONS, checkedCall, NO_OPTIONS } from '../call.ts'
import type { HotReload } from '../hot-reload.ts'
import { checkBound } from '../key.ts'
import type { HandleParts } from '../map/map-handle.ts'
import { orderlyEnd } from '../stream.ts'
import { within } from '../waiting.ts'
import {
  acquire,
  HeldLock,
  type Lock,
  type LockParts,
  type LockPlace,
  type LockState,
  lockName,
  lockState,
} from './lock.ts'

/** Options of an election. */
export interface CampaignOptions extends CallOptions<Duration> {
  /**
   * How long this process may be out of touch with the cluster before it loses the office. Default `'10s'`, at least
   * `'1s'`.
   */
  readonly ttl?: Duration
  /** The name of this candidate for `observe` and `handover`, up to 1,000 bytes. Default `''`. */
  readonly candidate?: string
  /** A key whose shard also keeps the office. By default the office's own name decides on the shard. */
  readonly with?: LockPlace
}

/** Options of `troupe.observe`. */
export interface ObserveOptions {
  /** Ends the loop over the states when it aborts. The loop then throws the signal's reason. */
  readonly signal?: AbortSignal
  /** The option `with` of the lock or office, if it was acquired with one. */
  readonly with?: LockPlace
}

/** An office that this process holds: a {@link Lock} that can be handed over. */
export interface Office extends Lock {
  /** Gives up the office. The next candidate in line gets it. */
  resign(options?: CallOptions<Duration>): Promise<void>
  /**
   * Hands the office over to this candidate, or to the next in line if that candidate is not waiting. If this rejects,
   * the office is given up nevertheless, and any waiting candidate may get it, at the latest after the `ttl`.
   */
  handover(candidate: string, options?: CallOptions<Duration>): Promise<void>
}

const CAMPAIGN_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'ttl', 'candidate', 'with'])
const OBSERVE_OPTIONS: ReadonlySet<string> = new Set(['signal', 'with'])
const ALONE = { permits: 1, of: 1 }

export async function campaign(parts: LockParts, name: string, options: CampaignOptions): Promise<Office> {
  return new HeldOffice(await elected(parts, name, options), parts)
}

async function elected(parts: LockParts, name: string, given: CampaignOptions): Promise<Hold> {
  const options = checkedCall('troupe.campaign', given, CAMPAIGN_OPTIONS)
  // Without a `timeout`, a campaign waits until it is won or aborted.
  const { candidate = '', timeout = Number.POSITIVE_INFINITY, ...rest } = options
  checkBound('candidate', candidate)
  const { driver, codec } = parts
  return acquire({ locks: driver.elections, codec }, name, ALONE, { ...rest, timeout, value: candidate })
}

/** Yields the state of a lock or office now and after each change. */
export function observe(
  parts: LockParts & Pick<HandleParts, 'ending'>,
  name: string,
  given: ObserveOptions,
): AsyncIterable<LockState> {
  const options = checkedCall('troupe.observe', given, OBSERVE_OPTIONS)
  const { with: place, ...call } = options
  const { elections } = parts.driver
  const full = lockName(name, place)
  return mapStream(
    () => elections.observe(full, call),
    (status) => lockState(parts, status),
    orderlyEnd(parts.ending),
  )
}

/**
 * Runs `task` while this process holds the office. After a loss of the office, this process campaigns and runs the task
 * again, until the task returns or the signal aborts. A task that knows of the loss may return or throw because of it,
 * so its result is ignored.
 */
async function runSingleton<Result>(
  parts: LockParts & TimePorts,
  name: string,
  task: (office: Office) => Result | Promise<Result>,
  options: CampaignOptions,
): Promise<Result> {
  checkFunction('task', task)
  const { signal } = options
  for (;;) {
    const hold = await elected(parts, name, options)
    const either = new JoinedSignal([hold.lost, signal])
    const office = new HeldOffice(hold, parts, either.signal)
    const served = serve(office, task).finally(() => either.release())
    try {
      const result = await within(served, `the task of '${name}'`, { signal }, parts)
      if (!(office.isLost && office.isWatched)) return result
    } catch (error) {
      if (signal?.aborted === true || !office.isLost) throw error
      if (!(office.isWatched || isOfLoss(error))) throw error
    }
  }
}

/**
 * Runs a singleton until a reloaded module runs one with the same name. The replaced call then settles only when its
 * Troupe ends, because its caller expects no other error.
 */
export async function runReplaceableSingleton<Result>(
  parts: LockParts & TimePorts & { readonly hotReload?: HotReload | undefined; readonly ending: AbortSignal },
  name: string,
  task: (office: Office) => Result | Promise<Result>,
  given: CampaignOptions,
): Promise<Result> {
  const { hotReload, ending } = parts
  if (hotReload === undefined) return runSingleton(parts, name, task, given)
  const options = checkedCall('troupe.campaign', given, CAMPAIGN_OPTIONS)
  const replaced = new TroupeError('CLOSED', `a reloaded module has replaced the task of '${name}'`)
  const either = new JoinedSignal([options.signal])
  const ended = hotReload.add(`singleton ${name}`, () => either.abort(replaced))
  try {
    return await runSingleton(parts, name, task, { ...options, signal: either.signal })
  } catch (error) {
    if (either.signal.reason !== replaced) throw error
  } finally {
    ended()
    either.release()
  }
  return within(new Promise(() => {}), 'a replaced singleton', { signal: ending }, parts)
}

/** Keeps the office until the task has ended, even if the caller no longer waits for it. */
async function serve<Result>(office: HeldOffice, task: (office: Office) => Result | Promise<Result>): Promise<Result> {
  try {
    return await task(office)
  } finally {
    // After the office was released, its loss can no longer be detected.
    office.settleLoss()
    await office.resign().catch(() => undefined)
  }
}

const MOST_CAUSES = 16

/** Whether a task has ended because of a lost office or an outage. That may be the cause of another error. */
function isOfLoss(thrown: unknown): boolean {
  let error = thrown
  for (let depth = 0; depth < MOST_CAUSES; depth++) {
    if (isTroupeError(error, 'FENCED', 'LEASE_LOST')) return true
    if (isOutage(error) && !isTroupeError(error, 'OVERLOADED')) return true
    if (typeof error !== 'object' || error === null || !('cause' in error)) return false
    error = error.cause
  }
  return false
}

class HeldOffice extends HeldLock implements Office {
  static {
    publicCalls(HeldOffice.prototype)
  }

  readonly #holder: Hold
  readonly #codec: LockParts['codec']
  /** Aborts when the office is lost or when the caller's signal aborts. */
  readonly #either: AbortSignal | undefined
  /** Whether the task has read the office's `signal`, so that it may know that the office was lost. */
  isWatched = false
  #isLost = false

  constructor(hold: Hold, { codec }: LockParts, either?: AbortSignal) {
    super(hold)
    this.#holder = hold
    this.#codec = codec
    this.#either = either
  }

  /** Whether the office was lost before it was given up. */
  get isLost(): boolean {
    return this.#isLost
  }

  settleLoss(): void {
    this.#isLost = this.#holder.lost.aborted
  }

  override get signal(): AbortSignal {
    this.isWatched = true
    // Read `lost` each time, because its getter checks the clock: after a pause of the process no timer has fired yet.
    const { lost } = this.#holder
    return this.#either ?? lost
  }

  resign(options: CallOptions<Duration> = NO_OPTIONS): Promise<void> {
    return this.release(options)
  }

  async handover(candidate: string, given: CallOptions<Duration> = NO_OPTIONS): Promise<void> {
    const options = checkedCall('office.handover', given, CALL_OPTIONS)
    checkBound('candidate', candidate)
    return this.#holder.release({ ...options, to: this.#codec.encode(candidate, LOCK_VALUE_LIMIT_BYTES) })
  }
}
