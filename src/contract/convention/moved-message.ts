import { PARENT_HEADER } from '../../base/binary/headers.ts'
import type { InspectedMessage, OutgoingMessage } from '../contract.ts'

/** Copies a dead letter as a new message. It is no child of a flow: the flow regards the dead letter as removed. */
export function movedMessage({ key, payload, priority, headers }: InspectedMessage): OutgoingMessage {
  const { [PARENT_HEADER]: _parent, ...own } = headers
  return { key, payload, headers: own, delay: 0, ttl: Number.POSITIVE_INFINITY, priority, deduplication: undefined }
}
