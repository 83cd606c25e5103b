/** Measures the calls of an application: how many there are of each kind, how long they take, and how they fail. */

import { isTroupeError } from '../../base/error.ts'
import type { Clock, Millis } from '../../base/time.ts'
import type { Family, Meter, Meters } from './meters.ts'

/** The labels of a measured call, beside the name of the map, queue, topic or lock. */
export interface Measured {
  readonly kind: 'map' | 'queue' | 'topic' | 'lock'
  readonly operation: string
}

export class CallMeters {
  readonly #meters: Meters
  readonly #clock: Clock
  readonly #durations = new Map<Measured, Family>()
  readonly #errors = new Map<string, Family>()
  // The series of the last call, kept because many calls are on the same map or queue as the one before.
  #measured: Measured | undefined
  #name = ''
  #meter: Meter | undefined

  constructor(meters: Meters, clock: Clock) {
    this.#meters = meters
    this.#clock = clock
  }

  /**
   * Forgets the series of the last call. Call this now and then, because another name may have taken over the memory of
   * this series.
   */
  lookAgain(): void {
    this.#measured = undefined
  }

  /**
   * Counts a call and its duration.
   *
   * @param error the code with which the call has failed
   */
  record(measured: Measured, name: string, duration: Millis, error?: string): void {
    if (measured !== this.#measured || name !== this.#name || this.#meter === undefined) {
      this.#measured = measured
      this.#name = name
      this.#meter = this.#familyOf(measured).of(name)
    }
    this.#meter.record(duration)
    const { sink } = this.#meters
    if (sink?.isOn === true) sink.add({ ...measured, name, duration, error })
  }

  fail(measured: Measured, name: string, duration: Millis, error: unknown): void {
    const code = isTroupeError(error) ? error.code : 'ABORTED'
    this.record(measured, name, duration, code)
    const key = `${measured.kind} ${measured.operation} ${code}`
    const family = this.#errors.getOrInsertComputed(key, () =>
      this.#meters.family('troupe_operation_errors_total', { ...measured, code }),
    )
    family.of(name).add()
    this.#meters.onFailure?.(error, name)
  }

  /** Runs a call, and measures it from its beginning to its end. */
  async measure<Result>(
    measured: Measured,
    name: string,
    call: () => Promise<Result>,
    { rethrow, ended }: { rethrow?: (error: unknown) => Promise<never>; ended?: (() => void) | undefined } = {},
  ): Promise<Result> {
    const begun = this.#clock.now()
    try {
      const result = await call()
      this.lookAgain()
      this.record(measured, name, this.#clock.now() - begun)
      return result
    } catch (error) {
      this.lookAgain()
      this.fail(measured, name, this.#clock.now() - begun, error)
      if (rethrow === undefined) throw error
      return Promise.reject(error).catch(rethrow)
    } finally {
      ended?.()
    }
  }

  /** Ends the series of a map, queue, topic or lock that was deleted. */
  deleted(kind: Measured['kind'], name: string): void {
    this.lookAgain()
    this.#meters.end((family, other) => other === name && family.labels.kind === kind)
  }

  #familyOf(measured: Measured): Family {
    let family = this.#durations.get(measured)
    if (family === undefined) {
      family = this.#meters.family('troupe_operation_duration_seconds', { ...measured })
      this.#durations.set(measured, family)
    }
    return family
  }
}
