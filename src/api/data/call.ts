/** Checks the options that calls of handles have in common. */

import { badArgument, inheriting, invalidArgument, refuseUnknownOptions } from '../../base/argument.ts'
import { type Duration, millisOf } from '../../base/duration.ts'
import type { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { CallOptions, Fence } from '../../contract/contract.ts'
import { checkBound } from './key.ts'

export type FencedCall<Time = Millis> = CallOptions<Time> & { readonly fence?: Fence }

/** The default for omitted options of a call. Calls with this very object skip the checks. */
export const NO_OPTIONS: Readonly<Record<string, never>> = Object.freeze({})

export const CALL_OPTIONS: ReadonlySet<string> = new Set(['signal', 'timeout'])
export const FENCED_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'fence'])

/** The options of a call after their check: `timeout` is in milliseconds. */
export type Checked<Options> = Options & CallOptions

/**
 * Checks the options of a call, and copies them only if `timeout` is a text. Throws `INVALID_ARGUMENT` for unknown or
 * malformed options, and the signal's reason if it has aborted.
 */
export function checkedCall<Options extends CallOptions<Duration>>(
  call: string,
  options: Options,
  known: ReadonlySet<string>,
): Checked<Options> {
  if (options === NO_OPTIONS) return options as Checked<Options>
  refuseUnknownOptions(call, options, known)
  const { signal, timeout: given } = options
  const timeout = given === undefined ? undefined : millisOf(given)
  if (timeout !== undefined && !(timeout > 0))
    throw badArgument('timeout', "a duration above 0 (milliseconds, or a text such as '5s'), or Infinity", given)
  checkSignal(signal)
  signal?.throwIfAborted()
  return (timeout === given ? options : inheriting(options, { ...options, timeout })) as Checked<Options>
}

/** Refuses an undefined field in the selection of a call that removes or moves, because the call would take more. */
export function refuseUndefined(call: string, selection: object, fields: readonly string[]): void {
  const name = fields.find((each) => each in selection && Reflect.get(selection, each) === undefined)
  if (name === undefined) return
  throw invalidArgument(
    `\`${name}\` of ${call} must not be undefined: give it a value, or leave it out if it should not limit the call`,
  )
}

export function checkSignal(signal: AbortSignal | undefined): void {
  if (signal === undefined || (typeof signal === 'object' && typeof signal?.throwIfAborted === 'function')) return
  throw badArgument('signal', 'an AbortSignal', signal)
}

/** Checks the option `fence`, which accepts anything with a name and a token, such as a lock. */
export function checkFence(fence: Fence | undefined): void {
  if (fence === undefined) return
  if (typeof fence !== 'object' || fence === null || typeof fence.token !== 'bigint' || !fence.name)
    throw badFence(fence)
  checkBound('the name of a fence', fence.name)
}

export function badFence(given: unknown): TroupeError {
  return badArgument('fence', 'a lock, an office, or { name, token } with a bigint as token', given)
}

/** The name and token of a fence, without the lock object from which they come. */
export function plainFence(fence: Fence | undefined): { readonly fence?: Fence } {
  return fence === undefined ? {} : { fence: { name: fence.name, token: fence.token } }
}

/** Copies the options `signal` and `timeout` of a call. Most calls have neither. */
export function callOf({ signal, timeout }: CallOptions): CallOptions {
  if (signal === undefined && timeout === undefined) return NO_OPTIONS
  return { ...(signal === undefined ? {} : { signal }), ...(timeout === undefined ? {} : { timeout }) }
}

export function fencedCallOf(options: FencedCall): FencedCall {
  return options.fence === undefined ? callOf(options) : { ...callOf(options), ...plainFence(options.fence) }
}
