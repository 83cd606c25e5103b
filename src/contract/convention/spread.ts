/**
 * Spreads messages and records without a key. All items of one turn of the event loop go to the same shard or
 * partition, so that they share a batch.
 */

import type { Scheduler } from '../../base/time.ts'

/**
 * How many items of one turn of the event loop go to the same place, which is a shard or a partition. Further items go
 * to the next place, as with Kafka's sticky partitioner (KIP-480).
 */
const MOST_IN_A_ROW = 256

/** Returns the first place from `first` on that is not avoided, going round once. If all are, it returns the first. */
export function placeFrom(first: number, places: number, avoids?: (place: number) => boolean): number {
  return (first + stepsFrom(first, places, avoids)) % places
}

function stepsFrom(first: number, places: number, avoids?: (place: number) => boolean): number {
  if (avoids === undefined) return 0
  for (let steps = 0; steps < places; steps++) if (!avoids((first + steps) % places)) return steps
  return 0
}

/** How many further names are tried. All shards may be down. */
const MOST_NAMES = 64

/** Returns a name that Troupe has made up, with a suffix if its shard is to be avoided. */
export function nameFrom(name: string, avoids: (name: string) => boolean): string {
  if (avoids(name)) for (let at = 0; at < MOST_NAMES; at++) if (!avoids(`${name}-${at}`)) return `${name}-${at}`
  return name
}

export class Spread {
  readonly #scheduler: Scheduler
  #place = 0
  #inARow = Number.POSITIVE_INFINITY
  #inTurn = 0
  readonly #turnEnded = (): void => {
    if (this.#inTurn > 1) this.#inARow = Number.POSITIVE_INFINITY
    this.#inTurn = 0
  }

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler
  }

  /**
   * Chooses the shard or partition for the next item, as a number from 0 to `places - 1`.
   *
   * @param alone how many items go to one place in a row if each comes in its own turn of the event loop; the place's
   * data is then still in the processor's caches
   * @param avoids says which places get no items, unless it says so of all
   */
  among(places: number, alone = 1, avoids?: (place: number) => boolean): number {
    if (this.#inTurn === 0) this.#scheduler.defer(this.#turnEnded)
    if (this.#inARow >= (this.#inTurn === 0 ? alone : MOST_IN_A_ROW)) {
      this.#place += 1
      this.#inARow = 0
    }
    this.#inTurn += 1
    this.#inARow += 1
    this.#place += stepsFrom(this.#place, places, avoids)
    return this.#place % Math.max(1, places)
  }
}
