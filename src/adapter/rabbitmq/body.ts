/** Gets the bytes of messages from the client, which would decode texts and JSON. */

import type { AsyncMessage, Channel, HeaderFields } from 'rabbitmq-client'

/** The type of Troupe's own encoding, which other programs cannot read. */
export const OWN_TYPE = 'application/vnd.troupe'
export const JSON_TYPE = 'application/json'
export const TEXT_TYPE = 'text/plain'

/** The method with which the client reads the properties of a message, before its body. */
interface Reader {
  _onHeader?: (frame: { readonly fields: HeaderFields }) => void
}

/**
 * Keeps the client from decoding texts and JSON: a message that is sent again must have the same bytes, and decoding
 * changes large numbers. The client decodes only messages without a content encoding, so each gets one that is not
 * enumerable and therefore stays with the client.
 */
export function keepBytes(channel: Channel): void {
  const reader: Reader = channel as object
  const read = reader._onHeader
  if (read === undefined) return
  reader._onHeader = (frame) => {
    const { contentType, contentEncoding } = frame.fields
    if (contentType !== OWN_TYPE && !contentEncoding) Object.defineProperty(frame.fields, 'contentEncoding', HIDDEN)
    read.call(channel, frame)
  }
}

const HIDDEN: PropertyDescriptor = { value: 'identity', enumerable: false }

/** Returns the bytes of a message. A client in which `keepBytes` has no effect has decoded texts and JSON. */
export function bodyOf({ body, contentType }: AsyncMessage): Buffer {
  if (Buffer.isBuffer(body)) return body
  return Buffer.from(contentType === TEXT_TYPE ? String(body) : JSON.stringify(body))
}
