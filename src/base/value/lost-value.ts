/** A *lost value* takes the place of one that a disk has damaged. It names its key, and fails whoever decodes it. */

import type { Span } from '../binary/span.ts'
import { isTroupeError, TroupeError } from '../error.ts'

/** The first byte is a format that no codec has. */
const TITLE = '\x0ftroupe has lost '

/** @param name such as "the key 'ann' of the map 'users'" */
export function lostValue(name: string): Uint8Array {
  return new TextEncoder().encode(TITLE + name)
}

/** Returns the name in a lost value; undefined for any other value. */
export function lostName({ bytes, start, end }: Span): string | undefined {
  if (end - start <= TITLE.length) return undefined
  for (let at = 0; at < TITLE.length; at++) if (bytes[start + at] !== TITLE.charCodeAt(at)) return undefined
  return new TextDecoder().decode(bytes.subarray(start + TITLE.length, end))
}

export function isLost(bytes: Uint8Array): boolean {
  return lostName({ bytes, start: 0, end: bytes.length }) !== undefined
}

/** Returns the error for a lost value; undefined for any other value. */
export function lossOf(bytes: Uint8Array): TroupeError | undefined {
  const lost = lostName({ bytes, start: 0, end: bytes.length })
  if (lost === undefined) return undefined
  const message = `a disk has damaged the only copy of ${lost}: set the key again, or delete it`
  return new TroupeError('DATA_DAMAGED', message, { details: { lost } })
}

/** Returns the message of the error if a disk has damaged the value. */
export function lossIn(entry: { readonly value?: unknown }): string | undefined {
  try {
    Reflect.get(entry, 'value')
  } catch (error) {
    if (isTroupeError(error) && error.details.lost !== undefined) return error.message
  }
  return undefined
}
