/** Declares the answers about workflows and their runs. */

import type { FailureRecord } from '../../../../api/message/failure-record.ts'
import type { RunEvent, RunState, RunStatus, RunStreamEntry } from '../../../../api/workflow/definition/handle.ts'
import type { Changed, JsonValue, Page, Warned } from './basic.ts'

/** An item of `GET /api/workflows`, whose answer is a `Page`. */
export interface WorkflowItem {
  readonly workflow: string
  /** How many running programs execute the workflow. Without any, its runs wait. */
  readonly programs: number
  readonly runs: RunCounts
  /** The number at which counting stops: a state with this count may have more runs. */
  readonly countLimit: number
}

/** How many runs are in each state. */
export interface RunCounts extends Readonly<Record<RunState, number>> {}

/** A run in a list, and an event of `GET /api/runs/watch`. */
export interface RunItem extends Pick<RunStatus, 'workflow' | 'id' | 'state' | 'startedAt' | 'changedAt'> {
  /** The error that has ended or stopped the run, or that of a step that is tried again. It needs `payloads=true`. */
  readonly error?: FailureRecord
}

/** The answer of `GET /api/runs`: the newest runs first. */
export interface RunsAnswer extends Warned {
  readonly items: readonly RunItem[]
  /** Gives the next runs if the next request has this value as its parameter `after`; absent at the end. */
  readonly next?: string
}

/** The answer of `GET /api/run?workflow=…&id=…`, which describes one run. */
export interface RunAnswer
  extends RunItem,
    Pick<RunStatus, 'version' | 'steps' | 'waitsFor' | 'labels' | 'unread' | 'parent' | 'traceId'> {
  /** The latest value of `run.progress`. It needs `payloads=true`. */
  readonly progress?: JsonValue
  /** The result of a completed run. It needs `payloads=true`. */
  readonly result?: JsonValue
}

/** The answer of `GET /api/run/history?workflow=…&id=…`. A page ends early when it has 4 MiB. */
export interface HistoryAnswer extends Page<RunEventItem> {
  /** Gives the next events if the next request has this value as its parameter `offset`; absent at the end. */
  readonly next?: number
}

export interface RunEventItem extends Omit<RunEvent, 'value' | 'error'> {
  /** The position of the event in the history, from 0. */
  readonly index: number
  /** The run that a `spawn` has started. */
  readonly child?: { readonly workflow: string; readonly id: string }
  /** Whether an `answer` is an error. */
  readonly isFailed?: boolean
  /** The input of the run, a result, or the value of a signal. It needs `payloads=true`. */
  readonly value?: JsonValue
  /** Stands instead of a `value` that is longer than `valueLimit`: the beginning of its JSON. */
  readonly valueStart?: string
  /** Comes with `valueStart`: the length of the whole JSON. Absent if JSON cannot hold the value. */
  readonly valueCharacters?: number
  /** The error of a failure. It needs `payloads=true`. */
  readonly error?: FailureRecord
}

/** The answer of `GET /api/run/calls`. */
export interface OpenCallsAnswer {
  readonly items: readonly OpenCallItem[]
  /** Set if no program has answered for a running run. */
  readonly isUnknown?: true
}

export interface OpenCallItem extends Required<Pick<RunEvent, 'kind' | 'name' | 'count'>> {
  /** Whether an attempt of the step executes. */
  readonly isExecuting: boolean
  /** When the wait ends at the latest, or when the next attempt begins. */
  readonly until?: number
}

/** The answer of `GET /api/run/value`. */
export interface LargeValueAnswer extends Pick<RunEventItem, 'value' | 'valueStart' | 'valueCharacters'> {}

/** An event of `GET /api/run/stream`. Its id is its `offset`. */
export interface RunStreamItem extends Omit<RunStreamEntry, 'value'> {
  /** The value that the step has written. */
  readonly value?: JsonValue
  /** Stands instead of a `value` that JSON cannot hold: the reason. */
  readonly unreadable?: string
}

export interface ChangedRunsAnswer extends Changed {
  /** With `background=true`: the task that does the rest. `GET /api/runs/tasks` shows its progress. */
  readonly task?: string
  /** After a deletion: how many of the selected runs are still there, because they had not ended. */
  readonly remaining?: number
  /** After a cancellation: how many of the selected runs are paused or stuck, and so do not end by themselves. */
  readonly halted?: number
}

export interface StartedAnswer {
  /** The id of the run. */
  readonly id: string
}
