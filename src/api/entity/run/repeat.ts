/** Stores the calls of other programs and entities, so that a call that is made again has its effect once. */

import { hashBytes } from '../../../base/binary/hash.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { UNKNOWABLE_OPERATION } from '../../../contract/convention/known-outcome.ts'
import type { StoredCall } from '../state/record.ts'
import type { Reply, Request } from './request.ts'
import type { RunParts } from './run.ts'
import { STEP, STEP_LENGTH, shortText } from './steps.ts'

/** The size up to which a reply is stored, and the size of all stored replies of an entity. */
export const REPLY_LIMIT_BYTES = 4096
export const REPLIES_LIMIT_BYTES: number = 8 * REPLY_LIMIT_BYTES
/**
 * How many calls an entity stores. Beyond that, the steps and the other calls each keep half as many, and the older ones
 * become one summary for each program.
 */
const CALLS_LIMIT = 512
/** The reply of a summary, which stands for any calls up to its number. Encoded values begin with a lower byte. */
const SUMMARY = 255
/** By how much the wall clocks of programs may differ. */
const SKEW_MS: Millis = 60_000

const NOTHING = new Uint8Array(0)

type Parts = Pick<RunParts, 'engineClock' | 'codec' | 'log'>

export function isStep({ program }: StoredCall): boolean {
  return program.startsWith(STEP)
}

export function stepOf({ program }: StoredCall): string {
  return program.slice(0, STEP_LENGTH)
}

/** Adds a call to the stored ones, unless it is never made again. The number of a timer reveals its repeats. */
export function withRequest(
  stored: readonly StoredCall[],
  request: Request,
  reply: Reply,
  parts: Parts,
): readonly StoredCall[] {
  const { origin, step, due } = request
  if (due !== undefined || !('encoded' in reply)) return stored
  const kept = reply.encoded.length > REPLY_LIMIT_BYTES ? NOTHING : reply.encoded
  const calls = origin === undefined ? stored : withCall(stored, { ...origin, reply: kept })
  if (step === undefined) return calls
  const number = Math.max(0, Math.ceil(parts.engineClock.wallTime()))
  return withCall(calls, { program: step + inputHashOf(request, parts), number, reply: kept })
}

/** Adds a call to the stored ones, and keeps them within their limits. All steps share one summary. */
function withCall(stored: readonly StoredCall[], call: StoredCall): readonly StoredCall[] {
  const calls = [...stored, call]
  let bytes = 0
  for (let at = calls.length - 1; at >= 0; at--) {
    const { program, number, reply } = calls[at] ?? call
    bytes += reply.length
    if (bytes > REPLIES_LIMIT_BYTES && reply.length > 1) calls[at] = { program, number, reply: NOTHING }
  }
  if (calls.length <= CALLS_LIMIT) return calls
  const kinds = [calls.filter(isStep), calls.filter((each) => !isStep(each))]
  const older = new Set(kinds.flatMap((kind) => kind.slice(0, -CALLS_LIMIT / 2)))
  const highest = new Map<string, number>()
  for (const old of older) {
    const program = isStep(old) ? STEP : old.program
    highest.set(program, Math.max(old.number, highest.get(program) ?? 0))
  }
  const summaries = Array.from(highest, ([program, number]) => ({ program, number, reply: Uint8Array.of(SUMMARY) }))
  return [...summaries, ...calls.filter((each) => !older.has(each))]
}

/** Answers a call that the entity has, or may have, carried out already. Returns false for any other call. */
export function answerAgain(request: Request, calls: readonly StoredCall[], parts: Parts, entity: string): boolean {
  if (!mayHaveRun(request, calls)) return false
  const earlier = calls.find((call) => isSameCall(call, request)) ?? earlierStep(request, calls, parts, entity)
  if (earlier !== undefined && earlier.reply.length > 0 && !isSummary(earlier)) request.answer(earlier.reply)
  else request.reject(lostReply(earlier === undefined ? 'may have been' : 'was'))
  return true
}

/** Whether one of the stored calls is this one, or may stand for it. */
export function mayHaveRun(request: Request, calls: readonly StoredCall[]): boolean {
  return calls.some(
    (call) => isSameCall(call, request) || isSameStep(call, request) || (isSummary(call) && covers(call, request)),
  )
}

function isSameCall(call: StoredCall, { origin }: Request): boolean {
  return call.number === origin?.number && call.program === origin.program && !isSummary(call)
}

function isSameStep({ program }: StoredCall, { step }: Request): boolean {
  return step !== undefined && program.startsWith(step)
}

function earlierStep(
  request: Request,
  calls: readonly StoredCall[],
  parts: Parts,
  entity: string,
): StoredCall | undefined {
  const earlier = calls.find((call) => isSameStep(call, request))
  if (earlier === undefined || earlier.program.endsWith(inputHashOf(request, parts))) return earlier
  const message = `a repeated run has called '${request.handler}' of entity '${entity}' with other arguments than before, and only the first call counts: let each run make the same calls in the same order`
  parts.log?.add({ level: 'warn', module: `entity:${entity}`, code: 'CALL_DIFFERS', message })
  return earlier
}

/** Whether a summary may stand for this call. */
function covers({ program, number }: StoredCall, { origin, isRepeat, step, since }: Request): boolean {
  if (program === STEP) return step !== undefined && since !== undefined && number + SKEW_MS >= since
  return isRepeat && program === origin?.program && number >= origin.number
}

function inputHashOf({ input }: Request, { codec }: Parts): string {
  return shortText(hashBytes(codec.encode(input)))
}

function isSummary({ reply }: StoredCall): boolean {
  return reply[0] === SUMMARY
}

function lostReply(was: string): TroupeError {
  return new TroupeError(
    'OUTCOME_UNKNOWN',
    `the call ${was} carried out, but its reply is lost: read the entity to see its effect`,
    { details: { operationId: UNKNOWABLE_OPERATION } },
  )
}
