/**
 * Gives an error the stack of the function that awaits the failed call. Most errors are made in a timer or in the reader
 * of a socket, where no caller is known. But while a handler of a promise runs, V8 lists the functions that await its
 * result. See decision 107.
 */

import { isTroupeError, TroupeError } from '../base/error.ts'

/**
 * The source of an error.
 *
 * - `'troupe'`: other calls may fail with the same object, so its frames may name another caller.
 * - `'handler'`: it may be a copy of an error in an entity or a workflow, whose frames matter.
 * - `'application'`: a function of the application has thrown it.
 */
export type Origin = 'troupe' | 'handler' | 'application'

type AnyFunction = (...args: never[]) => unknown

const IS_OURS = Symbol('made by Troupe')
/** Errors with these codes are made at the place of the mistake. */
const MISTAKES = ['INVALID_ARGUMENT', 'VALIDATION', 'UNSERIALIZABLE', 'TOO_LARGE', 'UNSUPPORTED', 'INTERNAL'] as const
const FRAME = /^\s+at /
const FRAME_OF_RUNTIME = /\((node:internal\/(process|timers).*|<anonymous>|native.*)\)$|at node:internal/

/** The frames of the functions that have called `running`, or await its result. */
export function callersOf(running: AnyFunction): readonly string[] {
  const holder: { stack?: string } = {}
  // The types of browsers, with which the console is checked, lack this function.
  Reflect.get(Error, 'captureStackTrace')(holder, running)
  return framesOf(holder.stack)
}

/** The name of the function that has called `running`, such as `race` for `Promise.race`. No setting of `Error` counts. */
export function callerName(running: AnyFunction): string {
  return /at (?:\w+\.)?(\w+) \(/.exec(plainStack(running, 1))?.[1] ?? ''
}

export function plainStack(running: AnyFunction, frames: number): string {
  const settings = { stackTraceLimit: frames, prepareStackTrace: undefined }
  const former = Object.keys(settings).map((name) => [name, Reflect.get(Error, name)] as const)
  const holder: { stack?: string } = {}
  for (const [name, value] of Object.entries(settings)) Reflect.set(Error, name, value)
  Reflect.get(Error, 'captureStackTrace')(holder, running)
  const stack = String(holder.stack)
  for (const [name, value] of former) Reflect.set(Error, name, value)
  return stack
}

/** Returns a copy of an error of Troupe whose stack ends with these frames. Other errors stay as they are. */
export function withCallers(error: unknown, callers: readonly string[], origin: Origin): unknown {
  if (!(error instanceof TroupeError) || callers.length === 0) return error
  const prototype = Object.getPrototypeOf(error) as object
  const mayBeForeign = origin === 'application' || (origin === 'handler' && prototype !== TroupeError.prototype)
  if (mayBeForeign && !(IS_OURS in error)) return error
  const { code, message, cause, outcome } = error
  const copy = Object.assign(new TroupeError(code, message, { cause, outcome }), error)
  Object.setPrototypeOf(copy, prototype)
  const kept = keptFrames(error, origin).filter((frame) => !callers.includes(frame))
  copy.stack = [String(error), ...kept, ...callers].join('\n')
  return ours(copy)
}

/** Whether `error` is `original`, or its copy for a caller. */
export function isSameError(error: unknown, original: unknown): boolean {
  return isTroupeError(error) && isTroupeError(original) && error.details === original.details
}

/** Marks an error as made by Troupe, so that it names a caller even after a handler has thrown it. */
export function ours(error: unknown): unknown {
  if (error instanceof TroupeError) Reflect.defineProperty(error, IS_OURS, { value: true })
  return error
}

/**
 * Throws the error for the function that awaits the result of `handler`, from within that handler.
 *
 * If a call fails at once, an `async` function that returns its promise has not taken that promise yet. So this function
 * looks again if it finds nobody.
 */
export function rethrow(error: unknown, handler: AnyFunction, origin: Origin = 'troupe'): Promise<never> {
  if (!(error instanceof TroupeError)) throw error
  const callers = callersOf(handler)
  if (callers.length > 0) throw withCallers(error, callers, origin)
  return new Promise((resolve, reject) => rejectForCaller(resolve, reject, error, origin))
}

/** Returns a handler for a rejection, which calls `rethrow`. The reason of `signal` stays as it is. */
export function rethrowing(signal: AbortSignal | undefined): (error: unknown) => Promise<never> {
  if (signal === undefined) return rethrowAny
  return function failed(error) {
    if (error === signal?.reason) throw error
    return rethrow(error, failed)
  }
}

function rethrowAny(error: unknown): Promise<never> {
  return rethrow(error, rethrowAny)
}

/** Holds the newest promise of a driver that names its caller by itself. */
export interface LastCall {
  promise: Promise<unknown> | undefined
}

/** Returns a promise whose error names the function that awaits it. */
export function forCaller<Result>(call: Promise<Result>, signal?: AbortSignal, last?: LastCall): Promise<Result> {
  return call === last?.promise ? call : call.then(undefined, rethrowing(signal))
}

/**
 * Finds the functions that await a pending promise, and passes their frames to `use` in the next microtask. Unlike
 * `forCaller`, this costs successful calls no further promise.
 *
 * @param resolve the promise's own function, by which V8 finds the promise. It is never called.
 */
export function findCallers(
  resolve: (value: never) => void,
  use: (callers: readonly string[]) => void,
  read: typeof callersOf = callersOf,
): void {
  const look = (): Promise<never> => {
    use(read(look))
    return new Promise(() => {})
  }
  void Promise.resolve().then(look).then(resolve)
}

/** Rejects a promise with an error that names the function that awaits it. */
export function rejectForCaller(
  resolve: (value: never) => void,
  reject: (error: unknown) => void,
  error: unknown,
  origin: Origin,
): void {
  const fail = (callers: readonly string[]): void => reject(withCallers(error, callers, origin))
  if (!(error instanceof TroupeError)) reject(error)
  else findCallers(resolve, (callers) => (callers.length > 0 ? fail(callers) : findCallers(resolve, fail)))
}

/** Returns a replacement for `reject` that calls `rejectForCaller`. The reason of `signal` stays as it is. */
export function rejecting(
  resolve: (value: never) => void,
  reject: (error: unknown) => void,
  signal?: AbortSignal,
): (error: unknown) => void {
  return (error) => (error === signal?.reason ? reject(error) : rejectForCaller(resolve, reject, error, 'troupe'))
}

function keptFrames(error: TroupeError, origin: Origin): readonly string[] {
  const frames = framesOf(String(error.stack).replace(error.message, ''))
  if (origin === 'application' || (origin === 'handler' && error.code !== 'CLOSED')) return frames
  return isTroupeError(error, ...MISTAKES) ? frames.filter((frame) => !frame.includes(' at async ')) : []
}

function framesOf(stack: string | undefined): readonly string[] {
  const lines = String(stack).split('\n')
  return lines.filter((line) => FRAME.test(line) && !FRAME_OF_RUNTIME.test(line))
}
