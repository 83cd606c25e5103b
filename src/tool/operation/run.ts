/** Reads the state and the end of a run. */

import type { RunHandle, RunState, RunStatus } from '../../api/workflow/definition/handle.ts'
import { TroupeError } from '../../base/error.ts'
import type { CallOptions } from '../../contract/contract.ts'

export const UNFINISHED: readonly RunState[] = ['queued', 'running', 'waiting', 'paused', 'stuck']

export async function existingRun(workflow: string, run: RunHandle, options: CallOptions): Promise<RunStatus> {
  const status = await run.status(options)
  if (status === undefined)
    throw new TroupeError('NOT_FOUND', `run '${run.id}' of workflow '${workflow}' does not exist, or has expired`)
  return status
}

/**
 * Waits until a run has ended, the time is over, or the signal aborts. Only the status tells which of these has
 * happened, because a run can fail with any error, also with `TIMEOUT`. Resolves with the error, if there is one.
 */
export function awaitEnd(run: RunHandle, options: CallOptions): Promise<unknown> {
  return run.result(options).then(
    () => undefined,
    (error: unknown) => error,
  )
}
