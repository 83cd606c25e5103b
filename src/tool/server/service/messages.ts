/** Reads the messages of a queue for tools, also from an engine that cannot list those that workers have. */

import type { InspectedQueueMessage } from '../../../api/message/queue/inspected-message.ts'
import type { PeekOptions, TroupeQueue } from '../../../api/message/queue/troupe-queue.ts'
import { isTroupeError, type TroupeError } from '../../../base/error.ts'
import { messageId, readMessageId } from '../../../contract/convention/message.ts'

/** @param unlisted called instead of a rejection if the engine cannot list the state `leased` */
export async function* peekListed(
  queue: TroupeQueue<unknown>,
  options: PeekOptions,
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
