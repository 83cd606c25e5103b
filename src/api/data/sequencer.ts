/** Writes a fence as a string that can be sent in a header, a message or a row of a table, and reads it. */

import { badArgument } from '../../base/argument.ts'
import type { Fence } from '../../contract/contract.ts'

const SEQUENCER = /^([1-9]\d{0,15})\.([!-~]{1,16384})$/

/** Writes a fence as `token.name` in printable ASCII. */
export function sequencerOf({ name, token }: Fence): string {
  return `${token}.${encodeURIComponent(name)}`
}

/**
 * Reads the sequencer of a lock. Keep the highest token that you have seen of each name, and refuse requests with a
 * lower one. Or pass the result as `fence` to a write or to `troupe.verify`.
 *
 * @throws TroupeError `INVALID_ARGUMENT` if the text is no sequencer
 * @example
 * const fence = readSequencer(String(request.headers['x-fence']))
 */
export function readSequencer(text: string): Fence {
  const [, token, name] = (typeof text === 'string' && SEQUENCER.exec(text)) || []
  if (token === undefined || name === undefined) throw noSequencer(text)
  try {
    return { name: decodeURIComponent(name), token: BigInt(token) }
  } catch (cause) {
    throw noSequencer(text, cause)
  }
}

function noSequencer(text: unknown, cause?: unknown): Error {
  return badArgument('the sequencer', "the text of `lock.sequencer`, such as '7.nightly'", text, { cause })
}
