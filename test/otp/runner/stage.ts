/** Runs the processes of a scenario in virtual time, and records their events. */

import { createProgram } from '../../../src/api/actor/actors.ts'
import type { ActorRef } from '../../../src/api/actor/process/actor-ref.ts'
import type { Process } from '../../../src/api/actor/process/process.ts'
import type { Program } from '../../../src/api/actor/process/program.ts'
import { referenceTo } from '../../../src/api/actor/process/reference.ts'
import type { RegistryCalls } from '../../../src/api/actor/registry/definition.ts'
import { required } from '../../../src/base/assert.ts'
import { SeededRandom } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/time.ts'
import { trackProcesses } from '../../../src/platform/actor/process-context.ts'
import { EventQueue } from '../../../src/testing/simulation/world/event-queue.ts'
import { BadArgument, Show } from './show.ts'

/** How long nothing must happen until a step of the scenario is over. */
const QUIET_MS: Millis = 120
/** The names of the processes that do the steps. They are no part of the scenario. */
const HIDDEN: ReadonlySet<string> = new Set(['tester', 'step'])
/** How many turns let all promises settle: more than the longest chain of promises between two timers. */
const TURNS = 200

export class Stage {
  readonly time: EventQueue = new EventQueue()
  readonly program: Program
  readonly show: Show
  /** The processes that report no events. */
  readonly silent: Set<string> = new Set()
  /** The kinds of all processes that are no servers. */
  readonly kinds: Map<string, string> = new Map()
  readonly #ids = new Map<ActorRef, string>()
  readonly #newest = new Map<string, ActorRef>()
  readonly #starts = new Map<string, number>()
  #events: string[] = []
  #count = 0

  constructor() {
    this.show = new Show((actor) => this.idOf(actor))
    this.program = createProgram({
      clock: this.time,
      scheduler: this.time,
      random: new SeededRandom(1),
      trackProcesses,
      observer: {
        spawned: (process) => {
          this.#adopt(referenceTo(process), process.type)
          if (!HIDDEN.has(process.type)) this.log(`start ${process.type}`)
        },
        discarded: () => {},
        gaveUp: () => {},
        ended: (process, hasRun) => this.#ended(process, hasRun),
        notStarted: (type, reason) => {
          const event = reason === 'ignore' ? `ignore ${type}` : `fail ${type} ${this.show.term(reason)}`
          if (this.silent.size === 0) this.log(event)
        },
      },
    })
  }

  log(event: string): void {
    this.#events.push(event)
    this.#count++
  }

  idOf(actor: ActorRef): string {
    return this.#ids.get(actor) ?? 'other'
  }

  newest(id: string): ActorRef {
    return required(this.#newest.get(id), `process ${id}`)
  }

  registry(id: string): ActorRef<RegistryCalls> {
    if (this.kinds.get(id) !== 'registry') throw new BadArgument()
    return this.newest(id) as unknown as ActorRef<RegistryCalls>
  }

  /** Counts the starts of a process id, from 1. */
  countStart(id: string): number {
    const count = (this.#starts.get(id) ?? 0) + 1
    this.#starts.set(id, count)
    return count
  }

  /**
   * Returns a promise that resolves once the duration has passed in virtual time. If the duration is a text, such as
   * `infinity`, the promise never resolves.
   */
  sleep(duration: Millis | string): Promise<void> {
    return new Promise((resolve) => {
      if (typeof duration === 'number') this.time.at(this.time.now() + duration, resolve)
    })
  }

  /** Lets virtual time pass until `done` has settled. */
  async until(done: Promise<unknown>): Promise<void> {
    let isDone = false
    const settled = (): void => {
      isDone = true
    }
    done.then(settled, settled)
    await flush()
    while (!isDone && this.time.step(Number.POSITIVE_INFINITY)) await flush()
  }

  /** Lets the time `wait` pass, then waits until nothing more happens, and returns the events. */
  async events(wait: Millis): Promise<readonly string[]> {
    await this.#pass(wait)
    for (let before = -1; before !== this.#count;) {
      before = this.#count
      await this.#pass(QUIET_MS)
    }
    const events = this.#events
    this.#events = []
    return events
  }

  /** Returns the sorted ids of the processes that are alive. */
  left(): readonly string[] {
    const ids = Array.from(this.program.processes, (process) => this.#ids.get(referenceTo(process)) ?? 'tester')
    return ids.filter((id) => !HIDDEN.has(id)).sort((one, other) => (one < other ? -1 : 1))
  }

  /** Records `actor` as the newest process with this id. */
  #adopt(actor: ActorRef, id: string): void {
    this.#ids.set(actor, id)
    this.#newest.set(id, actor)
  }

  async #pass(duration: Millis): Promise<void> {
    const end = this.time.now() + duration
    do await flush()
    while (this.time.step(end))
    await flush()
  }

  #ended(process: Process, hasRun: boolean): void {
    const id = this.#ids.get(referenceTo(process))
    if (hasRun && id !== undefined && !HIDDEN.has(id)) this.log(`end ${id} ${this.show.term(process.reason)}`)
  }
}

async function flush(): Promise<void> {
  for (let turn = 0; turn < TURNS; turn++) await Promise.resolve()
}
