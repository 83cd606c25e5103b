/** Measures how often a call succeeds while many are in flight. */

export const CALLERS = 256

/**
 * Returns the calls a second.
 * @param {number} seconds
 * @param {() => Promise<unknown>} call
 */
export async function rate(seconds, call) {
  const from = performance.now()
  let calls = 0
  const work = async () => {
    for (; performance.now() < from + 1000 * seconds; calls++) await call()
  }
  await Promise.all(Array.from({ length: CALLERS }, work))
  return (1000 * calls) / (performance.now() - from)
}
