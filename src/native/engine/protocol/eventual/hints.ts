/**
 * Hinted handoff (DeCandia et al. 2007): a replica notes the keys that change while another one is away. When that one
 * returns, both compare these keys first, instead of searching all ranges of keys.
 *
 * A hint has no value, so it can never bring back an old one. Hints only save work: comparisons find all other changes.
 */

import type { Millis } from '../../../../base/time.ts'
import type { Entry } from './entries.ts'
import { keyIn, mapIn, type Name } from './name.ts'

/** For how long a replica may be away before its hints are dropped: an hour. */
export const HINT_MS: Millis = 3_600_000
/** The most memory for all hints. It suffices for 100,000 short keys. */
const LIMIT_BYTES: number = 16 * 2 ** 20
/** An estimate of the memory of a hint, without its characters. */
const HINT_BYTES = 96

export type Hint = Pick<Entry, 'map' | 'key'>

/**
 * A replica stores a hint, and later delivers or drops it. It drops hints that expire or exceed the limit, and those of a
 * failed handoff.
 */
export type HintEvent = 'stored' | 'delivered' | 'dropped'

interface Absence {
  readonly since: Millis
  /** Later absences have higher numbers. */
  readonly number: number
}

export class Hints {
  readonly #count: (event: HintEvent, hints: number) => void
  /** The replicas that are away, in the order in which they left. */
  readonly #absences = new Map<string, Absence>()
  /** For each changed key of each map, the number of the last absence that had begun before the change. */
  readonly #maps = new Map<string, Map<string, number>>()
  #number = 0
  #bytes = 0
  /** The map of the last change, which the next one probably has, too. */
  #map = ''

  constructor(count: (event: HintEvent, hints: number) => void) {
    this.#count = count
  }

  /** Begins to keep hints for a replica. */
  left(peer: string, now: Millis): void {
    this.#absences.set(peer, { since: now, number: ++this.#number })
  }

  /** Returns the keys that have changed since a replica left; none if its hints were dropped. */
  returned(peer: string): Hint[] {
    const absence = this.#absences.get(peer)
    if (absence === undefined) return []
    this.#absences.delete(peer)
    const needed = this.#absences.values().next().value?.number ?? Number.POSITIVE_INFINITY
    const hints: Hint[] = []
    for (const [map, keys] of this.#maps) {
      for (const [key, number] of keys) {
        if (number >= absence.number) hints.push({ map, key })
        if (number >= needed) continue
        keys.delete(key)
        this.#bytes -= bytesOf(map, key)
      }
      if (keys.size === 0) this.#maps.delete(map)
    }
    return hints
  }

  changed(name: Name): void {
    if (this.#absences.size > 0) this.#store(name)
  }

  /** Drops the hints for replicas that have been away for too long. */
  review(now: Millis): void {
    for (const [peer, { since }] of this.#absences) if (now - since > HINT_MS) this.#drop(peer)
  }

  #store(name: Name): void {
    const map = mapIn(name, this.#map)
    const key = keyIn(name)
    const keys = this.#maps.get(map) ?? new Map<string, number>()
    const before = keys.get(key) ?? 0
    this.#map = map
    if (before === this.#number) return
    this.#maps.set(map, keys.set(key, this.#number))
    if (before === 0) this.#bytes += bytesOf(map, key)
    for (const [peer, { number }] of this.#absences) {
      if (number > before) this.#count('stored', 1)
      if (this.#bytes > LIMIT_BYTES) this.#drop(peer)
    }
  }

  #drop(peer: string): void {
    this.#count('dropped', this.returned(peer).length)
  }
}

function bytesOf(map: string, key: string): number {
  return HINT_BYTES + 2 * (map.length + key.length)
}
