/** Why a process has ended. */

import { shown } from '../../../base/argument.ts'

/**
 * The reason for the end of an actor: any value, as in Erlang/OTP. Troupe itself uses `'normal'`, `'shutdown'`,
 * `'killed'`, `'noproc'` (there was no such process) and `'noconnection'` (its program is out of reach). `['shutdown',
 * detail]` counts as an orderly end too. When a handler threw an error, that error is the reason.
 */
export type ExitReason = unknown

/** The most characters of the description of a reason. It stands in for a reason that is too large to be sent. */
const LONGEST_REASON = 2_000

/** Whether a process with this reason ended as planned, so that nobody needs to know and nothing starts it again. */
export function isOrderly(reason: ExitReason): boolean {
  return reason === 'normal' || reason === 'shutdown' || (Array.isArray(reason) && reason[0] === 'shutdown')
}

/** Thrown by `self.exit(reason)`, to leave the handler. */
export class Exit extends Error {
  override readonly name = 'Exit'
  readonly reason: ExitReason

  constructor(reason: ExitReason) {
    super('`self.exit` ends this actor: let this error pass')
    this.reason = reason
  }
}

/** Thrown by `self.reject`, to leave the handler. */
export class Rejection extends Error {
  override readonly name = 'Rejection'
  readonly error: unknown

  constructor(error: unknown) {
    super('`self.reject` rejects the present call: let this error pass')
    this.error = error
  }
}

/** The exit reason for something that a handler threw. */
export function reasonOf(thrown: unknown): ExitReason {
  const known = readable(thrown)
  if (known instanceof Exit) return known.reason
  return known instanceof Rejection ? known.error : known
}

/** Returns the value, or an error in its place if the value is a proxy that throws whenever somebody looks at it. */
export function readable(value: unknown): unknown {
  try {
    Object.getPrototypeOf(Object(value))
    return value
  } catch (cause) {
    return new TypeError('the exit reason is a proxy that cannot be read: throw an Error instead', { cause })
  }
}

/** Describes an exit reason for people: short, on one line. Never throws. */
export function describeReason(reason: ExitReason): string {
  const text = textOf(reason)
  return text.length > LONGEST_REASON ? `${text.slice(0, LONGEST_REASON)}…` : text
}

function textOf(reason: ExitReason): string {
  try {
    if (reason instanceof Error) return `${reason.name}: ${reason.message}`
    if (Array.isArray(reason)) return `[${reason.map(shown).join(', ')}]`
  } catch {
    // Ignore the error of a getter, and describe the reason in another way.
  }
  return shown(reason)
}
