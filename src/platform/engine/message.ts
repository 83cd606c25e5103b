/** The messages between the application's thread and the engine's thread, besides the frames of channels. */

import type { MessagePort } from 'node:worker_threads'
import { type ErrorCode, isTroupeError, messageOf, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { LogEvent } from '../../telemetry/log/event.ts'
import type { LevelTable } from '../../telemetry/log/levels.ts'
import type { PortEnd } from '../thread/port-channel.ts'

export type ToEngine =
  | { readonly type: 'connect'; readonly end: PortEnd; readonly isSmall: boolean }
  | { readonly type: 'admit'; readonly port: MessagePort }
  | { readonly type: 'renewer'; readonly port: MessagePort }
  | { readonly type: 'announce-stop'; readonly timeout: Millis }
  | { readonly type: 'drain'; readonly timeout: Millis }
  /** An event of the application, for the log of the node. */
  | { readonly type: 'event'; readonly event: LogEvent }
  | { readonly type: 'close' }

export type FromEngine =
  | { readonly type: 'ready'; readonly node: string; readonly cluster: string; readonly address: string }
  /** The engine could not start, or has stopped by itself. */
  | { readonly type: 'failed'; readonly error: PlainError }
  | { readonly type: 'drained'; readonly isSafe: boolean }
  /** An event of the engine, for the application's logger. */
  | { readonly type: 'event'; readonly event: LogEvent }
  /** The memory is full, so the application's thread must collect its garbage. */
  | { readonly type: 'collect' }
  | { readonly type: 'levels'; readonly levels: LevelTable }

/** An error in a form that structured clone supports. */
export interface PlainError {
  readonly code: ErrorCode
  readonly message: string
  readonly details: string
  readonly stack: string
}

/** The message for an error that only a bug can cause. */
export function bugMessage(error: unknown): string {
  return `the engine failed: ${messageOf(error)}. Please report this bug`
}

export function plainError(error: unknown): PlainError {
  const { message, stack = '' } = error instanceof Error ? error : new Error(String(error))
  if (!isTroupeError(error)) return { code: 'INTERNAL', message: bugMessage(error), details: '{}', stack }
  return { code: error.code, message, details: JSON.stringify(error.details), stack }
}

/** Restores the error. Its cause has the stack of the engine's thread. */
export function revivedError({ code, message, details, stack }: PlainError): TroupeError {
  const cause = new Error(message)
  cause.stack = stack
  return new TroupeError(code, message, { details: JSON.parse(details), cause })
}
