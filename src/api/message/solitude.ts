/** Lets the suspects of a program run one at a time. A suspect is work that was running at two crashes. See decision 114. */

import { type Random, randomId } from '../../base/random.ts'
import type { Millis, TimePorts, Timer } from '../../base/time.ts'

/** How long a suspect waits for one that may hang. Each crash that has counted against it quadruples this time. */
const WAIT_MS: Millis = 30_000
const HIGHEST_RANK = 5

export interface Permit {
  /** Whether the work may begin. */
  readonly isGiven: boolean
  /** Whether no other suspect ran when the permit was given. */
  readonly isAlone: boolean
  /** Gives the permit back, or leaves the line. */
  end(): void
}

interface Suspect extends Permit {
  isGiven: boolean
  isAlone: boolean
  givenAt: Millis
  limit: Timer | undefined
  readonly rank: number
  readonly given: () => void
}

/** Returns a time that grows with the crashes that have counted against a suspect. */
export function byRank(first: Millis, rank: number): Millis {
  return first * 4 ** Math.min(rank, HIGHEST_RANK)
}

export class Solitude {
  readonly #ports: TimePorts & { readonly random: Random }
  #id: number | undefined
  /** The suspects that wait, the lowest rank first. */
  readonly #line: Suspect[] = []
  /** The suspects that have their permits, the latest one last. */
  readonly #running: Suspect[] = []
  #timer: Timer | undefined

  constructor(ports: TimePorts & { readonly random: Random }) {
    this.#ports = ports
  }

  /** Tells this program from those that have crashed. */
  get id(): number {
    this.#id ??= randomId(this.#ports.random)
    return this.#id
  }

  /** When the latest suspect that still runs has got its permit; -Infinity if none runs. */
  get #since(): Millis {
    return this.#running.at(-1)?.givenAt ?? Number.NEGATIVE_INFINITY
  }

  /**
   * Asks for a permit.
   *
   * @param rank how many crashes have counted against the work
   * @param given called after the permit is given, but never within this call
   * @param mostMs the time after which the work begins beside others
   */
  ask(rank: number, given: () => void, mostMs: Millis = Number.POSITIVE_INFINITY): Permit {
    const { clock, scheduler } = this.#ports
    const end = (): void => {
      suspect.limit?.cancel()
      remove(suspect.isGiven ? this.#running : this.#line, suspect)
      this.#advance()
    }
    const suspect: Suspect = { rank, given, end, isGiven: false, isAlone: false, givenAt: 0, limit: undefined }
    if (mostMs < Number.POSITIVE_INFINITY) suspect.limit = scheduler.at(clock.now() + mostMs, () => this.#give(suspect))
    this.#line.splice(this.#line.findLastIndex((other) => other.rank <= rank) + 1, 0, suspect)
    this.#advance()
    return suspect
  }

  #advance(): void {
    const { clock, scheduler } = this.#ports
    const [next] = this.#line
    this.#timer?.cancel()
    if (next === undefined) return
    const at = this.#since + byRank(WAIT_MS, next.rank)
    if (at <= clock.now()) this.#give(next)
    else this.#timer = scheduler.at(at, () => this.#give(next))
  }

  #give(suspect: Suspect): void {
    suspect.limit?.cancel()
    remove(this.#line, suspect)
    suspect.isGiven = true
    suspect.isAlone = this.#running.push(suspect) === 1
    suspect.givenAt = this.#ports.clock.now()
    void Promise.resolve().then(suspect.given)
    this.#advance()
  }
}

function remove(list: Suspect[], suspect: Suspect): void {
  const at = list.indexOf(suspect)
  if (at !== -1) list.splice(at, 1)
}
