/**
 * Copies the maps whose shards have intervals of keys. A backup has only their entries, so the cluster that is restored
 * from it divides them anew.
 */

import { ByteReader } from '../../../base/binary/bytes.ts'
import { comparePoints, FIRST_POINT } from '../../../base/key/key-interval.ts'
import type { EntryBlocks } from './entries.ts'
import type { CopiedRange } from './format.ts'

/** Whether each key was in exactly one of these shards. At the end of a move, some keys are in none for a moment. */
export function areComplete(ranges: readonly CopiedRange[]): boolean {
  const all = ranges.flatMap(({ owned }) => owned).toSorted((one, other) => comparePoints(one.from, other.from))
  const isJoined = all.every(({ from }, at) => {
    const before = at === 0 ? FIRST_POINT : all[at - 1]?.until
    return before !== undefined && comparePoints(before, from) === 0
  })
  return ranges.length === 0 || (all.length > 0 && isJoined && all.at(-1)?.until === undefined)
}

/** Adds the records in a part of a range shard's copy to the blocks; see `writeRecord`. */
export function addRecords(part: Uint8Array, blocks: EntryBlocks): void {
  for (const reader = new ByteReader(part); reader.remaining > 0; ) {
    const name = { map: reader.text(), key: reader.text() }
    reader.u53()
    blocks.add('ranged', name).blob(reader.blob())
  }
}
