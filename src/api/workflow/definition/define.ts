/** Checks the definition of a workflow. */

import { badArgument, checkFunction, checkInteger, defined, refuseUnknownOptions } from '../../../base/argument.ts'
import { checkedDurationOrInfinity, checkedWholeDuration, millisOf } from '../../../base/duration.ts'
import { isTroupeError } from '../../../base/error.ts'
import { TTL_LIMIT_MS } from '../../../base/limit.ts'
import type { Millis } from '../../../base/time.ts'
import type { Unchecked } from '../../../base/unchecked.ts'
import { checkName, checkSchema } from '../../data/name.ts'
import { checkedRule } from '../../data/rate-limit.ts'
import type { InputOf, OutputOf, StandardSchema } from '../../data/schema.ts'
import { type AfterRules, checkedValues, type JsonFitting, type ValuesOption } from '../../data/values.ts'
import { defineQueue, type QueueDefinition } from '../../message/queue.ts'
import { CONCURRENCY_LIMIT, checkLabel, WORKFLOW_NAME_LIMIT } from './limits.ts'
import type {
  AnySignals,
  Continuation,
  ReceivedSignals,
  SentSignals,
  SignalSchemas,
  WorkflowDefinition,
  WorkflowLimit,
  WorkflowLimits,
  WorkflowOptions,
  WorkflowRun,
} from './workflow.ts'

/** All options of a workflow. The compiler explains a wrong option by this type. */
export interface AnyWorkflowOptions<Input, Schema, Schemas, Rules> extends WorkflowOptions<Input>, ValuesOption<Rules> {
  /** Checks the input, and gives it its type. */
  readonly input?: Schema
  /** Names the signals with their schemas. Other signals are refused. */
  readonly signals?: Schemas
}

/**
 * Options that a call must have, which leaves `Mark` at `never`. So a call without options has one signature and a plain
 * error. No options fit, because they lack `error`. In `Parameters<typeof defineWorkflow>`, they are optional and fit.
 */
export type OptionsArgument<Options, Mark> = unknown extends Mark
  ? [options?: Options]
  : [options: Options & { readonly error: 'the type of an option must not depend on a condition' }]

const OPTIONS: ReadonlySet<string> = new Set([
  'input',
  'signals',
  'result',
  'values',
  'version',
  'errors',
  'timeout',
  'retention',
  'runs',
  'steps',
  'key',
])
const LIMIT_OPTIONS: ReadonlySet<string> = new Set(['concurrency', 'rate'])

/**
 * Defines a workflow: an async function whose progress survives crashes and deploys. This starts nothing.
 *
 * The option `input` is a schema for the input. The option `signals` names the signals with their schemas, and other
 * signals are then refused. Without schemas, annotate the parameters: `(run: WorkflowRun<{ paid: number }>, id: string)`.
 *
 * @param name 1 to 96 characters of `A–Z a–z 0–9 . _ : / -`; the same name is the same workflow in the whole cluster
 * @throws TroupeError `INVALID_ARGUMENT` for a malformed name or option
 * @example
 * const order = defineWorkflow('order', async (run, input: Order) => {
 *   const held = await run.step('reserve', () => stock.reserve(input), { undo: (held) => stock.release(held) })
 *   await run.signal('confirmed', { timeout: '1d' })
 *   return held.parcel
 * })
 */
export function defineWorkflow(
  this: never,
  name: string,
  code: (run: WorkflowRun, input: Unchecked) => Promise<unknown>,
  options: AnyWorkflowOptions<Unchecked, StandardSchema, SignalSchemas, 'json'>,
): WorkflowDefinition<Unchecked, Unchecked, Unchecked>
export function defineWorkflow<
  Schema extends StandardSchema,
  Result,
  const Schemas extends SignalSchemas,
  Rules extends 'json' | undefined = undefined,
>(
  name: string,
  code: (
    run: WorkflowRun<ReceivedSignals<Schemas>, InputOf<Schema>, NoInfer<Rules>>,
    input: OutputOf<Schema>,
  ) => Promise<Result>,
  options: WorkflowOptions<OutputOf<Schema>> & {
    readonly input: Schema
    readonly signals: Schemas
  } & ValuesOption<Rules>,
): WorkflowDefinition<InputOf<Schema>, AfterRules<Exclude<Result, Continuation>, NoInfer<Rules>>, SentSignals<Schemas>>
/** Defines a workflow with a schema for its input. */
export function defineWorkflow<
  Schema extends StandardSchema,
  Result,
  Signals = AnySignals,
  Rules extends 'json' | undefined = undefined,
>(
  name: string,
  code: (run: WorkflowRun<Signals, InputOf<Schema>, NoInfer<Rules>>, input: OutputOf<Schema>) => Promise<Result>,
  options: WorkflowOptions<OutputOf<Schema>> & { readonly input: Schema } & ValuesOption<Rules> &
    JsonFitting<Signals, Rules>,
): WorkflowDefinition<InputOf<Schema>, AfterRules<Exclude<Result, Continuation>, NoInfer<Rules>>, Signals>
/** Defines a workflow with schemas for its signals. */
export function defineWorkflow<
  const Schemas extends SignalSchemas,
  Result,
  Input = void,
  Rules extends 'json' | undefined = undefined,
>(
  name: string,
  code: (run: WorkflowRun<ReceivedSignals<Schemas>, NoInfer<Input>, NoInfer<Rules>>, input: Input) => Promise<Result>,
  options: WorkflowOptions<Input> & { readonly signals: Schemas } & ValuesOption<Rules> & JsonFitting<Input, Rules>,
): WorkflowDefinition<Input, AfterRules<Exclude<Result, Continuation>, NoInfer<Rules>>, SentSignals<Schemas>>
/** Defines a workflow whose types come from the parameters of its function. */
export function defineWorkflow<
  Input = void,
  Result = unknown,
  Signals = AnySignals,
  Rules extends 'json' | undefined = undefined,
>(
  name: string,
  code: (run: WorkflowRun<Signals, NoInfer<Input>, NoInfer<Rules>>, input: Input) => Promise<Result>,
  options?: WorkflowOptions<Input> & ValuesOption<Rules> & JsonFitting<{ input: Input; signals: Signals }, Rules>,
): WorkflowDefinition<Input, AfterRules<Exclude<Result, Continuation>, NoInfer<Rules>>, Signals>
// The first and the last signature serve only wrong calls: see decision 128.
export function defineWorkflow<
  Schema extends StandardSchema,
  const Schemas extends SignalSchemas,
  Input = Unchecked,
  Result = unknown,
  Signals = Unchecked,
  Rules extends 'json' | undefined = undefined,
  Mark = never,
>(
  name: string,
  code: (
    run: WorkflowRun<
      SignalSchemas extends Schemas ? Signals : ReceivedSignals<Schemas>,
      StandardSchema extends Schema ? NoInfer<Input> : InputOf<Schema>,
      NoInfer<Rules>
    >,
    input: StandardSchema extends Schema ? Input : OutputOf<Schema>,
  ) => Promise<Result>,
  ...options: OptionsArgument<
    AnyWorkflowOptions<StandardSchema extends Schema ? Input : OutputOf<Schema>, Schema, Schemas, Rules> &
      JsonFitting<{ input: Input; signals: Signals }, Rules>,
    Mark
  >
): WorkflowDefinition<Input, AfterRules<Exclude<Result, Continuation>, NoInfer<Rules>>, Signals>
export function defineWorkflow(
  name: string,
  code: WorkflowDefinition['code'],
  options: WorkflowOptions & Omit<WorkflowDefinition['options'], keyof WorkflowOptions> = {},
): WorkflowDefinition {
  checkWorkflowName(name)
  checkFunction('the code of a workflow', code)
  refuseUnknownOptions('defineWorkflow', options, OPTIONS)
  const { input, result, signals = {}, version = 1, errors = [], key } = options
  checkSchema(`the input of workflow '${name}'`, input)
  checkSchema(`the result of workflow '${name}'`, result)
  checkSignals(signals)
  checkInteger('version', version, 1, 2 ** 32 - 1)
  if (!Array.isArray(errors) || errors.some((each) => typeof each !== 'function'))
    throw badArgument('errors', 'an array of classes', errors)
  if (key !== undefined) checkFunction('key', key)
  return {
    kind: 'workflow',
    name,
    queue: { ...startsOf(name), ...checkedValues(options) },
    code,
    options: { ...options, ...checkedTimes(options) } as WorkflowDefinition['options'],
  }
}

/** Checks the options that have durations, and returns them in milliseconds. */
function checkedTimes({ timeout, retention, runs, steps, key }: WorkflowOptions): WorkflowOptions<never, Millis> {
  return {
    ...(timeout !== undefined && { timeout: checkedDurationOrInfinity('timeout', timeout, 1) }),
    ...(retention !== undefined && { retention: checkedWholeDuration('retention', retention, 1, TTL_LIMIT_MS) }),
    ...(runs !== undefined && { runs: checkedLimits('runs', runs, key !== undefined) }),
    ...(steps !== undefined && { steps: checkedLimits('steps', steps, key !== undefined) }),
  }
}

export function checkWorkflowName(name: string): void {
  checkName('the name of a workflow', name)
  if (name.length > WORKFLOW_NAME_LIMIT)
    throw badArgument('the name of a workflow', `at most ${WORKFLOW_NAME_LIMIT} characters`, name)
}

/** A start that is refused becomes a dead letter. Any other failure passes. */
export function startsOf(name: string): QueueDefinition<unknown> {
  return defineQueue(`troupe/workflow/start/${name}`, {
    order: 'none',
    maxAttempts: Number.POSITIVE_INFINITY,
    retry: (error) => (isRefusal(error) ? 'reject' : 1000),
  })
}

/** Whether a command has failed because of its own content, so that a repeat would fail too. */
export function isRefusal(error: unknown): boolean {
  return isTroupeError(error, 'CONFLICT', 'NOT_FOUND', 'VALIDATION', 'INVALID_ARGUMENT', 'TOO_LARGE', 'UNSERIALIZABLE')
}

function checkSignals(signals: SignalSchemas): void {
  if (Object.prototype.toString.call(signals) !== '[object Object]')
    throw badArgument('signals', 'a plain object with a schema or `true` for each name', signals)
  for (const [name, schema] of Object.entries(signals)) {
    checkLabel('the name of a signal', name)
    if (schema !== true) checkSchema(`signal '${name}'`, schema ?? {})
  }
}

function checkedLimits(option: string, limits: WorkflowLimits, hasKey: boolean): WorkflowLimits<Millis> {
  refuseUnknownOptions(option, limits, new Set([...LIMIT_OPTIONS, 'perKey']))
  const overall = checkedLimit(option, limits)
  const { perKey } = limits
  if (perKey === undefined) return overall
  if (!hasKey) throw badArgument('key', `a function, because \`${option}\` has \`perKey\``, undefined)
  refuseUnknownOptions(`${option}.perKey`, perKey, LIMIT_OPTIONS)
  return { ...overall, perKey: checkedLimit(`${option}.perKey`, perKey) }
}

function checkedLimit(option: string, { concurrency, rate }: WorkflowLimit): WorkflowLimit<Millis> {
  if (concurrency !== undefined) checkInteger(`${option}.concurrency`, concurrency, 1, CONCURRENCY_LIMIT)
  if (rate !== undefined) checkedRule(`${option}.rate`, rate)
  return defined({
    concurrency,
    rate: rate && { limit: rate.limit, per: millisOf(rate.per), ...defined({ burst: rate.burst }) },
  })
}
