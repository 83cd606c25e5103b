/** Measures the handlers that an application has written. */

import type { Millis } from '../../base/time.ts'
import type { Family, Meters } from './meters.ts'

type Kind = 'queue' | 'entity' | 'workflow'
type SkipReason = 'deleted' | 'invalid'

export class HandlerMeters {
  readonly #durations: Readonly<Record<Kind, Family>>
  readonly #errors: Readonly<Record<Kind, Family>>
  readonly #actors: Family
  readonly #skipped: Readonly<Record<SkipReason, Family>>
  readonly #runs = new Map<string, Family>()
  readonly #meters: Meters

  constructor(meters: Meters) {
    this.#meters = meters
    const family = (
      metric: 'troupe_handler_duration_seconds' | 'troupe_handler_errors_total',
    ): Record<Kind, Family> => ({
      queue: meters.family(metric, { kind: 'queue' }),
      entity: meters.family(metric, { kind: 'entity' }),
      workflow: meters.family(metric, { kind: 'workflow' }),
    })
    this.#durations = family('troupe_handler_duration_seconds')
    this.#errors = family('troupe_handler_errors_total')
    this.#actors = meters.family('troupe_actor_handler_duration_seconds')
    const skipped = (reason: SkipReason): Family => meters.family('troupe_skipped_records_total', { reason })
    this.#skipped = { deleted: skipped('deleted'), invalid: skipped('invalid') }
  }

  /** Counts records of a topic that a subscription has passed over. */
  skipped(reason: SkipReason, topic: string, count: number): void {
    this.#skipped[reason].of(topic).add(count)
  }

  /** Counts a run of a workflow that has ended, or has stopped in a state that needs attention. */
  reached(workflow: string, state: string): void {
    const family = this.#runs.getOrInsertComputed(state, () =>
      this.#meters.family('troupe_workflow_runs_total', { state }),
    )
    family.of(workflow).add()
  }

  /** Records the duration of one of the handlers of a type of actors. */
  sampled(type: string, duration: Millis): void {
    this.#actors.of(type).record(duration)
  }

  /**
   * Counts a handler that has ended, and its duration.
   *
   * @param name of the queue, the type of entity or the workflow
   */
  ended(kind: Kind, name: string, duration: Millis, hasFailed: boolean): void {
    const { sink } = this.#meters
    if (sink?.isOn === true)
      sink.add({ kind, name, operation: 'process', duration, error: hasFailed ? 'HANDLER_FAILED' : undefined })
    this.#durations[kind].of(name).record(duration)
    if (hasFailed) this.#errors[kind].of(name).add()
  }
}
