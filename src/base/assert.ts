/** Assertions also run in production. */

/**
 * Thrown when an invariant does not hold, which is a bug in Troupe. The node stops, because its state can't be trusted.
 */
export class AssertionError extends Error {
  override readonly name = 'AssertionError'
}

/** Throws {@link AssertionError} unless `condition` holds; `message` states what should have been true. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) fail(message)
}

/** Returns the value, or throws {@link AssertionError} if it is undefined. `what` names the value in the error. */
export function required<Value>(value: Value | undefined, what: string): Value {
  return value === undefined ? missing(what) : value
}

/** The states of something, each with those that may follow it. */
export type Transitions<State extends string> = Readonly<Record<State, readonly State[]>>

/** Returns `to`, or throws {@link AssertionError} if the table lacks the step to it. `what` has these states. */
export function transition<State extends string>(
  table: Transitions<State>,
  from: State,
  to: State,
  what: string,
): State {
  return table[from].includes(to) ? to : fail(`${what} that is ${from} may become ${to}`)
}

// The errors are built apart, so that the checks stay short enough for V8 to inline them everywhere.
function missing(what: string): never {
  return fail(`${what} is missing`)
}

function fail(message: string): never {
  throw new AssertionError(`assertion failed: ${message}`)
}
