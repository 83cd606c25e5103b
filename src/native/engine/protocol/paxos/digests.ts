/**
 * Sums up the ballots of an acceptor's registers, in parts by the hash of their keys. A ballot names its state, so
 * acceptors with the same digest for a part have the same registers in it.
 */

import { hashNumber, hashText } from '../../../../base/binary/hash.ts'
import type { Ballot } from './state.ts'

export const MOST_PARTS = 4096

interface Ballots {
  readonly promised: Ballot
  readonly accepted: Ballot
}

export class Digests {
  /** Two sums of 32 bits for each part. */
  readonly #sums = new Int32Array(2 * MOST_PARTS)

  /** Notes the change of a register. Undefined stands for a register that does not exist. */
  change(key: string, before: Ballots | undefined, after: Ballots | undefined): void {
    const [sums, first, second] = [this.#sums, hashText(key), hashText(key, 1)]
    const at = 2 * (first % MOST_PARTS)
    sums[at] = (sums[at] ?? 0) + hashOf(after, first) - hashOf(before, first)
    sums[at + 1] = (sums[at + 1] ?? 0) + hashOf(after, second) - hashOf(before, second)
  }

  /** Returns the digests of so many parts. */
  of(parts: number): Int32Array {
    const digests = new Int32Array(2 * parts)
    for (const [at, sum] of this.#sums.entries())
      digests[at % digests.length] = (digests[at % digests.length] ?? 0) + sum
    return digests
  }

  clear(): void {
    this.#sums.fill(0)
  }
}

export function partOf(key: string, parts: number): number {
  return (hashText(key) % MOST_PARTS) % parts
}

export function isSamePart(some: Int32Array, others: Int32Array | undefined, part: number): boolean {
  return some[2 * part] === others?.[2 * part] && some[2 * part + 1] === others?.[2 * part + 1]
}

function hashOf(ballots: Ballots | undefined, seed: number): number {
  return ballots === undefined ? 0 : hashBallot(ballots.promised, hashBallot(ballots.accepted, seed))
}

function hashBallot({ round, proposer }: Ballot, seed: number): number {
  return hashNumber(round, hashNumber(proposer, seed))
}
