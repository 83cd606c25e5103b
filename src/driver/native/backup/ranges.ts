/**
 * Copies the maps whose shards have intervals of keys. A backup has only their entries, so the cluster that is restored
 * from it divides them anew.
 */

import { ByteReader } from '../../../base/bytes.ts'
import {
  comparePoints,
  FIRST_POINT,
  includesPoint,
  indexOfPoint,
  type KeyInterval,
  pointOf,
  readInterval,
} from '../../../base/key-interval.ts'
import { SnapshotReader } from '../../../machine/shard/snapshot.ts'
import type { EntryBlocks } from './entries.ts'
import type { CopiedRange } from './format.ts'

const DECODER = new TextDecoder('utf-8', { ignoreBOM: true })

/** Reads the intervals with which a leader answers the step `begin`. */
export function readOwned(bytes: Uint8Array): readonly KeyInterval[] {
  const reader = new ByteReader(bytes)
  const owned: KeyInterval[] = []
  while (reader.remaining > 0) owned.push(readInterval(reader))
  return owned
}

/** Whether each key was in exactly one of these shards. At the end of a move, some keys are in none for a moment. */
export function areComplete(ranges: readonly CopiedRange[]): boolean {
  const all = ranges.flatMap(({ owned }) => owned).toSorted((one, other) => comparePoints(one.from, other.from))
  const isJoined = all.every(({ from }, at) => {
    const before = at === 0 ? FIRST_POINT : all[at - 1]?.until
    return before !== undefined && comparePoints(before, from) === 0
  })
  return ranges.length === 0 || (all.length > 0 && isJoined && all.at(-1)?.until === undefined)
}

/** Returns a reader of a shard's copy, which adds the keys that the shard owned to the blocks. Others were moving. */
export function rangeReader({ owned }: CopiedRange, blocks: EntryBlocks): SnapshotReader {
  const nothing = (): void => {}
  return new SnapshotReader({
    header: nothing,
    session: nothing,
    expired: nothing,
    piece: nothing,
    section: (_, content) => void content.raw(content.remaining),
    record(map, { bytes, start, end }, _, value) {
      const key = DECODER.decode(bytes.subarray(start, end))
      const point = pointOf(map, key)
      const interval = owned[indexOfPoint(owned, point)]
      if (interval !== undefined && includesPoint(interval, point)) blocks.add('ranged', { map, key }).blob(value)
    },
  })
}
