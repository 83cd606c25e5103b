/** Encodes the failed attempt of a worker that ended or hung: the leader records it, because the worker cannot. */

import { lossRecord } from '../../../../contract/convention/message.ts'
import { anonymousCommand } from '../../../format/command/command.ts'
import { encodeRetry, QUEUE_COMMAND } from '../../../format/command/queue.ts'
import type { Lease } from './consumer.ts'

/** Makes the command that counts the failed attempt and makes the message available again. */
export function lossOf({ consumer, message }: Lease): Uint8Array {
  const { name, queue, isClosed } = consumer
  const error = lossRecord(name, isClosed)
  return anonymousCommand(QUEUE_COMMAND.retry, (writer) => encodeRetry(writer, { queue, id: message }, 0, error))
}
