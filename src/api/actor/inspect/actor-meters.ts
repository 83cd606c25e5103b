/**
 * Measures the actors of a program by their type. The class looks at all actors now and then, so messages cost nothing
 * more.
 */

import type { Clock, Millis } from '../../../base/time.ts'
import type { Meter, Meters } from '../../../telemetry/metric/meters.ts'
import { OTHER } from '../../../telemetry/metric/meters.ts'
import type { Tally } from '../process/process.ts'
import type { Program } from '../process/program.ts'

/** How many types of actors are measured by name. */
const TYPE_LIMIT = 50
/** The pause between two looks at all actors, as a multiple of the time that a look takes. */
const REST = 200

/** The numbers of the present actors of one type. */
interface Present {
  actors: number
  handled: number
  waiting: number
  oldestMs: Millis
}

interface TypeMeters {
  readonly actors: Meter
  readonly messages: Meter
  readonly crashes: Meter
  readonly waiting: Meter
  readonly oldest: Meter
}

export class ActorMeters {
  readonly #program: Program
  readonly #meters: Meters
  readonly #clock: Clock
  readonly #types = new Map<string, TypeMeters>()
  #restsUntil: Millis = 0

  constructor(program: Program, meters: Meters, clock: Clock) {
    this.#program = program
    this.#meters = meters
    this.#clock = clock
  }

  measure(): void {
    const began = this.#clock.now()
    const { tallies } = this.#program
    if (began < this.#restsUntil || tallies.size === 0) return
    const present = this.#walk()
    const sums = new Map<string, Present & { crashes: number }>()
    for (const [type, { handled, crashes }] of tallies) {
      const now = present.get(type) ?? NOTHING
      const name = this.#types.has(type) || this.#types.size < TYPE_LIMIT ? type : OTHER
      const sum = sums.get(name) ?? { ...NOTHING, crashes: 0 }
      sums.set(name, {
        actors: sum.actors + now.actors,
        handled: sum.handled + now.handled + handled,
        waiting: sum.waiting + now.waiting,
        oldestMs: Math.max(sum.oldestMs, now.oldestMs),
        crashes: sum.crashes + crashes,
      })
      if (!this.#types.has(name)) this.#types.set(name, this.#metersOf(name))
    }
    for (const [name, sum] of sums) this.#tell(name, sum)
    this.#restsUntil = began + REST * (this.#clock.now() - began)
  }

  #walk(): ReadonlyMap<string, Present> {
    const present = new Map<string, Present>()
    const { processes, tallies } = this.#program
    for (const process of processes) {
      const { mailbox } = process
      const type = tallies.has(process.type) ? process.type : OTHER
      let sum = present.get(type)
      if (sum === undefined) {
        sum = { ...NOTHING }
        present.set(type, sum)
      }
      sum.actors++
      sum.handled += mailbox.removals
      sum.waiting += mailbox.count
      if (mailbox.first !== undefined) sum.oldestMs = Math.max(sum.oldestMs, this.#program.ageOf(mailbox.first))
    }
    return present
  }

  #tell(name: string, sum: Present & Pick<Tally, 'crashes'>): void {
    const meters = this.#types.get(name)
    meters?.actors.set(sum.actors)
    meters?.messages.set(sum.handled)
    meters?.crashes.set(sum.crashes)
    meters?.waiting.set(sum.waiting)
    meters?.oldest.set(sum.oldestMs / 1000)
  }

  #metersOf(type: string): TypeMeters {
    return {
      actors: this.#meters.fixed('troupe_actors', [type]),
      messages: this.#meters.fixed('troupe_actor_messages_total', [type]),
      crashes: this.#meters.fixed('troupe_actor_crashes_total', [type]),
      waiting: this.#meters.fixed('troupe_actor_waiting_messages', [type]),
      oldest: this.#meters.fixed('troupe_actor_oldest_seconds', [type]),
    }
  }
}

const NOTHING: Present = { actors: 0, handled: 0, waiting: 0, oldestMs: 0 }
