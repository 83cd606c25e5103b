/** Digests of a replica's items, by ranges of key hashes, so that two replicas find their differences quickly. */

import { required } from '../../../../base/assert.ts'
import { ByteWriter } from '../../../../base/binary/bytes.ts'
import { type Span, spanOf } from '../../../../base/binary/span.ts'
import { type HashedItem, hashInLife, hashOfLife } from '../../../../contract/model/eventual/item.ts'
import { KeyHash } from '../../records/key-hash.ts'

/**
 * The number of parts into which all keys are divided. Each part has a digest of its own, and consists of as many
 * ranges.
 */
export const PARTS = 128
/** The number of ranges into which keys are divided by their hash. */
const RANGES: number = PARTS * PARTS
/** All replicas use the same hash. */
const RANGE_HASH = new KeyHash({ low: 0, high: 0 })

/** Returns the range of a key from its name: its map and itself, as `writeChange` writes them. */
export function rangeOfName(name: Span): number {
  return RANGE_HASH.of(name) % RANGES
}

export function rangeOf(map: string, key: string): number {
  const name = new ByteWriter()
  name.text(map)
  name.text(key)
  return rangeOfName(spanOf(name.lend()))
}

export class Digests {
  /** Two sums of item hashes for each range. A sum does not depend on the order of its parts. */
  readonly #sums = new Uint32Array(2 * RANGES)
  /** The life of the last item, which the next one probably has too, and its two hashes. */
  #life = Number.NaN
  readonly #lifeHashes = new Int32Array(2)

  /** The two sums of each part, for the first comparison of two replicas. */
  ofParts(): Uint32Array {
    const parts = new Uint32Array(2 * PARTS)
    const sums = this.#sums
    for (let at = 0; at < sums.length; at++)
      add(parts, 2 * Math.floor(at / (2 * PARTS)) + (at % 2), required(sums[at], 'a sum'))
    return parts
  }

  /** The two sums of each range in a part. */
  ofRanges(part: number): Uint32Array {
    return this.#sums.slice(part * 2 * PARTS, (part + 1) * 2 * PARTS)
  }

  /** Adds an item to the sums, or subtracts it. */
  count(range: number, item: HashedItem, sign: 1 | -1): void {
    const hashes = this.#lifeHashes
    if (item.life !== this.#life) {
      this.#life = item.life
      hashes[0] = hashOfLife(item.life, 0)
      hashes[1] = hashOfLife(item.life, 1)
    }
    add(this.#sums, range * 2, Math.imul(sign, hashInLife(item, required(hashes[0], 'a hash'))))
    add(this.#sums, range * 2 + 1, Math.imul(sign, hashInLife(item, required(hashes[1], 'a hash'))))
  }
}

/** Adds to a sum, which starts again from 0 above 2^32. */
function add(sums: Uint32Array, at: number, by: number): void {
  sums[at] = required(sums[at], 'a sum') + by
}
