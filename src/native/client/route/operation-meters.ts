/** Measures the operations of the native driver, whose answers come in frames. */

import { isTroupeError } from '../../../base/error.ts'
import type { Clock, Millis } from '../../../base/time.ts'
import { CallMeters } from '../../../telemetry/metric/call-meters.ts'
import type { Family, Meters } from '../../../telemetry/metric/meters.ts'
import { SLOW_MS } from '../../../telemetry/trace/slow.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { Busy, type Operation, Unbundled } from './operation.ts'

export class OperationMeters extends CallMeters {
  readonly #meters: Meters
  readonly #clock: Clock
  /** The failures of shards, by their codes. */
  readonly #shardErrors = new Map<string, Family>()
  #redirects: Family | undefined
  /** When the present frame of answers arrived: one reading of the clock serves all of them. */
  #now: Millis = 0
  #sample: ((operation: Operation<unknown>, answer: unknown) => void) | undefined

  constructor(meters: Meters, clock: Clock) {
    super(meters, clock)
    this.#meters = meters
    this.#clock = clock
  }

  /** Notes when a frame of answers has arrived. */
  received(): void {
    this.#now = this.#clock.now()
    this.lookAgain()
  }

  answered(operation: Operation<unknown>, answer: unknown): void {
    const { measured, isSentOnce } = operation.verb
    if (measured === undefined) return
    const duration = this.#now - operation.startedAt
    for (let left = operation.calls; left > 0; left--) this.record(measured, operation.map, duration)
    // Waiting for a lock is not slow.
    if (duration >= SLOW_MS && measured.kind !== 'lock') this.#tell(operation, undefined)
    // Check only writes to ordinary maps, because the check reads the value from a shard.
    if (this.#sample === undefined || measured.operation !== 'set' || isSentOnce === true) return
    // A write that only the leader has acknowledged may be lost.
    if (operation.verb.operation === OPERATION.commandOnLeader) return
    this.#sample(operation, answer)
    this.#sample = undefined
  }

  failed(operation: Operation<unknown>, error: unknown): void {
    const { measured } = operation.verb
    if (measured === undefined) this.#meters.onFailure?.(error, operation.map)
    if (measured === undefined || error instanceof Unbundled || error instanceof Busy) return
    const duration = this.#clock.now() - operation.startedAt
    for (let left = operation.calls; left > 0; left--) this.fail(measured, operation.map, duration, error)
    if (operation.shard >= 0 && isTroupeError(error))
      this.#errorsOf(error.code).of(`${operation.shard}`).add(operation.calls)
    this.#tell(operation, error)
  }

  /** Counts an operation that went to a node or shard that does not have its key any more. */
  redirected({ shard, calls }: Operation<unknown>): void {
    this.#redirects ??= this.#meters.family('troupe_shard_redirects_total', {})
    if (shard >= 0) this.#redirects.of(`${shard}`).add(calls)
  }

  #errorsOf(code: string): Family {
    return this.#shardErrors.getOrInsertComputed(code, () => this.#meters.family('troupe_shard_errors_total', { code }))
  }

  /** Tells of a failed or slow call, unless it has a span. */
  #tell({ verb: { measured }, map, startedAt, trace }: Operation<unknown>, error: unknown): void {
    if (measured !== undefined && trace === undefined)
      this.#meters.onNotable?.({ ...measured, name: map, startedAt, error })
  }

  /** Calls `take` with the next value that is written to a map, to check later that the value is still there. */
  sampleWrite(take: (operation: Operation<unknown>, answer: unknown) => void): void {
    this.#sample = take
  }
}
