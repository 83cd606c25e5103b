/**
 * Gives each program of the mixed workload habits, which make it different: the program gives some options often and
 * others never, and leaves out half of the kinds of calls. So it repeats the calls that it makes, and they meet more
 * often (swarm testing).
 */

import { hashText } from '../../../../base/binary/hash.ts'
import { SeededRandom } from '../../../../base/random.ts'
import { choosePosition } from './choice.ts'

export class Habits {
  readonly #seed: number

  constructor(seed: number) {
    this.#seed = seed
  }

  chanceOf(option: string): number {
    const drawn = this.#draw(option)
    return drawn < 0.3 ? 0 : drawn < 0.6 ? 0.25 : 0.8
  }

  /** Leaves out half of the values of a table, but never all of them. */
  filter<Value>(named: Readonly<Record<string, Value>>): Readonly<Record<string, Value>> {
    const kept = Object.entries(named).filter(([name]) => this.#draw(name) < 0.5)
    return kept.length === 0 ? named : Object.fromEntries(kept)
  }

  /** Returns the position of the definition that the program uses mostly: the first one in half of the programs. */
  favourite(name: string, count: number): number {
    const random = this.#randomOf(name)
    return random.next() < 0.5 ? 0 : choosePosition(random, count)
  }

  #draw(what: string): number {
    return this.#randomOf(what).next()
  }

  #randomOf(what: string): SeededRandom {
    return new SeededRandom(hashText(what, this.#seed))
  }
}
