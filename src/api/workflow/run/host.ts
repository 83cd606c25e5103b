/** The surroundings in which runs execute. */

import type { TimePorts } from '../../../base/time.ts'
import type { EntityParts } from '../../entity/call/entities.ts'
import { failureRecord } from '../../message/failure-record.ts'
import type { TransactionParts } from '../../message/transaction-run.ts'
import type { WorkflowDefinition } from '../definition/workflow.ts'
import type { RunLog } from '../history/run-log.ts'
import type { RunStore } from '../history/store.ts'
import { hasCode } from '../history/values.ts'
import type { RunObserver } from './observer.ts'

export type WorkflowParts = EntityParts & TransactionParts

/** The shard of a run, in the program that owns it. */
export interface RunHost {
  readonly definition: WorkflowDefinition
  readonly store: RunStore
  readonly parts: WorkflowParts
  readonly observer: RunObserver
  /** Whether steps may begin. They may not while the shard is handed over. */
  mayBegin(): boolean
  /** Called when a change of a run has failed. The run is loaded again a moment later. */
  broke(log: RunLog, error: unknown): void
}

/** Resolves when all promises that can settle by themselves have done so. */
export function settled({ scheduler }: TimePorts): Promise<void> {
  return new Promise((resolve) => {
    if (scheduler.afterPromises === undefined) scheduler.defer(resolve)
    else scheduler.afterPromises(resolve)
  })
}

/** Runs code of the application in an empty async context. A promise that it forgets does not end the process. */
export function enter<Result>(host: RunHost, id: string, work: () => Result): Result {
  return host.parts.contexts.run(undefined, work, (reason) => {
    // The losers of races reject when their time is over, or when the run is cancelled.
    if (hasCode(reason, 'CANCELLED', 'TIMEOUT')) return
    const error = host.parts.log?.describe(reason) ?? failureRecord(reason).message
    host.observer.warn(id, 'PROMISE_FORGOTTEN', `a promise that nobody awaits was rejected: ${error}`)
  })
}
