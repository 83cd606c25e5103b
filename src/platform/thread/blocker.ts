/** Finds the code of the application that blocks the event loop, in a stack of the main thread. */

export interface Blocked {
  readonly stack: string
  /** Whether the code of an actor runs. */
  readonly isActor: boolean
  /** Whether the process has started only recently. */
  readonly isStarting: boolean
  /** The folder of Troupe's files, as a path and as a URL. */
  readonly ownFiles: readonly string[]
}

const FRAME = /^ +at (?:async )?(.*:\d+:\d+\)?)$/gm
const OF_NODE = /\bnode:|<anonymous>:/
const OF_PACKAGE = /[\\/]node_modules[\\/]/
const LOADS_MODULE = /\bnode:(internal\/modules|vm)\b/

/**
 * Returns the outermost frame of the application, such as `work (file:///app.mjs:3:9)`. Undefined if a framework is the
 * cause: it loads modules, starts up, or runs only its own code. A handler that Troupe calls is always named.
 */
export function blockerIn({ stack, isActor, isStarting, ownFiles }: Blocked): string | undefined {
  const isOwn = (frame: string): boolean => ownFiles.some((folder) => frame.includes(folder))
  const frames = Array.from(stack.matchAll(FRAME), ([, frame = '']) => frame).filter((frame) => !OF_NODE.test(frame))
  const others = frames.filter((frame) => !isOwn(frame))
  if (isActor || isOwn(frames.at(-1) ?? '')) return others.at(-1)
  if (LOADS_MODULE.test(stack) || (isStarting && others.some((frame) => OF_PACKAGE.test(frame)))) return undefined
  return others.findLast((frame) => !OF_PACKAGE.test(frame))
}
