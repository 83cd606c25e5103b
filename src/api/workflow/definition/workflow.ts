/** Declares workflows, and the access of their code to a run. */

import type { Duration } from '../../../base/duration.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import type { RateLimitOptions } from '../../data/rate-limit.ts'
import type { InputOf, OutputOf, StandardSchema } from '../../data/schema.ts'
import type { AfterRules, JsonFitting, ValuesOption } from '../../data/values.ts'
import type { QueueDefinition } from '../../message/queue.ts'
import type { RetryPolicy } from '../../message/retry.ts'
import type { Transaction } from '../../transaction/run.ts'
import type { RunRequest } from './request.ts'
import type { Stored } from './stored.ts'

/** The signals of a workflow by name: a schema for the value, or `true` for any value. */
export type SignalSchemas = Readonly<Record<string, StandardSchema | true>>

/** The types of the values that senders pass, by the names of the signals. */
export type SentSignals<Schemas> = {
  readonly [Name in keyof Schemas]: Schemas[Name] extends StandardSchema ? InputOf<Schemas[Name]> : unknown
}

/** The types of the values that a run gets, by the names of the signals. */
export type ReceivedSignals<Schemas> = {
  readonly [Name in keyof Schemas]: Schemas[Name] extends StandardSchema ? OutputOf<Schemas[Name]> : unknown
}

/** The signals of a workflow that declares none: any name, with any value. */
export type AnySignals = Readonly<Record<string, unknown>>

/** Texts by which lists find a run: at most 10, with names of up to 64 bytes and values of up to 256 bytes. */
export type RunLabels = Readonly<Record<string, string>>

/** A class of errors. */
export type ErrorClass = abstract new (...input: never[]) => Error

/** A limit that holds for all programs of a cluster together. */
export interface WorkflowLimit<Time = Duration> {
  /** How many may be under way at once, 1 to 10,000. */
  readonly concurrency?: number
  /** How many may begin in any period. With `burst`, they are also spread evenly over the period. */
  readonly rate?: RateLimitOptions<Time>
}

/** The limits for all runs of a workflow together, and for the runs with the same `key`. */
export interface WorkflowLimits<Time = Duration> extends WorkflowLimit<Time> {
  /** The limit for each key. It needs the option `key`. */
  readonly perKey?: WorkflowLimit<Time>
}

/** Options of a workflow. */
export interface WorkflowOptions<Input = never, Time = Duration> {
  /** Checks the result. A result that does not fit fails the run. The schema must not be asynchronous. */
  readonly result?: StandardSchema
  /**
   * The version of the code. Default 1. A run keeps the version with which it began in `run.version`, and programs with
   * a lower one do not execute it.
   */
  readonly version?: number
  /** The classes of the errors that steps throw, and that the code recognises with `instanceof`. */
  readonly errors?: readonly ErrorClass[]
  /** How long a run may take. Then it is undone, and fails with `TIMEOUT`. Default: no limit. */
  readonly timeout?: Time
  /** How long a finished run is kept. Its id stays taken for so long. Default 7 days. */
  readonly retention?: Time
  /** Limits the runs that have begun. A run keeps its place while it waits. Further runs are `'queued'`. */
  readonly runs?: WorkflowLimits<Time>
  /** Limits the attempts of steps that execute. A run that waits needs no place. */
  readonly steps?: WorkflowLimits<Time>
  /** Returns the key of a run for the limits in `perKey`, such as its customer. */
  readonly key?: (input: Input) => string
}

/** A workflow, which {@link defineWorkflow} makes. Share one definition among all modules that use it. */
export interface WorkflowDefinition<Input = unknown, Result = unknown, Signals = unknown> {
  /** Tells the definition of a workflow from that of a map, queue or topic. */
  readonly kind: 'workflow'
  /** The name of the workflow in the cluster. */
  readonly name: string
  /**
   * Each message of this queue starts a run, whose id is the message's key or else its id. Emit to it from a
   * handler or a transaction, or give it to `troupe.schedule`, whose runs are named after the schedule and the time.
   */
  readonly queue: QueueDefinition<unknown, Input>
  /** The function of the workflow. */
  readonly code: (run: never, input: never) => Promise<Result>
  /** The options of the workflow, with durations in milliseconds. */
  readonly options: WorkflowOptions<never, Millis> &
    ValuesOption<'json' | undefined> & { readonly input?: StandardSchema; readonly signals?: SignalSchemas }
  /** Carries the types of the signals. It has no value. */
  readonly signals?: Signals
}

/** The access of a step to its attempt. Its writes and messages, at most 1,000, commit with the step's result or not at all. */
export interface StepContext extends Transaction {
  /** A key for an effect outside Troupe, such as a payment. It is the same in all attempts of this step. */
  readonly idempotencyKey: string
  /** The number of the attempt, 1 for the first. An attempt whose program has ended is made again, and does not count. */
  readonly attempt: number
  /** Aborts when the attempt's `timeout` has passed, when the run is cancelled or has ended, and when it moves. */
  readonly signal: AbortSignal
  /** The latest checkpoint that `heartbeat` has stored for this step; undefined if there is none. */
  readonly checkpoint: unknown
  /**
   * Says that the attempt is alive, and starts its `heartbeatTimeout` again. A checkpoint of at most 16 KiB is stored
   * for the next attempt: within a second, and before a failure.
   */
  heartbeat(this: void, checkpoint?: unknown): void
  /** Appends a value of at most 64 KiB to the stream of the run. Readers get it at once, also if the step fails later. */
  write(this: void, value: unknown): void
  /**
   * Ends the step with this result in your own PostgreSQL transaction, so that your SQL happens exactly once. Call it in
   * `engine.within`, and roll back if it rejects. Resolves with `result`, which counts whatever the function returns.
   */
  commit<Result = void>(this: void, result?: Result): Promise<Result>
}

/** The access of an `undo` to its attempt. */
export interface UndoContext extends StepContext {
  /** Why the step is undone: the error that the code has thrown, or one with the code `CANCELLED` or `TIMEOUT`. */
  readonly cause: unknown
}

/** Options of a step. */
export interface StepOptions<Result = unknown> {
  /** How many attempts may fail before the step throws. Default 3. */
  readonly maxAttempts?: number
  /** The pause before the next attempt, or `'reject'` for none. Default: `exponentialDelay` from one second. */
  readonly retry?: RetryPolicy<Duration>
  /** How long an attempt may take. Then it has failed with `TIMEOUT`. Default: no limit. */
  readonly attemptTimeout?: Duration
  /** How long an attempt may go without a `heartbeat`. Then it has failed with `TIMEOUT`. Default: no limit. */
  readonly heartbeatTimeout?: Duration
  /**
   * Reverses the finished step if the run fails or is cancelled later. It gets the step's result. It is a durable step
   * too, with the same `retry` and `timeout`, and at least 3 attempts.
   */
  undo?(this: void, result: Stored<Result>, context: UndoContext): unknown
  /** Whether the step runs to its end although the run is cancelled. Use it in `catch` and `finally`. */
  readonly uncancellable?: boolean
}

/** Options of a child. */
export interface ChildRunOptions {
  /**
   * The id of the child. Default: one that begins with the id of its parent. If a run with this id and the same input
   * exists, the parent takes its result, and never cancels it.
   */
  readonly id?: string
  /** The priority of the child within its workflow's limits, as in a start. Default 0. */
  readonly priority?: number
  /** Changes the labels that the child inherits from its parent. An undefined value removes its label. */
  readonly labels?: Readonly<Record<string, string | undefined>>
}

/** The value of a signal, which can be left out if it may be undefined. */
export type SignalValue<Value> = undefined extends Value ? [value?: Value] : [value: Value]

/** The result of a child, and a handle on it. */
export interface ChildRun<Result = unknown, Signals = AnySignals> extends Promise<Result> {
  /** The id of the child. */
  readonly id: string
  /** Sends the child a signal, like {@link WorkflowRun.send}. */
  signal<Name extends keyof Signals & string>(
    this: void,
    name: Name,
    ...value: SignalValue<Signals[Name]>
  ): Promise<void>
  /** Cancels the child. Its result then rejects with `CANCELLED`, unless the child has ended before. */
  cancel(this: void): void
}

/** The result of a part of a run, and a handle on it. */
export interface RunScope<Result = unknown> extends Promise<Result> {
  /** Cancels the calls of the scope and undoes its steps, unless it has ended. Its result then rejects with `CANCELLED`. */
  cancel(this: void): void
}

/** The members of a race by their names: calls of `run`, or functions that get a `run` of their own. */
export type RaceMembers<Run> = Readonly<Record<string, PromiseLike<unknown> | ((run: Run) => unknown)>>

/** The name and the value of the member that has won a race. */
export type RaceWinner<Members> = {
  [Name in keyof Members]-?: {
    /** The name of the member. */
    readonly name: `${Exclude<Name, symbol>}`
    /** The result of the member. */
    readonly value: Awaited<Members[Name] extends (run: never) => infer Result ? Result : Members[Name]>
  }
}[keyof Members]

/** The input and the options of a child. An input that may be undefined can be left out. */
export type ChildArguments<Input> = undefined extends Input
  ? [input?: Input, options?: ChildRunOptions]
  : [input: Input, options?: ChildRunOptions]

/** Return this from a workflow to go on with a fresh history: see {@link WorkflowRun.continueAsNew}. */
export interface Continuation {
  /** Tells this object from a result. */
  readonly isContinuation: true
}

/**
 * The access of a workflow's code to its run. The code runs again from its start after a move, and then gets the stored
 * results. So it must await nothing but these calls, and do everything else in steps.
 *
 * `Signals` has the values of the signals by their names, and `Input` is the input of `continueAsNew`.
 */
export interface WorkflowRun<Signals = AnySignals, Input = unknown, Rules = undefined> {
  /** The name of the run's workflow. */
  readonly workflow: string
  /** The id of the run. */
  readonly id: string
  /** The `version` of the workflow with which this run began. Branch on it to change the steps for new runs only. */
  readonly version: number
  /**
   * Runs a function until an attempt succeeds, and stores the result. Resolves with a copy of the result, or rejects
   * with a copy of the last error. A step is found by its name and by how often the run has used that name.
   *
   * @param name 1 to 256 bytes
   */
  step<Result>(
    this: void,
    name: string,
    work: (context: StepContext) => Result | PromiseLike<Result>,
    options?: StepOptions<NoInfer<AfterRules<Result, Rules>>>,
  ): Promise<Stored<AfterRules<Result, Rules>>>
  /** Waits for this long, or until a `Date`. The wait survives restarts. */
  sleep(this: void, time: Duration | { getTime(): WallMillis }): Promise<void>
  /**
   * Resolves with the value of the next signal with this name, which may have come before the call. Rejects with
   * `TIMEOUT` if none comes within `timeout`, or resolves with `otherwise` if that is given. Of several waits, the
   * oldest gets the signal. One that has itself lost a race, and has no other listener, takes none.
   */
  signal<Name extends keyof Signals & string, const Otherwise = never>(
    this: void,
    name: Name,
    options?: { readonly timeout?: Duration; readonly otherwise?: Otherwise },
  ): Promise<Signals[Name] | NoInfer<Otherwise>>
  /**
   * Resolves with true once a condition holds, or with false after `timeout`. Troupe checks the condition after each
   * event of the run. It may only read variables of the code.
   */
  until(this: void, condition: () => boolean, options?: { readonly timeout?: Duration }): Promise<boolean>
  /**
   * Answers an update from now on. The handler is code of the run: it may change variables, and await calls of `run`.
   * Its result or error goes to the caller. `validate` refuses an update by throwing, before anything is stored. It
   * must not be asynchronous or change anything.
   */
  handle<Given, Answer>(
    this: void,
    update: RunRequest<'update', Given, Answer> & JsonFitting<Given | Answer, Rules>,
    handler: (input: Given) => NoInfer<Answer> | PromiseLike<NoInfer<Answer>>,
    options?: { readonly validate?: (input: Given) => void },
  ): void
  /** Answers a query from now on, also after the end of the run. The handler must not be asynchronous or change anything. */
  handle<Given, Answer>(
    this: void,
    query: RunRequest<'query', Given, Answer> & JsonFitting<Given | Answer, Rules>,
    handler: (input: Given) => NoInfer<Answer>,
  ): void
  /** How many handlers of updates have not ended. Their updates fail if the code returns before them. */
  unanswered(this: void): number
  /**
   * Runs a part of the code that can be cancelled by itself. The calls of the `run` that `part` gets belong to the
   * scope. With `uncancellable`, the part runs to its end although the run is cancelled or fails.
   */
  scope<Result>(
    this: void,
    part: (run: WorkflowRun<Signals, never, Rules>) => PromiseLike<Result>,
    options?: { readonly uncancellable?: boolean },
  ): RunScope<Result>
  /**
   * Settles as the first of its members does, with that member's name and value. A member is one call of `run`, or a
   * function that uses the `run` that it gets. The race cancels each losing function, step and child like a scope, puts
   * back the signals that a function has taken, and waits until they are undone. A losing wait can be used again.
   *
   * @example
   * const { name, value } = await run.race({ decided: run.signal('decided'), expired: run.sleep('3d') })
   */
  race<Members extends RaceMembers<WorkflowRun<Signals, never, Rules>>>(
    this: void,
    members: Members,
  ): Promise<RaceWinner<Members>>
  /**
   * Sends a signal to another run, exactly once. Resolves when that run has stored it, and rejects as `signal` of a
   * handle does.
   */
  send<Sent = AnySignals, Name extends keyof Sent & string = keyof Sent & string>(
    this: void,
    to: { readonly workflow: WorkflowDefinition<unknown, unknown, Sent> | string; readonly id: string },
    name: Name,
    ...value: SignalValue<Sent[Name]>
  ): Promise<void>
  /** Sets labels of the run, by which lists find it. An undefined value removes its label. */
  label(this: void, labels: Readonly<Record<string, string | undefined>>): void
  /** Runs another workflow, and settles as it does. The child is cancelled if this run ends before it. */
  child<Given, Result>(
    this: void,
    workflow: WorkflowDefinition<Given, Result>,
    ...rest: ChildArguments<NoInfer<Given>>
  ): Promise<Result>
  /** Like `child`, with a handle to signal or cancel the child. */
  spawn<Given, Result, Sent>(
    this: void,
    workflow: WorkflowDefinition<Given, Result, Sent>,
    ...rest: ChildArguments<NoInfer<Given>>
  ): ChildRun<Result, Sent>
  /** Starts another workflow, which goes on by itself. Resolves with its id. A refused start becomes a dead letter. */
  detach<Given>(
    this: void,
    workflow: WorkflowDefinition<Given>,
    ...rest: ChildArguments<NoInfer<Given>>
  ): Promise<string>
  /** Shows a value of at most 16 KiB in the status of the run. A step may call it too. */
  progress(this: void, value: unknown): void
  /** The time of the run's latest event, in milliseconds since 1970. Use it instead of `Date.now()`. */
  now(this: void): WallMillis
  /** A random number from 0 to below 1. Use it instead of `Math.random()`, outside steps. It is not fit for secrets. */
  random(this: void): number
  /** A random UUID. Use it instead of `crypto.randomUUID()`, outside steps. It is not fit for secrets. */
  uuid(this: void): string
  /** Whether it is time for `continueAsNew`: the history has 10,000 steps, sleeps, signals and children, or 8 MiB. */
  shouldContinueAsNew(this: void): boolean
  /**
   * Return the result of this call to begin the run again with a fresh history and the present version. It keeps its id
   * and its unread signals. Earlier steps are not undone any more. The schema gets `input`, as it gets that of a start.
   *
   * @example
   * if (round === 1000) return run.continueAsNew({ ...input, total })
   */
  continueAsNew(this: void, input: Input): Continuation
}
