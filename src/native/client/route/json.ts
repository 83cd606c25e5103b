/** Reads the JSON texts in which an engine reports status for people and tools. */

import { malformed } from '../../../base/binary/bytes.ts'

export function readJson(bytes: Uint8Array, what: string): unknown {
  try {
    return JSON.parse(new TextDecoder().decode(bytes))
  } catch {
    throw malformed(`${what} is not JSON`)
  }
}
