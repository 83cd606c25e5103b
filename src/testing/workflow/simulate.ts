/** Runs a workflow once for each point at which its program can die, and compares each round with one without a kill. */

import { checkDefinition } from '../../api/data/name.ts'
import type { RunState } from '../../api/workflow/definition/handle.ts'
import type { WorkflowDefinition } from '../../api/workflow/definition/workflow.ts'
import { badArgument, checkFunction, refuseUnknownOptions } from '../../base/argument.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import { checkWorkflows } from './definitions.ts'
import type { TestPorts } from './ports.ts'
import type { Facts } from './recorder.ts'
import { type Plan, Round, RUN_ID, type WorkflowSimulationOptions } from './round.ts'

/** The result of `simulateWorkflow`. `state`, `result` and `error` are those of the round without a kill. */
export interface WorkflowSimulationResult<Result = unknown> {
  /** Whether the run has ended, and no kill has made a difference. A run that fails alike in all rounds is ok. */
  readonly ok: boolean
  /** The first difference, with the point of the kill and a remedy; undefined if `ok` is true. */
  readonly failure: string | undefined
  /** The last state of the run. */
  readonly state: RunState
  /** The result of a completed run. */
  readonly result: Result | undefined
  /** The error of a run that has failed, or was cancelled or killed. */
  readonly error: unknown
  /** How many rounds had a kill. */
  readonly kills: number
}

export interface Start {
  readonly workflow: WorkflowDefinition
  readonly input: unknown
  readonly startAt: WallMillis
}

const OPTIONS: ReadonlySet<string> = new Set(['workflows', 'prepare', 'interact', 'observe'])
/** A recovery takes less virtual time than this. */
const TOLERANCE_MS: Millis = 10_000
const SHOWN_CHARACTERS = 200

export async function simulateKills(
  ports: TestPorts,
  start: Start,
  options: WorkflowSimulationOptions,
): Promise<WorkflowSimulationResult> {
  const plan = planOf(start, options)
  const calm = await new Round(plan, ports, -1).play()
  let failure = calm.failure
  if (failure === undefined) {
    const difference = differenceOf(calm, await new Round(plan, ports, -1).play(), UNREPEATABLE)
    failure = difference && `in a second round without a kill, ${difference}`
  }
  let kills = 0
  for (; failure === undefined && kills < calm.points.length; kills++) {
    const round = await new Round(plan, ports, kills).play()
    const difference = differenceOf(calm, round, UNSAFE)
    failure = difference && `after a kill ${round.points[kills] ?? calm.points[kills]}, ${difference}`
  }
  return { ok: failure === undefined, failure, ...outcomeOf(calm, start.workflow), kills }
}

function planOf(start: Start, options: WorkflowSimulationOptions): Plan {
  checkDefinition('workflow', start.workflow, 'workflow')
  refuseUnknownOptions('simulateWorkflow', options, OPTIONS)
  for (const name of ['prepare', 'interact', 'observe'] as const)
    if (options[name] !== undefined) checkFunction(name, options[name])
  const { workflows: others = [] } = options
  if (!Array.isArray(others as unknown)) throw badArgument('workflows', 'an array of workflows', others)
  const workflows = [...new Set([start.workflow, ...others])]
  checkWorkflows(workflows)
  return { ...options, ...start, workflows, hanging: new Set() }
}

function outcomeOf(
  { recorder }: Round,
  { name, options }: WorkflowDefinition,
): Pick<WorkflowSimulationResult, 'state' | 'result' | 'error'> {
  const run = recorder.runOf(name, RUN_ID)
  const none = { state: run?.head.state ?? 'queued', result: undefined, error: undefined }
  if (run?.end === undefined) return none
  const { values } = run.store
  const [{ state }, value] = [run.head, run.end]
  if (state === 'completed') return { ...none, result: values.decode(value) }
  return { ...none, error: values.decodeError(value, options.errors) }
}

/** The remedies for a difference that begins in the code, in a step, or outside Troupe. */
type Remedies = Readonly<Record<'code' | 'step' | 'outside', string>>

const CODE =
  'A replay runs the code again, but not its finished steps: let the code use only its input, the results of steps, and calls of `run`, and no variable of a module or one that a step sets.'
const UNREPEATABLE: Remedies = {
  code: CODE,
  step: 'The simulation needs steps that do the same in each round: reset your mocks in `prepare`, and take ids from `run.uuid()` or `idempotencyKey`.',
  outside: 'Reset your mocks in `prepare`.',
}
const REPEATED =
  'A step runs again if its program dies before the commit: pass its `idempotencyKey` to the service that it calls'
const UNSAFE: Remedies = {
  code: CODE,
  step: `${REPEATED}, and give it no value that a replay of the code changes.`,
  outside: `${REPEATED}, and cause no effect outside a step.`,
}
const REPLACEMENTS: Readonly<Record<string, string>> = {
  'Math.random()': '`run.random()`',
  'crypto.randomUUID()': '`run.uuid()`',
}

/** Describes the first difference, and says what to do about it. */
function differenceOf(calm: Round, round: Round, remedies: Remedies): string | undefined {
  const [one, other] = [calm.recorder, round.recorder]
  const inTroupe =
    round.failure ??
    firstOf(one.calls, other.calls) ??
    firstOf(one.ends, other.ends) ??
    firstOf(one.effects, other.effects) ??
    delayOf(one.durations, other.durations)
  const difference = inTroupe ?? firstOf(observedBy(calm), observedBy(round))
  if (difference === undefined) return undefined
  const common = [...one.results].filter(([name]) => other.results.has(name))
  const step = firstOf(new Map(common), new Map(common.map(([name]) => [name, other.results.get(name) ?? ''])))
  const suspects = [...round.suspects].map(
    (called) => `The code calls \`${called}\` outside a step: use ${REPLACEMENTS[called] ?? '`run.now()`'}.`,
  )
  const remedy = inTroupe === undefined ? remedies.outside : step === undefined ? remedies.code : remedies.step
  return [`${difference}.`, step === undefined ? [] : `The result of ${step}.`, suspects, remedy].flat().join(' ')
}

function observedBy({ observed }: Round): Facts {
  return new Map([['the result of `observe`', observed]])
}

function firstOf(calm: Facts, round: Facts): string | undefined {
  const [added] = [...round.keys()].filter((name) => !calm.has(name))
  for (const [name, text] of calm) {
    const other = round.get(name)
    if (other === undefined) return added === undefined ? `${name} is missing` : `${added} has replaced ${name}`
    if (other !== text) return `${name} is ${excerpt(other, text)} instead of ${excerpt(text, other)}`
  }
  return added && `${added} is new`
}

function delayOf(calm: ReadonlyMap<string, Millis>, round: ReadonlyMap<string, Millis>): string | undefined {
  for (const [name, duration] of calm) {
    const other = round.get(name) ?? duration
    if (Math.abs(other - duration) > TOLERANCE_MS)
      return `${name} ends after ${Math.round(other)} ms instead of ${Math.round(duration)} ms`
  }
  return undefined
}

/** Cuts a long text down to the place at which it begins to differ from another. */
function excerpt(text: string, other: string): string {
  if (text.length <= SHOWN_CHARACTERS) return text
  let same = 0
  while (same < text.length && text[same] === other[same]) same++
  const from = Math.max(0, same - SHOWN_CHARACTERS / 2)
  const until = from + SHOWN_CHARACTERS
  return `${from > 0 ? '…' : ''}${text.slice(from, until)}${until < text.length ? '…' : ''}`
}
