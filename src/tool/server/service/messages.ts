/** Reads the messages of a queue for tools, also from an engine that cannot list those that workers have. */

import type { InspectedQueueMessage } from '../../../api/message/queue/inspected-message.ts'
import type { PeekOptions, TroupeQueue } from '../../../api/message/queue/troupe-queue.ts'
import { isTroupeError, type TroupeError } from '../../../base/error.ts'
import { messageId, readMessageId } from '../../../contract/convention/message.ts'

/** The calls with which routes count and remove messages. */
export type QueuePart = Pick<TroupeQueue<unknown>, 'name' | 'stats' | 'peek' | 'remove'>

/** Returns a queue that seems to have only the messages of a key; the whole queue if `key` is undefined. */
export function ofKey(queue: QueuePart, key: string | undefined): QueuePart {
  if (key === undefined) return queue
  return {
    name: queue.name,
    stats: (options) => queue.stats({ ...options, key }),
    peek: (options) => queue.peek({ ...options, key }),
    remove: (id, options) => queue.remove(id, options),
  }
}

/** @param unlisted called instead of a rejection if the engine cannot list the state `leased` */
export async function* peekListed<Options extends PeekOptions>(
  queue: { peek(options: NoInfer<Options>): AsyncIterable<InspectedQueueMessage> },
  options: Options,
  unlisted: (refusal: TroupeError) => void | Promise<void> = () => {},
): AsyncGenerator<InspectedQueueMessage> {
  try {
    yield* queue.peek(options)
  } catch (error) {
    if (options.state !== 'leased' || !isTroupeError(error, 'UNSUPPORTED')) throw error
    await unlisted(error)
  }
}

/** The ids of an engine without shards are plain numbers. */
export function partsOf(id: string): { readonly shard: number | undefined; readonly number: number } {
  return /^\d+$/.test(id) ? { shard: undefined, number: Number(id) } : readMessageId(id, Number.POSITIVE_INFINITY)
}

export function idOf(shard: number | undefined, number: number): string {
  return shard === undefined ? `${number}` : messageId(shard, number)
}

/** Lists the messages of one queue and state. */
type Peek = (range: Pick<PeekOptions, 'after' | 'limit'>) => AsyncIterable<InspectedQueueMessage>

/** Yields the shards that have messages. */
export async function* shardsOf(
  peek: Peek,
  start: Pick<PeekOptions, 'after'> = {},
): AsyncGenerator<number | undefined> {
  for await (const { id } of peek({ ...start, limit: 1 })) {
    const { shard } = partsOf(id)
    yield shard
    if (shard !== undefined) yield* shardsOf(peek, { after: idOf(shard, Number.MAX_SAFE_INTEGER) })
  }
}

/** Finds a shard's last message if its number is above `least`. Engines list only forwards, so this is a binary search. */
export async function lastOf(
  peek: Peek,
  shard: number | undefined,
  least: number,
): Promise<InspectedQueueMessage | undefined> {
  let last: InspectedQueueMessage | undefined
  let [low, high] = [least, Number.MAX_SAFE_INTEGER]
  for (let probe = low; low < high; probe = low + Math.floor((high - low) / 2)) {
    for await (const message of peek({ after: idOf(shard, probe), limit: 1 })) {
      const found = partsOf(message.id)
      if (found.shard === shard) [last, low] = [message, found.number]
    }
    if (low <= probe) high = probe
  }
  return last
}
