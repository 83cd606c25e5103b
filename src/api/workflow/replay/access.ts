/** The object `run` of a workflow's code: checks the arguments of its calls, and passes them on. */

import {
  badArgument,
  checkFlag,
  checkFunction,
  checkIntegerOrInfinity,
  checkTime,
  invalidArgument,
  LONGEST_MS,
  refuseUnknownOptions,
  unknownName,
} from '../../../base/argument.ts'
import { checkedDuration, checkedDurationOrInfinity, type Duration } from '../../../base/duration.ts'
import { PAYLOAD_LIMIT_BYTES } from '../../../base/limit.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import { checkDefinition } from '../../data/name.ts'
import { exponentialDelay } from '../../message/retry.ts'
import { checkWorkflowName } from '../definition/define.ts'
import { checkLabel, checkPriority, checkRunId, RUN_PROGRESS_LIMIT_BYTES } from '../definition/limits.ts'
import type { RunRequest } from '../definition/request.ts'
import type {
  ChildRun,
  ChildRunOptions,
  Continuation,
  RunScope,
  StepOptions,
  WorkflowDefinition,
  WorkflowRun,
} from '../definition/workflow.ts'
import { checkedLabels } from '../history/labels.ts'
import type { CallKind } from '../history/record.ts'
import type { RunValues } from '../history/values.ts'
import { type CallDetails, DEFAULT_ATTEMPTS, type Work } from './call.ts'
import { type RacePorts, race } from './race.ts'
import type { Handler, RequestKind, Requests } from './requests.ts'
import type { Rules } from './rules.ts'
import { Scope } from './scope.ts'

const DEFAULT_RETRY = exponentialDelay({ jitter: 0.2 })
const STEP_OPTIONS: ReadonlySet<string> = new Set([
  'maxAttempts',
  'retry',
  'attemptTimeout',
  'heartbeatTimeout',
  'undo',
  'uncancellable',
])
const SIGNAL_OPTIONS: ReadonlySet<string> = new Set(['timeout', 'otherwise'])
const UNTIL_OPTIONS: ReadonlySet<string> = new Set(['timeout'])
const CHILD_OPTIONS: ReadonlySet<string> = new Set(['id', 'labels', 'priority'])
const SCOPE_OPTIONS: ReadonlySet<string> = new Set(['uncancellable'])
const HANDLE_OPTIONS: ReadonlySet<string> = new Set(['validate'])

/** The replay, as the code reaches it. */
export interface Calls extends RacePorts {
  readonly definition: WorkflowDefinition
  readonly values: RunValues
  readonly id: string
  readonly version: number
  readonly now: WallMillis
  readonly requests: Requests
  /** Whether the history is so long that the code should continue as new. */
  readonly isLong: boolean
  /** The labels that the code has set or removed. */
  readonly labels: Map<string, string | undefined>
  /** Whether the code has called `continueAsNew`. */
  isContinued: boolean
  show(progress: Uint8Array): void
  /** Returns the run's next random number. */
  draw(): number
  /** Returns whether the code may use its run now. Code that uses it at a wrong time is paused. */
  isInActivation(method: string, scope: Scope): boolean
  call(kind: CallKind, name: string, scope: Scope, details: CallDetails): Promise<unknown>
  /** Returns the default id of the next child of this workflow. A fork has the children of its origin. */
  nextChild(workflow: string): { readonly id: string; readonly isAdopted: boolean }
  /** Notes that an uncancellable scope begins or ends. */
  protect(scope: Scope, isUnderWay: boolean): void
  /** Tells the calls of a scope to stop. Returns the encoded error. */
  mark(scope: Scope, what: string): Uint8Array
  /** Like `mark`, but also rejects the calls. Rejects when the steps of the scope are undone. */
  cancel(scope: Scope): Promise<never>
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
  readonly workflow: string
  readonly id: string
  readonly version: number
  readonly #calls: Calls
  readonly #scope: Scope

  constructor(calls: Calls, scope: Scope) {
    this.#calls = calls
    this.#scope = scope
    this.workflow = calls.definition.name
    this.id = calls.id
    this.version = calls.version
  }

  get step(): WorkflowRun['step'] {
    return (name, run, options = NO_OPTIONS) => {
      checkLabel('the name of a step', name)
      const work = workOf(run, options, this.#calls.rules)
      const scope = work.isUncancellable ? new Scope(this.#scope, true) : this.#scope
      return this.#calls.call('step', name, scope, { work }) as Promise<never>
    }
  }

  get sleep(): WorkflowRun['sleep'] {
    return (time) =>
      this.#call('sleep', '', {
        until: this.#endOf(time),
        isDated: typeof time === 'object',
        otherwise: { value: undefined },
      })
  }

  get signal(): WorkflowRun['signal'] {
    return (name, options = NO_OPTIONS) => {
      checkSignalName(this.#calls.definition, name)
      refuseUnknownOptions('run.signal', options, SIGNAL_OPTIONS)
      const otherwise = 'otherwise' in options ? { value: options.otherwise } : undefined
      return this.#call('signal', name, { until: this.#after(options.timeout), otherwise })
    }
  }

  get until(): WorkflowRun['until'] {
    return (condition, options = NO_OPTIONS) => {
      checkFunction('the condition', condition)
      refuseUnknownOptions('run.until', options, UNTIL_OPTIONS)
      return this.#call('until', '', { condition, until: this.#after(options.timeout), otherwise: { value: false } })
    }
  }

  get handle(): WorkflowRun['handle'] {
    type Options = Partial<Pick<Handler, 'validate'>>
    return (request: RunRequest<RequestKind, never, unknown>, answer: Handler['answer'], options: Options = {}) => {
      if (request?.kind !== 'update' && request?.kind !== 'query')
        throw badArgument('the request', 'the result of defineUpdate() or defineQuery()', request)
      const { kind, name, input } = request
      checkFunction(`the handler of ${kind} '${name}'`, answer)
      refuseUnknownOptions('run.handle', options, kind === 'update' ? HANDLE_OPTIONS : new Set())
      const { validate } = options
      if (validate !== undefined) checkFunction('validate', validate)
      if (this.#isInActivation('handle')) this.#calls.requests.set(kind, name, { input, answer, validate })
    }
  }

  get unanswered(): WorkflowRun['unanswered'] {
    return () => this.#calls.requests.unanswered
  }

  get scope(): WorkflowRun['scope'] {
    return (part, options = NO_OPTIONS) => {
      checkFunction('the function of a scope', part)
      refuseUnknownOptions('run.scope', options, SCOPE_OPTIONS)
      const { uncancellable = false } = options
      checkFlag('uncancellable', uncancellable)
      return this.#enter(part, uncancellable)
    }
  }

  get race(): WorkflowRun['race'] {
    return (given) => {
      const calls = this.#calls
      const result =
        calls.refusal('race', this.#scope) ?? race(given, this.#scope, calls, (own) => new RunAccess(calls, own))
      // The code may await the race later, or never.
      result.catch(() => {})
      return result as Promise<never>
    }
  }

  get shouldContinueAsNew(): WorkflowRun['shouldContinueAsNew'] {
    return () => this.#calls.isLong
  }

  get child(): WorkflowRun['child'] {
    return this.spawn
  }

  get spawn(): WorkflowRun['spawn'] {
    return (workflow, ...[input, options = NO_OPTIONS]) => this.#start(workflow, input, options, false) as never
  }

  get detach(): WorkflowRun['detach'] {
    return (workflow, ...[input, options = NO_OPTIONS]) => this.#start(workflow, input, options, true)
  }

  get send(): WorkflowRun['send'] {
    return (to, name, ...[value]) => {
      if (typeof to !== 'object' || to === null) throw badArgument('the receiver', 'an object { workflow, id }', to)
      return this.#send(to.workflow, to.id, name, value)
    }
  }

  get label(): WorkflowRun['label'] {
    return (labels) => {
      const changes = checkedLabels(labels)
      if (this.#isInActivation('label')) for (const [name, value] of changes) this.#calls.labels.set(name, value)
    }
  }

  get progress(): WorkflowRun['progress'] {
    return (value) =>
      this.#calls.show(this.#calls.values.lenient.encode(value, 'the progress', RUN_PROGRESS_LIMIT_BYTES))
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
      const next = new NextInput(this.#calls.values.encodeInCode(input, 'the next input', PAYLOAD_LIMIT_BYTES))
      this.#calls.isContinued = true
      return next
    }
  }

  /** A replay skips the steps, so a number that a step draws would be drawn twice. */
  #draw(method: string): number {
    this.#isInActivation(method)
    return this.#calls.draw()
  }

  #isInActivation(method: string): boolean {
    return this.#calls.isInActivation(method, this.#scope)
  }

  #call(kind: CallKind, name: string, details: CallDetails): Promise<never> {
    return this.#calls.call(kind, name, this.#scope, details) as Promise<never>
  }

  #after(timeout: Duration = Number.POSITIVE_INFINITY): WallMillis {
    return this.#calls.now + timeLeft('timeout', timeout, 0, this.#calls.rules)
  }

  #endOf(time: Parameters<WorkflowRun['sleep']>[0]): WallMillis {
    if (typeof time === 'object' && typeof time?.getTime === 'function') {
      checkTime('the end of a sleep', time.getTime())
      return time.getTime()
    }
    return this.#calls.now + checkedDuration('the length of a sleep', time, -LONGEST_MS)
  }

  #enter<Result>(part: (run: WorkflowRun) => PromiseLike<Result>, isUncancellable: boolean): RunScope<Result> {
    const calls = this.#calls
    const scope = new Scope(this.#scope, isUncancellable)
    let settle: ((outcome: Promise<Result>) => void) | undefined
    const result = new Promise<Result>((resolve) => (settle = resolve))
    const end = (outcome: () => Promise<Result>): void => {
      calls.protect(scope, false)
      settle?.(outcome())
      settle = undefined
    }
    if (this.#isInActivation('scope')) {
      calls.protect(scope, isUncancellable)
      const working = (async () => part(new RunAccess(calls, scope)))()
      const ended = (): void => end(() => working)
      working.then(ended, ended)
    }
    // The code may await the scope later, or never.
    result.catch(() => {})
    return Object.assign(result, {
      cancel: () => {
        if (this.#isInActivation('scope')) end(() => calls.cancel(scope))
      },
    })
  }

  #start(
    definition: WorkflowDefinition,
    given: unknown,
    options: ChildRunOptions,
    isDetached: boolean,
  ): ChildRun<never> {
    checkDefinition('workflow', definition, 'workflow')
    refuseUnknownOptions(isDetached ? 'run.detach' : 'run.child', options, CHILD_OPTIONS)
    const calls = this.#calls
    const next = calls.nextChild(definition.name)
    if (options.id !== undefined) checkRunId(options.id)
    checkPriority(options.priority)
    const id = next.isAdopted ? next.id : (options.id ?? next.id)
    const labels = options.labels === undefined ? undefined : checkedLabels(options.labels)
    const input = calls.values.for(definition).encodeInCode(given, `the input of child '${definition.name}'`)
    const child = {
      definition,
      id,
      input,
      labels,
      priority: options.priority,
      isDetached,
      isAdopted: next.isAdopted,
      isNamed: next.isAdopted || options.id !== undefined,
    }
    const scope = new Scope(this.#scope)
    return Object.assign(calls.call('child', definition.name, scope, { child }) as Promise<never>, {
      id,
      signal: (name: string, value?: unknown) => this.#send(definition, id, name, value),
      cancel: () => {
        if (this.#isInActivation('child')) calls.mark(scope, 'a child')
      },
    })
  }

  #send(to: WorkflowDefinition | string, id: string, name: string, given: unknown): Promise<void> {
    if (typeof to === 'string') checkWorkflowName(to)
    else checkDefinition('workflow', to, 'workflow')
    checkRunId(id)
    checkLabel('the name of a signal', name)
    const value = this.#calls.values
      .for(typeof to === 'string' ? undefined : to)
      .encodeInCode(given, `signal '${name}'`)
    return this.#call('send', name, { message: { workflow: typeof to === 'string' ? to : to.name, id, value } })
  }
}

/** Refuses a signal that the workflow does not declare, if it declares any. */
export function checkSignalName({ name: workflow, options }: WorkflowDefinition, name: string): void {
  checkLabel('the name of a signal', name)
  const { signals } = options
  if (signals === undefined || Object.hasOwn(signals, name)) return
  throw invalidArgument(unknownName(`workflow '${workflow}' has no signal`, name, Object.keys(signals)))
}

function workOf<Result>(run: Work['run'], options: StepOptions<Result>, rules: Rules): Work {
  checkFunction('the function of a step', run)
  refuseUnknownOptions('run.step', options, STEP_OPTIONS)
  const { maxAttempts = DEFAULT_ATTEMPTS, retry = DEFAULT_RETRY, undo, uncancellable = false } = options
  const { attemptTimeout = Number.POSITIVE_INFINITY, heartbeatTimeout = Number.POSITIVE_INFINITY } = options
  checkIntegerOrInfinity('maxAttempts', maxAttempts, 1)
  if (typeof retry !== 'function') throw badArgument('retry', "a function, such as fixedDelay('1s')", retry)
  const timeout = timeLeft('attemptTimeout', attemptTimeout, 1, rules)
  const heartbeatTimeoutMs = checkedDurationOrInfinity('heartbeatTimeout', heartbeatTimeout, 1)
  if (undo !== undefined) checkFunction('undo', undo)
  checkFlag('uncancellable', uncancellable)
  return {
    run,
    maxAttempts,
    retry,
    timeout,
    heartbeatTimeout: heartbeatTimeoutMs,
    undo,
    isUncancellable: uncancellable,
  }
}

/** Reads the time until a deadline. One that has passed means now, but a run of an earlier version may have caught its refusal. */
function timeLeft(name: string, given: Duration, least: Millis, { frozen }: Rules): Millis {
  return Math.max(least, checkedDurationOrInfinity(name, given, frozen ? least : -LONGEST_MS))
}
