/** Declares the calls with which programs start, follow and operate runs. */

import type { Duration } from '../../../base/duration.ts'
import type { WallMillis } from '../../../base/time.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import type { FailureRecord } from '../../message/failure-record.ts'
import type { QueueRate } from '../../message/queue.ts'
import type { RunRequest } from './request.ts'
import type { AnySignals, RunLabels } from './workflow.ts'

/**
 * The state of a run.
 * - `'queued'`: it has not begun, because it waits for a program or for a place within its limit.
 * - `'running'`: it executes steps. `'waiting'`: it waits for a time, a signal, a child or a place for a step.
 * - `'paused'`: the code has a bug, or does not fit its history. It goes on when mended code takes it over.
 * - `'stuck'`: it needs a person, for example because an `undo` has failed for good.
 * - `'completed'`, `'failed'`, `'cancelled'`, `'killed'`: it has ended.
 */
export type RunState =
  'queued' | 'running' | 'waiting' | 'paused' | 'stuck' | 'completed' | 'failed' | 'cancelled' | 'killed'

/** A run, as lists and watches show it. */
export interface RunSummary {
  /** The name of the run's workflow. */
  readonly workflow: string
  /** The id of the run. */
  readonly id: string
  /** The state of the run. */
  readonly state: RunState
  /** When the run was started. */
  readonly startedAt: WallMillis
  /** When the state or the error of the run last changed. */
  readonly changedAt: WallMillis
  /** The error that has ended or stopped the run, or that of a step that is tried again. */
  readonly error: FailureRecord | undefined
}

/** The present state of a run. */
export interface RunStatus extends RunSummary {
  /** The version of the workflow with which the run began; undefined before that. */
  readonly version: number | undefined
  /** How many steps, sleeps, signals and children the history has. */
  readonly steps: number
  /** Up to ten things that a waiting run waits for, such as `signal 'confirmed'`. */
  readonly waitsFor: readonly string[]
  /** The latest value of `run.progress`. */
  readonly progress: unknown
  /** The labels of the run. */
  readonly labels: RunLabels
  /** How many signals of each name the code has not read. The history has their values. */
  readonly unread: Readonly<Record<string, number>>
  /** The run whose child this one is. */
  readonly parent: { readonly workflow: string; readonly id: string } | undefined
  /** The id of the run's trace, if it is traced. */
  readonly traceId: string | undefined
}

/** An event in the history of a run. */
export interface RunEvent {
  /**
   * The kind of the event. `'done'`, `'retry'` and `'failed'` end an attempt or a wait: `'retry'` is a failure that
   * another attempt follows. `'spawn'` starts a child. `'recovered'`: another program has taken the run over.
   * `'answer'` ends an `'update'`. `'fork'` follows the events that a fork has copied. `'cancelled'` ends a step or a
   * child that was stopped, such as the loser of a race. `'race'` is the decision of a `run.race`. `'retried'` has
   * the error with which the run had failed.
   */
  readonly type:
    | 'start'
    | 'done'
    | 'retry'
    | 'failed'
    | 'cancelled'
    | 'race'
    | 'spawn'
    | 'signal'
    | 'cancel'
    | 'resume'
    | 'recovered'
    | 'end'
    | 'update'
    | 'answer'
    | 'fork'
    | 'retried'
  /** When the event happened. */
  readonly at: WallMillis
  /** The call of the code to which the event belongs. */
  readonly kind?: 'step' | 'undo' | 'sleep' | 'signal' | 'child' | 'until' | 'send'
  /** The name of the step, the signal, the update, the child's workflow, or the winner of a race. */
  readonly name?: string
  /** The other members of a race. */
  readonly losers?: readonly string[]
  /** Which use of this name it is, 1 for the first. For a `'signal'`, this names the wait that has taken it. */
  readonly count?: number
  /** The number of the attempt of a step or an `undo`. A cancelled step that never began has none. */
  readonly attempt?: number
  /** When the attempt or the wait began. */
  readonly began?: WallMillis
  /** The input of the run, a result, the value of a signal, or the workflow and id of a child. */
  readonly value?: unknown
  /** Stands instead of `value` for a large result, which is stored outside the history: its encoded size. */
  readonly valueBytes?: number
  /** The error of a failure. */
  readonly error?: FailureRecord
}

/** Options of a start. */
export interface StartOptions extends CallOptions<Duration> {
  /** The id of the run, 1 to 1,024 bytes. A second start with the same id and input starts nothing. Default: a random id. */
  readonly id?: string
  /** 0 (the default) to 9. Within the workflow's limits, a higher priority gets places first. A fork keeps its origin's. */
  readonly priority?: number
  /** The labels of the run. A run that exists keeps its own, and a fork also has those of its origin. */
  readonly labels?: RunLabels
}

/** An entry of the stream of a run. */
export interface RunStreamEntry<Value = unknown> {
  /** The position in the stream, from 0. */
  readonly offset: number
  /** `'repeat'` says that the step begins again, or with `error` that it has failed: discard its earlier values. */
  readonly type: 'value' | 'repeat'
  /** The name of the step that has written the entry. */
  readonly step: string
  /** Tells this call of the step from all others, also from those with the same name. All its attempts share it. */
  readonly call: string
  /** The value that the step has written; undefined for `'repeat'`. */
  readonly value: Value | undefined
  /** In a `'repeat'`: the error with which the step has failed for good. It writes nothing more. */
  readonly error?: FailureRecord
}

/** Options of `run.stream`. */
export interface RunStreamOptions {
  /** The offset of the first entry. Default 0. */
  readonly from?: number
  /** Makes the loop throw the signal's reason when it aborts. */
  readonly signal?: AbortSignal
}

/** The input and the options of a query. A query whose input may be undefined needs neither. */
export type QueryArguments<Input> = undefined extends Input
  ? [input?: Input, options?: CallOptions<Duration>]
  : [input: Input, options?: CallOptions<Duration>]

/** Options of a signal or an update. */
export interface RunSignalOptions extends CallOptions<Duration> {
  /**
   * The run takes only one of the signals that have this name and this deduplication id. A fresh history knows the ids
   * of the latest 1,000 signals of the minute before it. The same holds for updates, whose repeats get the first answer.
   */
  readonly deduplicate?: string
}

/** Options of a fork. */
export interface ForkOptions extends StartOptions {
  /** The name of the first step that the new run executes again. */
  readonly from: string
  /** Which use of this name it is. Default 1. */
  readonly count?: number
}

/** The value and the options of a signal. A signal that may be undefined needs neither. */
export type SignalArguments<Value> = undefined extends Value
  ? [value?: Value, options?: RunSignalOptions]
  : [value: Value, options?: RunSignalOptions]

/** A handle on one run. It keeps no state. Its calls reject with `NOT_FOUND` if the run does not exist, or has expired. */
export interface RunHandle<Result = unknown, Signals = AnySignals> {
  /** The id of the run. */
  readonly id: string
  /**
   * Waits for the end of the run, by default without a `timeout`. Resolves with its result, or rejects with its error.
   * A run that was cancelled or killed rejects with `CANCELLED`.
   */
  result(options?: CallOptions<Duration>): Promise<Result>
  /** Stores a signal, which the run keeps until it asks for it. Rejects with `CONFLICT` if the run has ended. */
  signal<Name extends keyof Signals & string>(name: Name, ...rest: SignalArguments<Signals[Name]>): Promise<void>
  /**
   * Sends an update, and resolves with its answer. Waits for a run that is queued. Rejects with the error of its
   * validator or handler, and with `CONFLICT` if the run does not take the update. After `OUTCOME_UNKNOWN`, repeat it with the same `deduplicate`.
   */
  update<Input = unknown, Answer = unknown>(
    update: RunRequest<'update', Input, Answer> | string,
    ...rest: SignalArguments<NoInfer<Input>>
  ): Promise<Answer>
  /** Asks the code of the run for its present state. It sees all signals and updates that were confirmed before. */
  query<Input = unknown, Answer = unknown>(
    query: RunRequest<'query', Input, Answer> | string,
    ...rest: QueryArguments<NoInfer<Input>>
  ): Promise<Answer>
  /** Yields the values that steps have written, and waits for further ones until the run has ended. */
  stream<Value = unknown>(options?: RunStreamOptions): AsyncIterable<RunStreamEntry<Value>>
  /** Reads the state of the run. Resolves with undefined if the run does not exist. */
  status(options?: CallOptions<Duration>): Promise<RunStatus | undefined>
  /** Reads the events of the run, the oldest first. */
  history(options?: CallOptions<Duration>): Promise<readonly RunEvent[]>
  /** Tells the run to stop and to undo its steps, and does not wait for that. Resolves with false if that comes too late. */
  cancel(options?: CallOptions<Duration>): Promise<boolean>
  /** Ends the run and its children at once, and undoes nothing. Resolves with false if it has ended otherwise. */
  kill(options?: CallOptions<Duration>): Promise<boolean>
  /** Lets a paused or stuck run try again. Resolves with false if it is in another state. */
  resume(options?: CallOptions<Duration>): Promise<boolean>
  /** Deletes a finished run with its history, and frees its id. Resolves with false if the run has not ended. */
  delete(options?: CallOptions<Duration>): Promise<boolean>
  /**
   * Starts a new run with the history of this one up to a step. The fork never undoes the copied steps. Rejects with
   * `INVALID_ARGUMENT` if this run has undone an earlier step, which the fork would count as done.
   */
  fork(options: ForkOptions): Promise<RunHandle<Result, Signals>>
}

/** A handle on a workflow. It keeps no state. */
export interface TroupeWorkflow<Input = unknown, Result = unknown, Signals = AnySignals> {
  /**
   * Starts a run, and resolves when it is stored. A program that lists the workflow in the option `workflows` of `open`
   * executes it, now or later. Rejects with `CONFLICT` if a run with this id has another input.
   */
  start(input: Input, options?: StartOptions): Promise<RunHandle<Result, Signals>>
  /**
   * Sends a signal to a run, and starts the run with `input` first if it does not exist. Both happen in one commit.
   *
   * @example
   * await troupe.workflow(order).startAndSignal('order-7', input, 'confirmed')
   */
  startAndSignal<Name extends keyof Signals & string>(
    id: string,
    input: Input,
    name: Name,
    ...rest: SignalArguments<Signals[Name]>
  ): Promise<RunHandle<Result, Signals>>
  /**
   * Sends an update to a run, and starts the run with `input` in the same commit if it does not exist. Resolves with the
   * answer. The run stays if it refuses the update.
   *
   * @example
   * const total = await troupe.workflow(basket).startAndUpdate('ann', undefined, add, 'tea')
   */
  startAndUpdate<Given = unknown, Answer = unknown>(
    id: string,
    input: Input,
    update: RunRequest<'update', Given, Answer> | string,
    ...rest: SignalArguments<NoInfer<Given>>
  ): Promise<Answer>
  /** Returns a handle on the run with this id. */
  run(id: string): RunHandle<Result, Signals>
}

/** Selects runs. */
export interface RunFilter {
  /** Only the runs of the workflow with this name. */
  readonly workflow?: string
  /** Only the runs in this state, or in one of these. */
  readonly state?: RunState | readonly RunState[]
}

/** Options of `workflows.list`. */
export interface RunListOptions extends RunFilter, CallOptions<Duration> {
  /** Only the runs that have all these labels. The list reads the runs with the first one, so put the rarest first. */
  readonly labels?: RunLabels
  /** Only the runs that were started at this time or later. */
  readonly from?: WallMillis
  /** Only the runs that were started before this time. */
  readonly until?: WallMillis
  /** Only the runs that follow this one, which is the last of an earlier list. */
  readonly after?: Pick<RunSummary, 'workflow' | 'id' | 'startedAt'>
  /** The most runs. Default: no limit. */
  readonly limit?: number
}

/** Selects the runs to cancel, kill, resume or delete. A `timeout` applies to each run. */
export interface RunSelection extends Omit<RunListOptions, 'labels' | 'after' | 'limit'> {
  /** The runs must have all these labels: at least one. Put the rarest first. */
  readonly labels: RunLabels
}

/** Options of `workflows.retry`. Give at least one of `workflow`, `labels`, `from`, `until` and `code`. */
export interface RunRetryOptions extends Partial<RunSelection> {
  /** Only the runs whose error has this `code` or `status`, such as `'ECONNRESET'` or `'503'`. */
  readonly code?: string
  /** Retries at most `limit` runs in each period, evenly spread. Default: no limit. */
  readonly rate?: QueueRate
  /** Called after each run, with the numbers of the retried runs and of the selected ones. */
  readonly onProgress?: (progress: { readonly changed: number; readonly total: number }) => unknown
}

/** The result of `workflows.delete`. */
export interface DeletedRuns {
  /** How many runs the call has deleted. */
  readonly deleted: number
  /** How many of the selected runs are still there, because they had not ended. */
  readonly remaining: number
}

/** Options of `workflows.watch`. */
export interface RunWatchOptions extends RunFilter {
  /** Ends the watch when it aborts. */
  readonly signal?: AbortSignal
  /** Called when the watch has started: every later change will be delivered. */
  readonly onStanding?: () => unknown
}

/** Options of `workflows.summary`. */
export interface WorkflowSummaryOptions extends Pick<RunFilter, 'workflow'>, CallOptions<Duration> {
  /** The number at which the count of a state stops. Counting reads each run. Default 10,000. */
  readonly limit?: number
}

/** The runs of one workflow. */
export interface WorkflowSummary {
  /** The name of the workflow. */
  readonly workflow: string
  /** How many running programs execute the workflow, as far as this one knows. */
  readonly programs: number
  /**
   * How many runs are in each state. Counting stops at `limit`. Without a program, `queued` also counts the children and
   * messages that wait to become runs.
   */
  readonly runs: Readonly<Record<RunState, number>>
}

/**
 * The runs of all workflows. A call that changes runs by their labels resolves only when it has reached them all.
 * Otherwise its error has the number of changed runs in `details.changed`, and you can repeat the call.
 */
export interface TroupeWorkflows {
  /** Yields runs, the newest first. The list is no snapshot: it may lack or repeat a run whose state changes meanwhile. */
  list(options?: RunListOptions): AsyncIterable<RunSummary>
  /** Yields a run whenever its state or its error changes. The changes of one run come in order. */
  watch(options?: RunWatchOptions): AsyncIterable<RunSummary>
  /** Counts the runs of each workflow that has any, or those of one `workflow`. */
  summary(options?: WorkflowSummaryOptions): Promise<readonly WorkflowSummary[]>
  /** Cancels the unfinished runs with these labels, and resolves with their number. It does not wait for their ends. */
  cancel(options: RunSelection): Promise<number>
  /** Kills the unfinished runs with these labels, and resolves with their number. */
  kill(options: RunSelection): Promise<number>
  /** Resumes the paused and stuck runs with these labels, and resolves with their number. */
  resume(options: RunSelection): Promise<number>
  /**
   * Lets failed runs go on from their failed step, or from their earliest undone one, and lets steps that wait for their
   * next attempt try now. Resolves with the number of these runs, and does not wait for their ends.
   */
  retry(options: RunRetryOptions): Promise<number>
  /** Deletes the finished runs with these labels. */
  delete(options: RunSelection): Promise<DeletedRuns>
}
