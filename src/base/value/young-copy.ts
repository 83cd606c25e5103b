/** Keeps the plain objects of messages in V8's young generation. */

/**
 * Copies an object literal. If many objects of a literal survive one garbage collection, as in a program's first burst,
 * V8 *pretenures* the literal: all its later objects begin in the old generation. They then keep their payloads alive
 * until a full collection. V8 never pretenures a copy, or the instances of a class.
 *
 * Prefer a class where applications do not see the object: with more than four shapes, this function becomes slow.
 */
export function youngCopy<Plain extends object>(literal: Plain): Plain {
  return { ...literal }
}
