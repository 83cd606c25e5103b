/** Counts items, and sums up their hashes. The order of the items does not matter, and each can be taken out again. */

import { hashBytes, hashText } from '../../../base/binary/hash.ts'

export interface Sum {
  readonly count: number
  /** 16 hexadecimal digits. */
  readonly digest: string
}

/** The sums of one kind of data in both engines. */
export interface Comparison {
  readonly what: string
  readonly source: Sum
  readonly target: Sum
}

export class Digest {
  #count = 0
  #low = 0
  #high = 0

  get sum(): Sum {
    const digits = (word: number): string => (word >>> 0).toString(16).padStart(8, '0')
    return { count: this.#count, digest: digits(this.#high) + digits(this.#low) }
  }

  /** @param times -1 takes the item out */
  add(name: string, content: Uint8Array, times: 1 | -1 = 1): void {
    this.#count += times
    this.#low = (this.#low + times * hashBytes(content, hashText(name, 1))) | 0
    this.#high = (this.#high + times * hashBytes(content, hashText(name, 2))) | 0
  }

  static total(digests: Iterable<Digest>): Sum {
    const total = new Digest()
    for (const each of digests) {
      total.#count += each.#count
      total.#low = (total.#low + each.#low) | 0
      total.#high = (total.#high + each.#high) | 0
    }
    return total.sum
  }
}

export function isEqual({ source, target }: Comparison): boolean {
  return source.count === target.count && source.digest === target.digest
}

/** Adds comparisons up to one. */
export function totalOf(what: string, comparisons: readonly Comparison[]): Comparison {
  const total = (side: 'source' | 'target'): Sum => {
    const digest = comparisons.reduce((sum, each) => BigInt.asUintN(64, sum + BigInt(`0x${each[side].digest}`)), 0n)
    const count = comparisons.reduce((sum, each) => sum + each[side].count, 0)
    return { count, digest: digest.toString(16).padStart(16, '0') }
  }
  return { what, source: total('source'), target: total('target') }
}

/** Spells fields and headers, whichever order an engine gives the headers. */
export function spelled(headers: Readonly<Record<string, string>>, ...fields: readonly unknown[]): string {
  return JSON.stringify([fields, Object.entries(headers).sort(([one], [other]) => (one < other ? -1 : 1))])
}
