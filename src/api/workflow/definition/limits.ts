/** The limits of workflows. */

import { badArgument, checkInteger } from '../../../base/argument.ts'
import type { Millis } from '../../../base/time.ts'
import { checkBound } from '../../data/key.ts'

export const WORKFLOW_NAME_LIMIT = 96
const ID_LIMIT_BYTES = 1024
const LABEL_LIMIT_BYTES = 256
/** The most bytes of a value in a history. It leaves room for the rest of its record within one value. */
export const RUN_VALUE_LIMIT_BYTES = 1_000_000
export const RUN_PROGRESS_LIMIT_BYTES = 16_384
/** The most steps, sleeps, signals and children of a history, and its most bytes. */
export const STEPS_LIMIT = 50_000
export const HISTORY_LIMIT_BYTES: number = 64 * 1024 * 1024
/** The share of these limits at which a run warns. */
export const WARNING_SHARE = 0.25
/** From either size on, a run should continue as new. Changing them would change the replay of stored runs. */
export const LONG_HISTORY: { readonly steps: number; readonly bytes: number } = {
  steps: 10_000,
  bytes: 8 * 1024 * 1024,
}
/** The most calls that a run waits for at once. */
export const OPEN_CALLS_LIMIT = 10_000
/** The most keys, messages and records of a step. The run needs the rest of a transaction for itself. */
export const STEP_EFFECTS_LIMIT = 1000
/** How often in a row a run may lose its program without any progress. Its step may be what ends these programs. */
export const RECOVERIES_LIMIT = 20
/** So many failed attempts of a step stay in the history. Of the later ones, only the latest does. */
export const KEPT_ATTEMPTS = 10
/** How long a cancellation waits for a step that ignores its signal, or for a child that nobody executes. */
export const GRACE_MS: Millis = 20_000
/** The most runs that wait for the result of a run, beside its own parent. */
export const WATCHERS_LIMIT = 256
export const CHECKPOINT_LIMIT_BYTES = 16_384
export const STREAM_VALUE_LIMIT_BYTES = 65_536
export const STREAM_LIMIT_BYTES: number = 64 * 1024 * 1024
export const RUN_LABELS_LIMIT = 10
export const RUN_LABEL_NAME_LIMIT_BYTES = 64
/** How long a finished child is kept at least, so that a repeat of the message that has started it starts no second one. */
export const STARTED_KEEP_MS: Millis = 600_000
/** The same for a child that was killed while its message still waits for a program. */
export const UNSTARTED_KEEP_MS: Millis = 365 * 24 * 3_600_000
export const CONCURRENCY_LIMIT = 10_000
export const DEFAULT_KEEP_MS: Millis = 7 * 24 * 3_600_000

export function checkPriority(priority: number | undefined): void {
  if (priority !== undefined) checkInteger('priority', priority, 0, 9)
}

export function checkRunId(id: string): void {
  checkText('the id of a run', id, ID_LIMIT_BYTES)
}

/** Checks the name of a step or a signal, or the key or a label of a run. */
export function checkLabel(what: string, label: string, limit: number = LABEL_LIMIT_BYTES): void {
  checkText(what, label, limit)
}

function checkText(what: string, text: string, limit: number): void {
  if (typeof text !== 'string' || text === '') throw badArgument(what, 'a string of at least 1 character', text)
  checkBound(what, text, limit)
}
