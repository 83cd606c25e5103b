/** Stores the calls of other programs with their entity, so that a call that is sent again has its effect once. */

import { TroupeError } from '../../base/error.ts'
import type { StoredCall } from '../state/record.ts'
import type { Reply } from './reply.ts'
import type { Request } from './request.ts'

/** The size up to which a reply is stored, and the size of all stored replies of an entity. */
const REPLY_LIMIT_BYTES = 4096
const REPLIES_LIMIT_BYTES = 8 * REPLY_LIMIT_BYTES
/** How many calls an entity stores. Beyond that, the older half becomes one summary for each program. */
const CALLS_LIMIT = 512
/** The reply of a summary, which stands for any calls up to its number. Encoded values begin with a lower byte. */
const SUMMARY = 255

const NOTHING = new Uint8Array(0)

/** Returns undefined for a call that is never sent again, and for a timer, whose own number reveals a repeat. */
export function storedCall({ origin, due }: Request, reply: Reply): StoredCall | undefined {
  if (origin === undefined || due !== undefined || !('encoded' in reply)) return undefined
  const { program, number } = origin
  return { program, number, reply: reply.encoded.length > REPLY_LIMIT_BYTES ? NOTHING : reply.encoded }
}

/** Adds a call to the stored ones, and keeps them within their limits. */
export function withCall(stored: readonly StoredCall[], call: StoredCall): readonly StoredCall[] {
  const calls = [...stored, call]
  let bytes = 0
  for (let at = calls.length - 1; at >= 0; at--) {
    const { program, number, reply } = calls[at] ?? call
    bytes += reply.length
    if (bytes > REPLIES_LIMIT_BYTES && reply.length > 1) calls[at] = { program, number, reply: NOTHING }
  }
  if (calls.length <= CALLS_LIMIT) return calls
  const highest = new Map<string, number>()
  for (const { program, number } of calls.splice(0, calls.length - CALLS_LIMIT / 2))
    highest.set(program, Math.max(number, highest.get(program) ?? 0))
  return [...Array.from(highest, ([program, number]) => ({ program, number, reply: Uint8Array.of(SUMMARY) })), ...calls]
}

/** Answers a call that the entity has, or may have, carried out already. Returns false for any other call. */
export function answerAgain(request: Request, calls: readonly StoredCall[]): boolean {
  const { origin } = request
  if (origin === undefined) return false
  const { program, number } = origin
  const earlier = calls.find((call) => call.number === number && call.program === program && !isSummary(call))
  const isCovered =
    request.isRepeat && calls.some((call) => isSummary(call) && call.program === program && call.number >= number)
  if (earlier === undefined && !isCovered) return false
  if (earlier !== undefined && earlier.reply.length > 0) request.answer(earlier.reply)
  else request.reject(lostReply(earlier === undefined ? 'may have been' : 'was'))
  return true
}

function isSummary({ reply }: StoredCall): boolean {
  return reply[0] === SUMMARY
}

function lostReply(was: string): TroupeError {
  return new TroupeError(
    'OUTCOME_UNKNOWN',
    `the call ${was} carried out, but its reply is lost: read the entity to see its effect`,
  )
}
