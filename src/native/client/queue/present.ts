/** Converts a stored message to the form of the driver contract. */

import { decodeHeaders } from '../../../base/binary/headers.ts'
import type { InspectedMessage } from '../../../contract/contract.ts'
import { messageId } from '../../../contract/convention/message.ts'
import type { PeekedMessage } from '../../format/command/queue-encode.ts'

export function present({ id, time, due, died, headers, ...message }: PeekedMessage, shard: number): InspectedMessage {
  return {
    ...message,
    id: messageId(shard, id),
    headers: decodeHeaders(headers),
    sentAt: time / 1000,
    dueAt: due / 1000,
    ...(died === 0 ? {} : { diedAt: died / 1000 }),
  }
}
