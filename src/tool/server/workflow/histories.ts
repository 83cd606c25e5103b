/** Shares the history of a run among the requests for its pages, because each read of a history reads all of it. */

import type { RunEvent, RunHandle } from '../../../api/workflow/definition/handle.ts'
import { defined } from '../../../base/argument.ts'
import type { Millis, TimePorts } from '../../../base/time.ts'
import { orAborted } from '../../../call/pause.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { existingRun } from '../../operation/run.ts'

/** How long a history is kept, as a multiple of the time that reading it took. So a short one is nearly always new. */
const KEPT = 10
const MOST_KEPT_MS: Millis = 5_000

export class Histories {
  readonly #ports: TimePorts
  /** The reads by their run and its status. A kept history can lack only events that leave the status as it is. */
  readonly #reads = new Map<string, Promise<readonly RunEvent[]>>()

  constructor(ports: TimePorts) {
    this.#ports = ports
  }

  async read(workflow: string, run: RunHandle, options: CallOptions): Promise<readonly RunEvent[]> {
    const { id, state, startedAt, changedAt, steps } = await existingRun(workflow, run, options)
    const key = JSON.stringify([workflow, id, state, startedAt, changedAt, steps])
    return orAborted(this.#reads.get(key) ?? this.#begin(key, run, options), options.signal)
  }

  /** The read must not depend on the signal of one request. */
  #begin(key: string, run: RunHandle, { timeout }: CallOptions): Promise<readonly RunEvent[]> {
    const { clock, scheduler } = this.#ports
    const began = clock.now()
    const forget = (): void => void this.#reads.delete(key)
    const keep = (): void =>
      void scheduler.at(clock.now() + Math.min(MOST_KEPT_MS, KEPT * (clock.now() - began)), forget)
    const read = run.history(defined({ timeout }))
    this.#reads.set(key, read)
    read.then(keep, forget)
    return read
  }
}
