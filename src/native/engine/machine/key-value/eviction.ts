/** Divides the bytes that must move to the cold store among the maps of a shard, in proportion to their sizes. */

import type { NamedMap } from './named-map.ts'

export class Eviction {
  /** How many bytes the next maps have to move. Negative after a map has moved more than its share. */
  #due = 0

  /** Returns how many bytes have left the memory. */
  evict(maps: ReadonlyMap<string, NamedMap>, bytes: number, withKeys: boolean): number {
    let total = 0
    for (const { table } of maps.values()) total += table?.valueBytes ?? 0
    let moved = 0
    for (const { table } of maps.values()) {
      if (table === undefined || table.valueBytes === 0) continue
      this.#due += (bytes * table.valueBytes) / total
      if (this.#due <= 0) continue
      const left = table.evict(this.#due, withKeys)
      this.#due -= left
      moved += left
    }
    this.#due = Math.min(this.#due, 0)
    return moved
  }
}
