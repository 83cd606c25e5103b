/** The part of a transaction that protects the keys of a scan: see docs/decisions/0090-a-commit-checks-its-ranges-again.md. */

import type { ByteReader } from '../../../base/binary/bytes.ts'
import { hashBytes, hashNumber } from '../../../base/binary/hash.ts'
import { KEY_LIMIT_BYTES } from '../../../base/limit.ts'
import type { KeyRange } from '../../../contract/contract.ts'
import { COMMAND, expectEnd } from './command.ts'
import type { Part } from './transaction.ts'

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

/** Some ranges of the stored keys of a map. They are in order, and do not overlap. */
export interface MapRanges {
  readonly map: string
  readonly ranges: readonly KeyRange[]
}

/** The share of one shard in a scan. */
export interface ExpectedRanges extends MapRanges {
  readonly digest: RangeDigest
}

/**
 * `expectRange` `[map text, count u32, hash u32, hash u32]`, then `[from text, until text]` for each range, fails its
 * transaction with `conflict` unless the keys that the shard has in these ranges have this digest. It changes nothing.
 */
export function rangePart({ map, digest, ranges }: ExpectedRanges): Part {
  return {
    kind: COMMAND.expectRange,
    encode(writer) {
      writer.text(map)
      for (const field of [digest.count, digest.first, digest.second]) writer.u32(field)
      for (const { from, until } of ranges) {
        writer.text(from)
        writer.text(until)
      }
    },
  }
}

export function readExpectedRanges(reader: ByteReader, end: number): ExpectedRanges {
  const map = reader.text(KEY_LIMIT_BYTES)
  const digest = Object.assign(new RangeDigest(), { count: reader.u32(), first: reader.u32(), second: reader.u32() })
  const ranges: KeyRange[] = []
  // The bound after the longest key has one byte more.
  while (reader.at < end) ranges.push({ from: reader.text(KEY_LIMIT_BYTES), until: reader.text(KEY_LIMIT_BYTES + 1) })
  expectEnd(reader, end)
  return { map, digest, ranges }
}
