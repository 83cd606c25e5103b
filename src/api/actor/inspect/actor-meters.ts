/**
 * Measures the actors of a program by their type. The class looks at all actors now and then, so messages cost nothing
 * more.
 */

import type { Clock, Millis } from '../../../base/time.ts'
import { type Meter, type Meters, OTHER } from '../../../telemetry/metric/meters.ts'
import type { Program } from '../process/program.ts'

/** How many types of actors are measured by name. */
const TYPE_LIMIT = 50
/** The pause between two looks at all actors, as a multiple of the time that a look takes. */
const REST = 200

/** The numbers of the actors of one type. `handled` and `crashes` include those that have ended. */
type Sum = Record<'actors' | 'handled' | 'crashes' | 'waiting' | 'oldestMs', number>

export class ActorMeters {
  readonly #program: Program
  readonly #meters: Meters
  readonly #clock: Clock
  /** For each type that is measured by name, the function that sets its meters. */
  readonly #types = new Map<string, (sum: Sum) => void>()
  #restsUntil: Millis = 0
  #omitted: Meter | undefined

  constructor(program: Program, meters: Meters, clock: Clock) {
    this.#program = program
    this.#meters = meters
    this.#clock = clock
  }

  measure(): void {
    const began = this.#clock.now()
    const { tallies, processes } = this.#program
    if (began < this.#restsUntil || tallies.size === 0) return
    const sums = new Map<string, Sum>()
    for (const [type, { handled, crashes }] of tallies) {
      const name = this.#types.has(type) || this.#types.size < TYPE_LIMIT ? type : OTHER
      if (!this.#types.has(name)) this.#types.set(name, this.#metersOf(name))
      const sum = sums.getOrInsert(name, { actors: 0, handled: 0, crashes: 0, waiting: 0, oldestMs: 0 })
      sum.handled += handled
      sum.crashes += crashes
    }
    for (const { type, mailbox } of processes) {
      const sum = sums.get(type) ?? sums.get(OTHER)
      if (sum === undefined) continue
      sum.actors++
      sum.handled += mailbox.removals
      sum.waiting += mailbox.count
      if (mailbox.first !== undefined) sum.oldestMs = Math.max(sum.oldestMs, this.#program.ageOf(mailbox.first))
    }
    if (sums.has(OTHER)) {
      this.#omitted ??= this.#meters.fixed('troupe_series_omitted', ['actor'])
      this.#omitted.set(tallies.size - sums.size + 1)
      this.#meters.onOmitted?.('actor')
    }
    for (const [name, sum] of sums) this.#types.get(name)?.(sum)
    this.#restsUntil = began + REST * (this.#clock.now() - began)
  }

  #metersOf(type: string): (sum: Sum) => void {
    const actors = this.#meters.fixed('troupe_actors', [type])
    const messages = this.#meters.fixed('troupe_actor_messages_total', [type])
    const crashes = this.#meters.fixed('troupe_actor_crashes_total', [type])
    const waiting = this.#meters.fixed('troupe_actor_waiting_messages', [type])
    const oldest = this.#meters.fixed('troupe_actor_oldest_seconds', [type])
    return (sum) => {
      actors.set(sum.actors)
      messages.set(sum.handled)
      crashes.set(sum.crashes)
      waiting.set(sum.waiting)
      oldest.set(sum.oldestMs / 1000)
    }
  }
}
