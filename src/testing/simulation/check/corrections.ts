/** Notes the corrections of calendars, so that a checker excuses only those that have happened. */

import type { Machine } from '../../../native/engine/machine/machine.ts'
import { BatchReader, type LeaderMicros } from '../../../native/format/command/batch.ts'

export class Corrections {
  /** The steps by the dates to which they led. All replicas of a shard report the same ones. */
  readonly #steps = new Map<LeaderMicros, LeaderMicros>()

  /** How far each correction has moved the calendar of its shard; negative for backwards. */
  get steps(): readonly LeaderMicros[] {
    return [...this.#steps.values()]
  }

  /** Wraps the method by which a machine executes entries. */
  watch(machine: Machine): void {
    const apply = machine.apply.bind(machine)
    machine.apply = (entry, reply) => {
      const { time, date } = new BatchReader(entry)
      const expected = Math.max(time, machine.time) - machine.calendar.lead
      apply(entry, reply)
      const step = machine.time - machine.calendar.lead - expected
      if (date !== undefined && step !== 0) this.#steps.set(date, step)
    }
  }
}
