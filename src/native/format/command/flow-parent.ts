/** Finds headers in the encoded body of a message, such as the one that names a child's flow. */

import { ByteReader } from '../../../base/binary/bytes.ts'
import { decodeHeaders, hasHeader, PARENT_HEADER } from '../../../base/binary/headers.ts'
import { isTroupeError } from '../../../base/error.ts'

/** The parent header in a message's body, `[headers blob, payload blob]`; empty if the message is not a child. */
export function parentsIn(body: Uint8Array): readonly string[] {
  const header = headerIn(body, PARENT_HEADER)
  return header === undefined ? [] : [header]
}

export function headerIn(body: Uint8Array, name: string): string | undefined {
  const headers = new ByteReader(body).blob()
  if (headers.length === 0) return undefined
  try {
    return hasHeader(headers, name) ? decodeHeaders(headers)[name] : undefined
  } catch (error) {
    // Ignore a malformed header: a client that does not use this package may send headers in any format.
    if (isTroupeError(error, 'DATA_DAMAGED')) return undefined
    throw error
  }
}
