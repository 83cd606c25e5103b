/** The rules of a run decide which wait gets a signal, and which waits have lost. A run keeps its rules until its end. */

import type { TroupeError } from '../../../base/error.ts'
import type { WallMillis } from '../../../base/time.ts'
import type { RunHistory } from '../history/history.ts'
import type { HistoryRecord, NewRecord } from '../history/record.ts'
import type { Call, Executor } from './call.ts'
import type { OpenCalls } from './open-calls.ts'

export type Signal = HistoryRecord<'signal' | 'taken'>

export interface RulePorts {
  readonly calls: OpenCalls
  readonly history: RunHistory
  /** Adds a record to the history, unless it is there. */
  owe(record: NewRecord): void
  /** The time of the run. */
  readonly now: () => WallMillis
  pause(cause: TroupeError): void
}

export interface Rules {
  /** The names of the signals that waits have taken, although the code may not have read them. One for each signal. */
  readonly held: Iterable<string>
  /** Those of them that no other wait may get, because the code may have read them. */
  readonly doubtful: readonly Signal[]
  /** Takes such a signal of an earlier history. */
  doubt(signal: Signal): void
  promiseOf(call: Call, executor: Executor): Promise<unknown>
  /** Chooses among the waits for a signal, or else sets at least one of them aside. */
  takerOf(signal: Signal, value: unknown, waiting: readonly Call[]): Call | undefined
  /** Called when a call has got its outcome, before the code goes on. */
  answered?(call: Call): void
  /** Precedes `endActivation`, which waits for it. */
  look?(): Promise<unknown> | undefined
  /** Called when the code has made all calls that follow from an event. `isOver` says that no code runs any more. */
  endActivation(record: HistoryRecord, isOver: boolean): void
  readonly frozen?: FrozenRules
}

/** The further differences of the rules of versions 0.3.0 and 0.4.0. They also refuse a deadline that has passed. */
export interface FrozenRules {
  /** Whether a wait begins late if the work beside it does: see `OpenCalls.beginLate`. */
  readonly beginsLate: boolean
  /** Whether a wait whose time is over ends before this record. `position` is that of the replay. */
  endsBefore(due: Call, record: HistoryRecord, position: number): boolean
  /** Called when nothing else continues the code. Returns whether waits have come back. */
  revive(): boolean
}
