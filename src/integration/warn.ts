/** Reports errors that no caller awaits, for applications that pass no `onError`. */

import type { Millis } from '../base/time.ts'
import { LossCheck } from '../base/value/loss-check.ts'
import { redactFailure } from '../telemetry/log/redact.ts'

/** The least time between two warnings of one entry, because an outage fails many calls. */
const QUIET_MS: Millis = 10_000

/** Returns a function that reports an error as a warning of the process. */
export function warnerOf(entry: string): (error: unknown) => void {
  let quietUntil = 0
  return (error) => {
    if (performance.now() < quietUntil) return
    quietUntil = performance.now() + QUIET_MS
    process.emitWarning(`${entry}: ${redactFailure(error)}`, { detail: 'Pass `onError` to handle such errors.' })
  }
}

/** Reports objects that JSON empties as warnings of the process. */
export function lossCheckOf(entry: string): LossCheck {
  return new LossCheck((message) => process.emitWarning(`${entry}: ${message}`, { code: 'CONTENT_DROPPED' }))
}
