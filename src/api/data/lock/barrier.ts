/** Latches, barriers and one-time tasks, which keep their state in maps. */

import { checkFunction, checkInteger } from '../../../base/argument.ts'
import type { Duration } from '../../../base/duration.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { JoinedSignal } from '../../../call/aborts.ts'
import { atDeadline } from '../../../call/deadlines.ts'
import { standing } from '../../../call/standing.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { CALL_OPTIONS, checkedCall, NO_OPTIONS } from '../call.ts'
import { defineMap, type TroupeMap } from '../map/map.ts'
import { type HandleParts, MapHandle } from '../map/map-handle.ts'
import { endOfCall, retryOutages, within } from '../waiting.ts'
import { acquireLock, type LockParts, useHeld } from './lock.ts'

/** A latch: it opens after a number of steps, and stays open. */
export interface Latch {
  /** Counts one step, and resolves with the number of remaining steps. */
  countDown(options?: CallOptions<Duration>): Promise<number>
  /** Resolves when all steps are done. Without a `timeout` it waits without limit. */
  wait(options?: CallOptions<Duration>): Promise<void>
}

/** A barrier: it lets a number of parties continue together, round after round. */
export interface Barrier {
  /**
   * Resolves when as many parties have arrived as the barrier requires. Then the next round begins. Without a `timeout`
   * it waits without limit. A party that stops waiting no longer counts.
   *
   * The barrier counts arrivals, not parties: if a process dies while it waits, its arrival still counts, and it counts
   * twice if it arrives again in the same round.
   */
  arrive(options?: CallOptions<Duration>): Promise<void>
}

interface Round {
  readonly round: number
  readonly arrived: number
}

/** The outcome of a one-time task. JSON omits a `result` that is undefined, so one that cannot be stored needs a mark. */
interface Kept {
  readonly result?: unknown
  readonly isLost?: true
}

const latches = defineMap<number>('troupe/latch')
const barriers = defineMap<Round>('troupe/barrier')
const results = defineMap<Kept>('troupe/once')
type MeetingParts = HandleParts & LockParts

const FIRST: Round = { round: 0, arrived: 0 }
const LOST: Kept = { isLost: true }

/**
 * Returns the latch with this name.
 *
 * @param count the number of steps until the latch opens; if processes pass different numbers, that of the first step
 * counts
 */
export function latch(parts: HandleParts, name: string, count: number): Latch {
  checkInteger('count', count, 1)
  const map = new MapHandle(latches, parts)
  return {
    countDown: async (given = NO_OPTIONS) => {
      const options = checkedCall('latch.countDown', given, CALL_OPTIONS)
      return (await map.update(name, (left = count) => Math.max(0, left - 1), options)).value
    },
    wait: async (given = NO_OPTIONS) => {
      const options = checkedCall('latch.wait', given, CALL_OPTIONS)
      return until(parts, { map, key: name }, (left) => left === 0, options)
    },
  }
}

export function barrier(parts: MeetingParts, name: string, count: number): Barrier {
  checkInteger('count', count, 1)
  const map = new MapHandle(barriers, parts)
  return {
    arrive: async (given = NO_OPTIONS) => {
      const options = checkedCall('barrier.arrive', given, CALL_OPTIONS)
      const deadline = parts.clock.now() + (options.timeout ?? Number.POSITIVE_INFINITY)
      const left = (): CallOptions => ({ ...options, timeout: Math.max(1, deadline - parts.clock.now()) })
      const mine = await arriveIn(parts, { map, key: name }, count, left)
      try {
        await until(parts, { map, key: name }, (now) => (now?.round ?? 0) > mine, left())
      } catch (error) {
        const leave = (now = FIRST): Round => (now.round === mine ? { ...now, arrived: now.arrived - 1 } : now)
        const leaving = retryOutages(parts, {}, (call) => map.update(name, leave, call))
        const gone = await within(leaving, 'leaving', endOfCall(parts, {}), parts).catch(() => undefined)
        // If the barrier's round was completed at this moment, this arrival was part of the round.
        if ((gone?.value.round ?? mine) === mine) throw error
      }
    },
  }
}

/**
 * Counts an arrival at the barrier, and resolves with the number of its round. After a lost answer, the method asks
 * whether the arrival was counted.
 */
async function arriveIn(
  parts: MeetingParts,
  { map, key }: { readonly map: TroupeMap<Round>; readonly key: string },
  count: number,
  left: () => CallOptions,
): Promise<number> {
  let mine = 0
  const arrive = ({ round, arrived } = FIRST): Round => {
    mine = round
    return arrived + 1 >= count ? { round: round + 1, arrived: 0 } : { round, arrived: arrived + 1 }
  }
  for (;;) {
    try {
      await retryOutages(parts, left(), (call) => map.update(key, arrive, call))
      return mine
    } catch (error) {
      if (!isTroupeError(error, 'OUTCOME_UNKNOWN')) throw error
      const outcome = await parts.driver.outcome(String(error.details.operationId), {}).catch(() => 'unknown')
      if (outcome === 'committed') return mine
      if (outcome === 'unknown') throw error
    }
  }
}

export async function once<Result>(
  parts: MeetingParts,
  name: string,
  task: () => Result | Promise<Result>,
  given: CallOptions<Duration>,
): Promise<Result> {
  const options = checkedCall('troupe.once', given, CALL_OPTIONS)
  checkFunction('task', task)
  const { signal, timeout = Number.POSITIVE_INFINITY } = options
  const end = { signal, deadline: parts.clock.now() + timeout, outcome: 'unknown' } as const
  const map = new MapHandle(results, parts)
  const known = await retryOutages(parts, options, (call) => map.get(name, call))
  const resultIn = (kept: Kept): Result => {
    if (kept.isLost !== true) return kept.result as Result
    throw new TroupeError(
      'UNSERIALIZABLE',
      `the task of '${name}' has run, but its result could not be stored: return plain data of at most 1 MiB, or nothing. Catch this error if you need no result`,
      { outcome: 'unknown' },
    )
  }
  if (known !== undefined) return resultIn(known.value)
  // A task may block the event loop for hours, as a synchronous migration does.
  const lock = acquireLock(
    parts,
    `troupe/once/${name}`,
    { ...options, timeout },
    { pauseLimit: Number.POSITIVE_INFINITY },
  )
  const done = useHeld(lock, async () => {
    const earlier = await retryOutages(parts, {}, (call) => map.get(name, call))
    return earlier === undefined ? keep(parts, { map, key: name }, await task()) : resultIn(earlier.value)
  })
  // A caller that stops waiting does not end the task: the task keeps the lock, and its result counts.
  return within(done, `the task of '${name}'`, end, parts)
}

/**
 * Stores the result of a task that has run. The process keeps trying during an outage, because the next caller would
 * run the task again. If this process lost its lock and another one has stored a result first, that result counts for
 * all.
 */
async function keep<Result>(
  parts: MeetingParts,
  { map, key }: { readonly map: TroupeMap<Kept>; readonly key: string },
  result: Result,
  kept: Kept = storable(parts, result),
): Promise<Result> {
  try {
    await retryOutages(parts, {}, (call) => map.set(key, kept, { ...call, ifRevision: 0n }))
    return result
  } catch (error) {
    // An engine may refuse more than the codec does, for example if it stores JSON.
    if (kept !== LOST && isTroupeError(error, 'UNSERIALIZABLE', 'TOO_LARGE'))
      return keep(parts, { map, key }, result, LOST)
    if (!isTroupeError(error, 'CONFLICT', 'OUTCOME_UNKNOWN')) throw error
    const first = await retryOutages(parts, {}, (call) => map.get(key, call))
    if (first === undefined) return keep(parts, { map, key }, result, kept)
    return first.value.isLost === true ? result : (first.value.result as Result)
  }
}

function storable({ codec }: HandleParts, result: unknown): Kept {
  try {
    return codec.decode(codec.encode({ result })) as object
  } catch {
    return LOST
  }
}

/** Waits until the value of a key satisfies `holds`. */
async function until<Value>(
  parts: HandleParts,
  { map, key }: { readonly map: TroupeMap<Value>; readonly key: string },
  holds: (value: Value | undefined) => boolean,
  { signal, timeout }: CallOptions,
): Promise<void> {
  const { clock } = parts
  const ending = new JoinedSignal([signal])
  const late = (): void =>
    ending.abort(new TroupeError('TIMEOUT', `the latch or barrier '${key}' did not open in time: allow more time`))
  const timer = timeout === undefined ? undefined : atDeadline(parts, clock.now() + timeout, late)
  const call = { signal: ending.signal }
  try {
    while (!(await retryOutages(parts, call, () => changedUntil(map, key, holds, ending.signal))));
  } finally {
    timer?.cancel()
    ending.release()
  }
}

/**
 * Resolves with true if the value of the key satisfies `holds`, and otherwise with false after the next change. The
 * watch starts before the value is read, so that no change is missed.
 */
async function changedUntil<Value>(
  map: TroupeMap<Value>,
  key: string,
  holds: (value: Value | undefined) => boolean,
  signal: AbortSignal,
): Promise<boolean> {
  const range = { from: key, until: `${key}\0` }
  const { changes, first: changed } = await standing((onStanding) => map.watch({ range, signal, onStanding }))
  try {
    if (holds((await map.get(key, { signal, timeout: Number.POSITIVE_INFINITY }))?.value)) return true
    await changed
  } catch (error) {
    if (!isTroupeError(error, 'COMPACTED')) throw error
  } finally {
    await changes.return?.()
  }
  return false
}
