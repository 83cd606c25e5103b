/** Kills and suspends programs at random, and restarts or resumes each after a while. */

import type { SeededRandom } from '../../../base/random.ts'
import type { Millis } from '../../../base/time.ts'
import type { EventQueue } from '../world/event-queue.ts'
import type { Scenario } from '../world/scenario.ts'
import type { Programs } from './program.ts'

/** The mean time between two faults of programs. */
const EVERY_MS: Millis = 3000
const LONGEST_ABSENCE_MS: Millis = 4000
/** The longest time for which a program is suspended: more than three times the shortest leases of the workloads. */
const LONGEST_STALL_MS: Millis = 12_000

export class ProgramNemesis {
  readonly #programs: Programs
  readonly #ports: { readonly queue: EventQueue; readonly random: SeededRandom }
  readonly #kinds: readonly ('kill' | 'stall')[]
  #hasStopped = false
  faults = 0

  constructor(
    programs: Programs,
    scenario: Scenario,
    ports: { readonly queue: EventQueue; readonly random: SeededRandom },
  ) {
    this.#programs = programs
    this.#ports = ports
    this.#kinds = scenario.faults.filter((kind) => kind === 'kill' || kind === 'stall')
  }

  start(): void {
    const { queue, random } = this.#ports
    if (this.#kinds.length === 0) return
    queue.at(queue.now() - EVERY_MS * Math.log(1 - random.next()), () => {
      if (this.#hasStopped) return
      this.#inject()
      this.start()
    })
  }

  /** Injects no more faults, and lets every program run again. */
  stop(): void {
    this.#hasStopped = true
    for (const name of this.#programs.victims) {
      this.#programs.resume(name)
      this.#programs.restart(name)
    }
  }

  #inject(): void {
    const { queue, random } = this.#ports
    const { victims } = this.#programs
    const kind = this.#kinds[random.below(this.#kinds.length)]
    const name = victims[random.below(victims.length)]
    if (kind === undefined || name === undefined) return
    this.faults++
    const isKill = kind === 'kill'
    if (isKill) this.#programs.kill(name)
    else this.#programs.stall(name)
    queue.at(queue.now() + 50 + random.next() * (isKill ? LONGEST_ABSENCE_MS : LONGEST_STALL_MS), () => {
      if (isKill) this.#programs.restart(name)
      else this.#programs.resume(name)
    })
  }
}
