/** Knows the other clusters that this node has lately met, and whether its own must give way to one of them. */

import type { Clock, Millis } from '../../../../../base/time.ts'
import type { ClusterStatus } from '../../../../../contract/model/status.ts'
import type { Introduction } from '../../../wire/introduction.ts'
import { birthOf, type Member } from '../../../wire/member.ts'
import { sameMembers } from '../../member/list.ts'

type Rival = NonNullable<ClusterStatus['rival']>

/** How long a meeting counts. A node that is refused dials again more often than this. */
const REMEMBER_MS: Millis = 15_000

export class Rivals {
  readonly #clock: Clock
  readonly #met = new Map<string, Rival & { readonly at: Millis }>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Notes a peer if it has other founders. A cluster without a majority never prevails: one forgotten node would
   * otherwise stop the cluster that has replaced it.
   */
  meet({ self, founders, founded, isStalled }: Introduction, own: readonly Member[]): void {
    this.#met.delete(self.node)
    if (!founded || sameMembers(founders, own)) return
    const prevails = !isStalled && rankOf(founders) < rankOf(own)
    this.#met.set(self.node, { node: self.node, address: self.address, prevails, at: this.#clock.now() })
    this.#forget()
  }

  get present(): Rival | undefined {
    this.#forget()
    const all = Array.from(this.#met.values(), ({ at: _at, ...rival }) => rival)
    return all.find(({ prevails }) => prevails) ?? all[0]
  }

  #forget(): void {
    for (const [node, { at }] of this.#met) if (this.#clock.now() - at >= REMEMBER_MS) this.#met.delete(node)
  }
}

/** Orders clusters by age, in the same way on all nodes. The middle founder decides, so one wrong clock does not. */
function rankOf(founders: readonly Member[]): string {
  const births = founders.map(({ directory }) => birthOf(directory)).sort((one, other) => one - other)
  const birth = births[Math.floor(births.length / 2)] ?? 0
  return `${String(birth).padStart(16, '0')} ${founders.map(({ directory }) => directory).join()}`
}
