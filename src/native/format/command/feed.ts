/** The command and the query for the feeds of maps. They need level 7. */

import { type ByteReader, type ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { KEY_LIMIT_BYTES } from '../../../base/limit.ts'
import { PARTITIONS_LIMIT } from './topic.ts'

/**
 * `[map text]` removes the feed of a map, and `[map text, route]` sets it. Each hash shard gets the command. `full` above
 * the limit of feeds, and `conflict` if a migration has marked the target.
 */
export const FEED_COMMAND = 56

/** `[after text]` → `[ok u8, 0 u53, (map text, route) …]`, in the order of the maps. An empty page is the last one. */
export const FEEDS_QUERY = 56

/** The way of a feed's records: `[target text, flags u8, shards u32, partitions u32]`. A shard knows no other shards. */
export interface FeedRoute {
  readonly target: string
  /** The number of hash shards. */
  readonly shards: number
  /** The partitions of a topic; 0 for a queue. */
  readonly partitions: number
  /** Whether the target is a queue that has one shard. */
  readonly isSingle: boolean
  readonly isOfEntities: boolean
  readonly existing: boolean
}

export function writeRoute(writer: ByteWriter, route: FeedRoute): void {
  writer.text(route.target)
  writer.u8(Number(route.isSingle) | (Number(route.isOfEntities) << 1) | (Number(route.existing) << 2))
  writer.u32(route.shards)
  writer.u32(route.partitions)
}

export function readRoute(reader: ByteReader): FeedRoute {
  const [target, flags, shards, partitions] = [reader.text(KEY_LIMIT_BYTES), reader.u8(), reader.u32(), reader.u32()]
  if (target === '' || shards === 0 || partitions > PARTITIONS_LIMIT)
    throw malformed(`a feed must have a target, shards, and at most ${PARTITIONS_LIMIT} partitions`)
  const has = (bit: number): boolean => (flags & bit) !== 0
  return { target, shards, partitions, isSingle: has(1), isOfEntities: has(2), existing: has(4) }
}

export function kindOfTarget({ partitions }: FeedRoute): 'queue' | 'topic' {
  return partitions === 0 ? 'queue' : 'topic'
}
