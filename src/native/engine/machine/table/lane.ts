/** Names the lanes on which commands travel between shards: see `shard/outbox.ts`. */

import type { ByteReader } from '../../../../base/binary/bytes.ts'
import { KEY_LIMIT_BYTES } from '../../../../base/limit.ts'
import { FEED_RECORDS } from '../../../format/command/feed.ts'
import { INTENT_COMMAND } from '../../../format/command/intent.ts'
import { QUEUE_COMMAND } from '../../../format/command/queue.ts'
import type { Lane } from './leader-view.ts'
import { TABLE, tableOf } from './table.ts'

/** The lane that ends intents in a range shard. A restored cluster has other range shards, so it drops this lane. */
export const RANGE_LANE = '\0range'

export function keyOf({ shard, name }: Lane): string {
  return `${shard} ${name}`
}

/**
 * Returns the name of the queue or topic that a command is for, which is the first field of the command's body. Returns
 * `''` for other commands, and for those that tell a flow how its children have ended: they empty a queue and so must
 * not wait for a full one. Does not move the reader.
 */
export function laneNameOf(kind: number, reader: ByteReader): string {
  if (kind === INTENT_COMMAND.finish || kind === INTENT_COMMAND.sweep)
    return reader.bytes[reader.at] === 1 ? RANGE_LANE : ''
  const table = kind === FEED_RECORDS ? TABLE.queue : tableOf(kind)
  const isOfChild = kind === QUEUE_COMMAND.arrive || kind === QUEUE_COMMAND.childLost
  if ((table !== TABLE.queue && table !== TABLE.topic) || isOfChild) return ''
  const { at } = reader
  const name = reader.text(KEY_LIMIT_BYTES)
  reader.at = at
  return name
}
