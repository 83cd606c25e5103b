/** Notices when a node has few writes, so that it can take snapshots that are not due yet. */

import type { GroupId } from '../../../../base/identity.ts'
import type { Clock, Millis } from '../../../../base/time.ts'

/** The log must have grown slowly for so long. */
const LULL_MS: Millis = 5000

export class Lull {
  readonly #clock: Clock
  readonly #bytesOfSecond: number
  /** The groups that wait for a lull. */
  readonly #waiting = new Set<GroupId>()
  /** The beginning of the present measurement; undefined while no group waits. */
  #since: { readonly at: Millis; readonly logBytes: number } | undefined
  #isOn = false

  /** @param bytesOfSecond how fast the log may grow in a lull */
  constructor(clock: Clock, bytesOfSecond: number) {
    this.#clock = clock
    this.#bytesOfSecond = bytesOfSecond
  }

  /** Lets a group wait for a lull. */
  add(group: GroupId): void {
    this.#waiting.add(group)
  }

  /**
   * Returns a waiting group if the node is in a lull. That group waits no longer.
   *
   * @param loggedBytes returns how many bytes the node has logged so far
   */
  next(loggedBytes: () => number): GroupId | undefined {
    const [group] = this.#waiting
    if (group === undefined) {
      this.#since = undefined
      this.#isOn = false
      return
    }
    this.#measure(loggedBytes())
    if (!this.#isOn) return
    this.#waiting.delete(group)
    return group
  }

  #measure(logBytes: number): void {
    const at = this.#clock.now()
    const since = this.#since ?? { at, logBytes }
    const isBusy = logBytes - since.logBytes > (this.#bytesOfSecond * Math.max(at - since.at, LULL_MS)) / 1000
    const isOver = isBusy || at - since.at >= LULL_MS
    if (isOver) this.#isOn = !isBusy
    this.#since = isOver ? { at, logBytes } : since
  }
}
