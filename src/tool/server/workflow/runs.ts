/** Reads the state and the end of a run, and asks its handlers, for the HTTP API and the command line. */

import { handlerFailure } from '../../../api/message/failure-record.ts'
import type { RunHandle, RunSignalOptions, RunState, RunStatus } from '../../../api/workflow/definition/handle.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { CallOptions } from '../../../contract/contract.ts'

export const UNFINISHED: readonly RunState[] = ['queued', 'running', 'waiting', 'paused', 'stuck']

export async function existingRun(workflow: string, run: RunHandle, options: CallOptions): Promise<RunStatus> {
  const status = await run.status(options)
  if (status === undefined)
    throw new TroupeError('NOT_FOUND', `run '${run.id}' of workflow '${workflow}' does not exist, or has expired`)
  return status
}

/** Sends an update or a query. An error of the application gets the code `HANDLER_FAILED`. */
export function askRun(
  run: RunHandle,
  { kind, name, input }: { readonly kind: 'update' | 'query'; readonly name: string; readonly input: unknown },
  options: RunSignalOptions,
): Promise<unknown> {
  const answer = kind === 'update' ? run.update(name, input, options) : run.query(name, input, options)
  return answer.catch((error: unknown) => {
    if (isTroupeError(error) || options.signal?.aborted === true) throw error
    throw handlerFailure(`${kind} '${name}' of run '${run.id}'`, error)
  })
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
