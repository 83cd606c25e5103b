/** Lets the copy of a message keep its idempotency keys, although it gets a new id. */

import { encodeHeaders, HEADERS_LIMIT_BYTES, ORIGIN_HEADER } from '../../../base/binary/headers.ts'
import { TroupeError } from '../../../base/error.ts'
import type { MovedMessage } from '../../../contract/contract.ts'
import { isOwnQueue } from '../../../contract/convention/outbox.ts'

/** Adds the id of a message to its headers, unless an earlier migration has added one. */
export function withOrigin(message: MovedMessage): MovedMessage {
  const { id, queue, attempts, isSuccessor } = message
  // No handler has seen a successor, and it may share the id of the message before it. Timers and runs store their keys.
  if (isSuccessor || isOwnQueue(queue)) return message
  const headers = { [ORIGIN_HEADER]: id, ...message.headers }
  if (encodeHeaders(headers).length <= HEADERS_LIMIT_BYTES) return { ...message, headers }
  if (attempts === 0) return message
  const fact = `the headers of the message ${id} of '${queue}' leave no room for its idempotency key`
  throw new TroupeError('TOO_LARGE', `${fact}: wait until the message is done, or remove it`)
}
