/** The command and the query for the feeds of maps. They need level 7. */

import { type ByteReader, type ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { KEY_LIMIT_BYTES } from '../../../base/limit.ts'
import { PARTITIONS_LIMIT } from './topic.ts'

/**
 * `[map text, step u8]` removes the feed of a map, and `[map text, step u8, route]` sets it. Each hash shard gets the command.
 * `full` above the limit of feeds, `conflict` if a migration has marked the target, and `waiting` while the former target
 * lacks deletions of a `clear`.
 */
export const FEED_COMMAND = 56

/** All shards finish a step before any gets the next. `announce` changes no feed, and answers `duplicate` for a settled one. */
export const FEED_STEP = { announce: 0, change: 1, settle: 2 } as const

/** `[after text]` → `[ok u8, 0 u53, (map text, route, busy u8) …]`, in the order of the maps. An empty page is the last one. */
export const FEEDS_QUERY = 56

/** `[target text, (kind u8, body blob) …]`: a feed's `send`s or `publish`es, only in a `carry`. Room for the first is room for all. */
export const FEED_RECORDS = 57

/** The number in the reply `full` to a write that a feed refuses. */
export const FEED_IS_FULL: number = 2 ** 32

/** The way of a feed's records: `[target text, flags u8, shards u32, partitions u32]`. A shard knows no other shards. */
export interface FeedRoute {
  readonly target: string
  /** The number of hash shards. */
  readonly shards: number
  /** The partitions of a topic; 0 for a queue. */
  readonly partitions: number
  readonly isOfEntities: boolean
  readonly existing: boolean
}

export function writeRoute(writer: ByteWriter, route: FeedRoute): void {
  writer.text(route.target)
  writer.u8(Number(route.isOfEntities) | (Number(route.existing) << 1))
  writer.u32(route.shards)
  writer.u32(route.partitions)
}

export function readRoute(reader: ByteReader): FeedRoute {
  const [target, flags, shards, partitions] = [reader.text(KEY_LIMIT_BYTES), reader.u8(), reader.u32(), reader.u32()]
  if (target === '' || shards === 0 || partitions > PARTITIONS_LIMIT)
    throw malformed(`a feed must have a target, shards, and at most ${PARTITIONS_LIMIT} partitions`)
  const has = (bit: number): boolean => (flags & bit) !== 0
  return { target, shards, partitions, isOfEntities: has(1), existing: has(2) }
}

export function kindOfTarget({ partitions }: FeedRoute): 'queue' | 'topic' {
  return partitions === 0 ? 'queue' : 'topic'
}
