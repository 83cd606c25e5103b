/** The part of a transaction that protects the keys of a scan: see docs/decisions/0090-a-commit-checks-its-ranges-again.md. */

import type { ByteReader } from '../../../base/binary/bytes.ts'
import { hashBytes, hashNumber } from '../../../base/binary/hash.ts'
import { withoutRanges } from '../../../base/key/key-ranges.ts'
import { KEY_LIMIT_BYTES } from '../../../base/limit.ts'
import type { KeyRange } from '../../../contract/contract.ts'
import { COMMAND, expectEnd } from './command.ts'
import type { Part } from './transaction.ts'

/** The bound after the longest key has one byte more. */
const BOUND_BYTES = KEY_LIMIT_BYTES + 1
const WORD = 2 ** 32
const [FIRST_SEED, SECOND_SEED] = [0x243f6a88, 0x13198a2e]

/** The number of some keys, and a hash of 64 bits over these keys and their revisions, in any order. */
export class RangeDigest {
  count = 0
  first = 0
  second = 0

  add(key: Uint8Array, revision: number): void {
    this.count++
    this.first = (this.first + hashOf(key, revision, FIRST_SEED)) % WORD
    this.second = (this.second + hashOf(key, revision, SECOND_SEED)) % WORD
  }

  equals(other: RangeDigest): boolean {
    return this.count === other.count && this.first === other.first && this.second === other.second
  }
}

function hashOf(key: Uint8Array, revision: number, seed: number): number {
  return hashNumber(Math.floor(revision / WORD), hashNumber(revision % WORD, hashBytes(key, seed)))
}

/** The share of one shard in the ranges that a transaction has scanned, or for which it wants its turn. */
export interface HeldRanges {
  readonly map: string
  /** Ranges of stored keys. They are in order, and do not overlap. */
  readonly ranges: readonly KeyRange[]
  /** Whether others may not even rely on these keys, because the transaction will write some of them. */
  readonly isExclusive: boolean
  /** The keys that the shard must have in the ranges. Without it, any keys will do. */
  readonly digest?: RangeDigest | undefined
}

const [EXCLUSIVE, HAS_DIGEST] = [1, 2]

/**
 * `expectRange` `[map text, flags u8]`, perhaps the digest `[count u32, hash u32, hash u32]`, then `[from text, until text]`
 * for each range, fails its transaction with `conflict` unless the keys in the ranges have the digest. It changes nothing.
 */
export function rangePart({ map, ranges, isExclusive, digest }: HeldRanges): Part {
  return {
    kind: COMMAND.expectRange,
    encode(writer) {
      writer.text(map)
      writer.u8((isExclusive ? EXCLUSIVE : 0) | (digest === undefined ? 0 : HAS_DIGEST))
      if (digest !== undefined) for (const field of [digest.count, digest.first, digest.second]) writer.u32(field)
      for (const { from, until } of ranges) {
        writer.text(from)
        writer.text(until)
      }
    },
  }
}

export function readHeldRanges(reader: ByteReader, end: number): HeldRanges {
  const [map, flags] = [reader.text(KEY_LIMIT_BYTES), reader.u8()]
  const digest = (flags & HAS_DIGEST) === 0 ? undefined : new RangeDigest()
  if (digest !== undefined) [digest.count, digest.first, digest.second] = [reader.u32(), reader.u32(), reader.u32()]
  const ranges: KeyRange[] = []
  while (reader.at < end) ranges.push({ from: reader.text(BOUND_BYTES), until: reader.text(BOUND_BYTES) })
  expectEnd(reader, end)
  return { map, ranges, isExclusive: (flags & EXCLUSIVE) !== 0, digest }
}

/** Returns the part of some ranges that none of the others has in the same mode or a stronger one; undefined for none. */
export function unheld(wanted: HeldRanges, held: readonly HeldRanges[]): HeldRanges | undefined {
  const { map, isExclusive } = wanted
  const ranges = held
    .filter((other) => other.map === map && (other.isExclusive || !isExclusive))
    .reduce((left, other) => withoutRanges(left, other.ranges), wanted.ranges)
  return ranges.length === 0 ? undefined : { map, ranges, isExclusive }
}
