/** The object `run` of a workflow's code: checks the arguments of its calls, and passes them on. */

import {
  badArgument,
  checkDuration,
  checkDurationOrInfinity,
  checkFlag,
  checkFunction,
  checkIntegerOrInfinity,
  checkTime,
  invalidArgument,
  LONGEST_MS,
  refuseUnknownOptions,
  unknownName,
} from '../../../base/argument.ts'
import { SeededRandom } from '../../../base/random.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import { checkDefinition } from '../../data/name.ts'
import { exponentialDelay } from '../../message/retry.ts'
import { checkLabel, checkRunId, RUN_PROGRESS_LIMIT_BYTES } from '../definition/limits.ts'
import type {
  ChildRunOptions,
  Continuation,
  StepOptions,
  WorkflowDefinition,
  WorkflowRun,
} from '../definition/workflow.ts'
import type { Head } from '../history/head.ts'
import type { CallKind } from '../history/record.ts'
import type { RunValues } from '../history/values.ts'
import type { Call, Work } from './call.ts'

export const DEFAULT_ATTEMPTS = 3
const DEFAULT_RETRY = exponentialDelay({ jitter: 0.2 })
const STEP_OPTIONS: ReadonlySet<string> = new Set(['maxAttempts', 'retry', 'timeout', 'undo', 'uncancellable'])
const SIGNAL_OPTIONS: ReadonlySet<string> = new Set(['timeout'])
const CHILD_OPTIONS: ReadonlySet<string> = new Set(['id'])

/** The replay, as the code reaches it. */
export interface Calls {
  readonly definition: WorkflowDefinition
  readonly values: RunValues
  readonly now: WallMillis
  /** Whether the code has called `continueAsNew`. */
  isContinued: boolean
  show(progress: Uint8Array): void
  /** Returns whether the code may use its run now. Code that uses it at a wrong time is paused. */
  isInTurn(method: string): boolean
  call(kind: CallKind, name: string, details: Partial<Pick<Call, 'work' | 'child' | 'until'>>): Promise<unknown>
}

export class NextInput implements Continuation {
  readonly isContinuation = true
  readonly input: Uint8Array

  constructor(input: Uint8Array) {
    this.input = input
  }
}

/** The methods are bound, because code destructures its argument. */
export class RunAccess implements WorkflowRun {
  readonly id: string
  readonly version: number
  readonly #calls: Calls
  readonly #seed: number
  #random: SeededRandom | undefined

  constructor(calls: Calls, id: string, { version, seed }: Pick<Head, 'version' | 'seed'>) {
    this.#calls = calls
    this.id = id
    this.version = version
    this.#seed = seed
  }

  get step(): WorkflowRun['step'] {
    return (name, run, options = NO_OPTIONS) => {
      checkLabel('the name of a step', name)
      return this.#calls.call('step', name, { work: workOf(run, options as StepOptions<never>) }) as Promise<never>
    }
  }

  get sleep(): WorkflowRun['sleep'] {
    return (time) => this.#calls.call('sleep', '', { until: this.#endOf(time) }) as Promise<void>
  }

  get signal(): WorkflowRun['signal'] {
    return (name, options = NO_OPTIONS) => {
      checkSignalName(this.#calls.definition, name)
      refuseUnknownOptions('run.signal', options, SIGNAL_OPTIONS)
      const { timeout = Number.POSITIVE_INFINITY } = options
      checkDurationOrInfinity('timeout', timeout)
      return this.#calls.call('signal', name, { until: this.#calls.now + timeout })
    }
  }

  get child(): WorkflowRun['child'] {
    return (workflow, ...[input, options = NO_OPTIONS]) => this.#start(workflow, input, options, false)
  }

  get detach(): WorkflowRun['detach'] {
    return (workflow, ...[input, options = NO_OPTIONS]) => this.#start(workflow, input, options, true)
  }

  get progress(): WorkflowRun['progress'] {
    return (value) => this.#calls.show(this.#calls.values.encode(value, 'the progress', RUN_PROGRESS_LIMIT_BYTES))
  }

  get now(): WorkflowRun['now'] {
    return () => this.#calls.now
  }

  get random(): WorkflowRun['random'] {
    return () => this.#draw('random')
  }

  get uuid(): WorkflowRun['uuid'] {
    const digit = (place: string): string => {
      const bits = Math.floor(this.#draw('uuid') * 16)
      return (place === 'x' ? bits : 8 + (bits % 4)).toString(16)
    }
    return () => 'xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx'.replace(/[xy]/g, digit)
  }

  get continueAsNew(): WorkflowRun['continueAsNew'] {
    return (input) => {
      const next = new NextInput(this.#calls.values.encode(input, 'the next input'))
      this.#calls.isContinued = true
      return next
    }
  }

  /** A replay skips the steps, so a number that a step draws would be drawn twice. */
  #draw(method: string): number {
    this.#calls.isInTurn(method)
    this.#random ??= new SeededRandom(this.#seed)
    return this.#random.next()
  }

  #endOf(time: Parameters<WorkflowRun['sleep']>[0]): WallMillis {
    if (typeof time === 'object' && typeof time?.getTime === 'function') {
      checkTime('the end of a sleep', time.getTime())
      return time.getTime()
    }
    checkDuration('the length of a sleep', time as Millis, -LONGEST_MS)
    return this.#calls.now + (time as Millis)
  }

  #start(workflow: WorkflowDefinition, input: unknown, options: ChildRunOptions, isDetached: boolean): Promise<never> {
    checkDefinition('workflow', workflow, 'workflow')
    refuseUnknownOptions(isDetached ? 'run.detach' : 'run.child', options, CHILD_OPTIONS)
    const { id } = options
    if (id !== undefined) checkRunId(id)
    const encoded = this.#calls.values.encode(input, `the input of child '${workflow.name}'`)
    const child = { id, isDetached, input: encoded, errors: workflow.options.errors ?? [] }
    return this.#calls.call('child', workflow.name, { child }) as Promise<never>
  }
}

/** Refuses a signal that the workflow does not declare, if it declares any. */
export function checkSignalName({ name: workflow, options }: WorkflowDefinition, name: string): void {
  checkLabel('the name of a signal', name)
  const { signals } = options
  if (signals === undefined || Object.hasOwn(signals, name)) return
  throw invalidArgument(unknownName(`workflow '${workflow}' has no signal`, name, Object.keys(signals)))
}

function workOf(run: Work['run'], options: StepOptions<never>): Work {
  checkFunction('the function of a step', run)
  refuseUnknownOptions('run.step', options, STEP_OPTIONS)
  const { maxAttempts = DEFAULT_ATTEMPTS, retry = DEFAULT_RETRY, undo, uncancellable = false } = options
  const { timeout = Number.POSITIVE_INFINITY } = options
  checkIntegerOrInfinity('maxAttempts', maxAttempts, 1)
  if (typeof retry !== 'function') throw badArgument('retry', 'a function, such as fixedDelay(1_000)', retry)
  checkDurationOrInfinity('timeout', timeout, 1)
  if (undo !== undefined) checkFunction('undo', undo)
  checkFlag('uncancellable', uncancellable)
  return { run, maxAttempts, retry, timeout, undo, isUncancellable: uncancellable, effect: '' }
}
