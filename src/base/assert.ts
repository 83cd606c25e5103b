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

// The errors are built apart, so that the two checks stay short enough for V8 to inline them everywhere.
function missing(what: string): never {
  return fail(`${what} is missing`)
}

function fail(message: string): never {
  throw new AssertionError(`assertion failed: ${message}`)
}
