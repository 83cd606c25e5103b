/**
 * Keeps stack traces out of a simulated run. Programs store them with their failures, and the size of a message affects
 * all later events. A seed would then depend on the folder of the code and on the version of Node.
 */

const FRAMES: unique symbol = Symbol('frames')

function withoutFrames(error: Error, frames: readonly unknown[]): string {
  const value = frames.map((frame) => `\n    at ${String(frame)}`).join('')
  Reflect.defineProperty(error, FRAMES, { value, configurable: true })
  return String(error)
}

/** Leaves the frames out of each error's `stack` until `run` has ended. Of runs that overlap, the first one counts. */
export async function withoutStacks<Result>(run: () => Promise<Result>): Promise<Result> {
  const usual: unknown = Reflect.get(Error, 'prepareStackTrace')
  if (usual === withoutFrames) return run()
  Reflect.set(Error, 'prepareStackTrace', withoutFrames)
  try {
    return await run()
  } finally {
    Reflect.set(Error, 'prepareStackTrace', usual)
  }
}

/** Returns the stack trace of an error, with the frames that `withoutStacks` has left out. */
export function stackOf(error: Error & { readonly [FRAMES]?: string }): string {
  return (error.stack ?? error.message) + (error[FRAMES] ?? '')
}
