/**
 * Writes and reads the ids of messages: `shard.number`, where the number is unique in its shard. Only drivers know this
 * format. Applications store ids, so it never changes.
 */

import { badArgument } from '../../base/argument.ts'

const MESSAGE_ID = /^(\d{1,5})\.(\d{1,16})$/
const LOW = 100_000_000

export function messageId(shard: number, number: number): string {
  if (number < LOW) return `${shard}.${number}`
  // V8 writes two small integers three times as fast as one large number.
  const high = Math.floor(number / LOW) | 0
  return `${shard}.${high}${`${(number - high * LOW) | 0}`.padStart(8, '0')}`
}

/**
 * Reads the id of a message.
 *
 * @throws TroupeError `INVALID_ARGUMENT` if the text is malformed or names a shard beyond `shards`
 */
export function readMessageId(id: string, shards: number): { readonly shard: number; readonly number: number } {
  const [, shard, number] = MESSAGE_ID.exec(id) ?? []
  const place = { shard: Number(shard), number: Number(number) }
  if (number !== undefined && place.shard < shards && Number.isSafeInteger(place.number)) return place
  throw badArgument('id', 'the `id` that `send` resolved with', id)
}
