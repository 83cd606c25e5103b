/** The surroundings in which runs execute. */

import type { TimePorts } from '../../../base/time.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import type { EntityParts } from '../../entity/call/entities.ts'
import { failureRecord } from '../../message/failure-record.ts'
import type { TransactionParts } from '../../transaction/run.ts'
import type { WorkflowDefinition } from '../definition/workflow.ts'
import { frozenRules } from '../frozen/rules.ts'
import type { Command } from '../history/mail.ts'
import type { RunLog } from '../history/run-log.ts'
import type { RunStore } from '../history/store.ts'
import { hasCode } from '../history/values.ts'
import { LargeValues } from '../large/values.ts'
import { Replay, type ReplayPorts } from '../replay/replay.ts'
import type { RunObserver } from './observer.ts'

/** How many records a replay takes before it lets the program do other work. */
const SLICE = 1000

export type WorkflowParts = EntityParts & TransactionParts

/** The runs of another workflow. */
export interface OtherRuns {
  readonly store: RunStore
  /** How many programs execute the workflow. */
  readonly programs: number
  send(id: string, command: Command, options: CallOptions): Promise<boolean>
}

/** The shard of a run, in the program that owns it. */
export interface RunHost {
  readonly definition: WorkflowDefinition
  readonly store: RunStore
  readonly parts: WorkflowParts
  readonly observer: RunObserver
  readonly runsOf: (workflow: WorkflowDefinition) => OtherRuns
  /** Whether steps of a run may begin. They may not while it is handed over. */
  mayBegin(id: string): boolean
  /** Called when a change of a run has failed. The run is loaded again a moment later. */
  broke(log: RunLog, error: unknown): void
}

export type ReplayedRun = Pick<ReplayPorts, 'id' | 'head' | 'history'> & Partial<ReplayPorts>

/** Without further ports, the replay reports nothing. */
export function replayFor({ definition, store, parts }: RunHost, ports: ReplayedRun): Replay {
  return new Replay({
    definition,
    values: store.values.for(definition),
    frozenRules,
    settled: () => settled(parts),
    enter: (work) => parts.contexts.run(undefined, work, () => {}),
    load: (value) => new LargeValues(store).get({ run: ports.id, nonce: ports.head.nonce }, value, {}),
    ...ports,
  })
}

/** Replays a history up to a position, or to its end. */
export async function replayOf(
  host: RunHost,
  run: ReplayedRun,
  until: number = Number.POSITIVE_INFINITY,
): Promise<Replay> {
  const replay = replayFor(host, run)
  while (replay.isBehind && replay.position < until) {
    await replay.advance()
    if (needsBreak(replay, host.parts)) await takeBreak(host.parts)
  }
  return replay
}

/** Resolves when all promises that can settle by themselves have done so. */
function settled({ scheduler }: TimePorts): Promise<void> {
  return new Promise((resolve) => {
    if (scheduler.afterPromises === undefined) scheduler.defer(resolve)
    else scheduler.afterPromises(resolve)
  })
}

/** Whether the program should do other work before the next record: now and then, and before a fresh history. */
export function needsBreak({ position, isRenewing }: Replay, { scheduler }: TimePorts): boolean {
  return (position % SLICE === 0 || isRenewing) && scheduler.isFaked !== true
}

export function takeBreak({ scheduler }: TimePorts): Promise<void> {
  return new Promise((resolve) => scheduler.defer(resolve))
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
