/** Checks the runs of workflows against the journals that their steps have written. */

import type { RunEvent, RunState, RunSummary } from '../../../src/api/workflow/definition/handle.ts'
import type { Millis } from '../../../src/base/time.ts'

/** The limits of the workflow `parcel`: its runs, its runs with one key, and its steps. */
export const PARCEL_LIMITS = { runs: 4, perKey: 2, steps: 3 } as const

/** The errors that the steps and the code of the workload throw begin with this text. */
export const PLANNED = 'planned:'

/** The effect of a step or an `undo`, which the journal of its run gets in the same commit. */
export interface Booking {
  readonly step: string
  readonly isUndo: boolean
  /** The change of the balance of `account`. */
  readonly sum: number
  readonly account: string
  /** When the attempt that has committed began and ended, in exact time. */
  readonly from: Millis
  readonly until: Millis
  /** The earliest time for the attempt, if it follows a sleep. */
  readonly notBefore: Millis
}

/** A run after the faults. */
export interface FoundRun extends Pick<RunSummary, 'workflow' | 'id' | 'state' | 'error'> {
  readonly events: readonly RunEvent[]
  readonly journal: readonly Booking[]
}

/** A call for a run. */
export interface RunCall {
  readonly id: string
  readonly type: 'start' | 'confirmed' | 'hurry' | 'cancel' | 'kill' | 'add' | 'result'
  /** The value of `add`. */
  readonly value?: string
  readonly from: Millis
  until: Millis
  /** `'failed'` if the call certainly had no effect. */
  outcome: 'ok' | 'failed' | 'unknown'
  /** The state in which `result` has found the run. */
  state?: RunState
}

export interface WorkflowFacts {
  readonly calls: RunCall[]
  readonly runs: FoundRun[]
  /** The runs as `workflows.list` shows them at the end. */
  readonly listed: RunSummary[]
  readonly balances: Map<string, number>
  /** The ids of the messages that each booking has emitted. */
  readonly receipts: Map<string, Set<string>>
  /** The idempotency keys that the attempts of each booking have got. */
  readonly keys: Map<string, Set<string>>
}

export function nameOf(id: string, { step, isUndo }: Pick<Booking, 'step' | 'isUndo'>): string {
  return `${isUndo ? 'the undo of ' : ''}step '${step}' of ${id}`
}

/** Returns a sentence for each broken promise. */
export function checkWorkflows(facts: WorkflowFacts): readonly string[] {
  const ofRuns = facts.runs.flatMap((run) => {
    const calls = facts.calls.filter(({ id }) => id === run.id)
    const broken = [
      ...checkEnd(run, calls, facts.listed),
      ...(run.workflow === 'tally' ? checkTally(run, calls) : [...checkJournal(run), ...checkSignals(run, calls)]),
      ...checkChildren(run, facts.runs),
    ]
    return broken.map((sentence) => `${run.id} (${run.state}) ${sentence}`)
  })
  return [...ofRuns, ...checkEffects(facts), ...checkBooks(facts), ...checkLimits(facts.runs)]
}

function* checkEnd(run: FoundRun, calls: readonly RunCall[], listed: readonly RunSummary[]): Generator<string> {
  const { id, state, error, events } = run
  const has = (type: RunCall['type'], ...outcomes: RunCall['outcome'][]): boolean =>
    calls.some((call) => call.type === type && outcomes.includes(call.outcome))
  if (events.findIndex(({ type }) => type === 'end') !== events.length - 1) yield 'has not ended exactly once'
  const shown = listed.filter((each) => each.id === id).map((each) => each.state)
  if (shown.join() !== state) yield `is listed as [${shown.join(', ')}]`
  for (const call of calls) if ((call.state ?? state) !== state) yield `was ${call.state} for a caller of \`result\``
  if (has('cancel', 'ok') && state === 'completed') yield 'has completed after its cancellation'
  if (has('kill', 'ok') && state !== 'killed') yield 'has survived its kill'
  const order = state === 'cancelled' ? 'cancel' : state === 'killed' ? 'kill' : undefined
  if (order !== undefined && run.workflow !== 'parcel' && !has(order, 'ok', 'unknown')) yield `got no ${order}`
  const isPlanned = error?.message.startsWith(PLANNED) === true || error?.message.startsWith("signal 'confirmed'")
  if (state === 'failed' && isPlanned !== true) yield `has failed with an error of the runtime: ${error?.message}`
}

/** The journal has the steps of the history. A run that has failed or was cancelled has undone all, the latest first. */
function* checkJournal({ state, events, journal }: FoundRun): Generator<string> {
  const titleOf = (step: string | undefined, isUndo: boolean): string => (isUndo ? `undo ${step}` : `${step}`)
  const booked = journal.map(({ step, isUndo }) => titleOf(step, isUndo)).join(', ')
  const recorded = events
    .filter(({ type, kind }) => type === 'done' && (kind === 'step' || kind === 'undo'))
    .map(({ name, kind }) => titleOf(name, kind === 'undo'))
    .join(', ')
  if (booked !== recorded) yield `has booked [${booked}], but recorded [${recorded}]`
  const steps = [...new Set(journal.filter(({ isUndo }) => !isUndo).map(({ step }) => step))]
  const undone = state === 'completed' ? [] : steps.toReversed().map((step) => titleOf(step, true))
  const due = [...steps, ...undone].join(', ')
  if (state === 'killed' ? !due.startsWith(booked) : due !== booked) yield `has booked [${booked}] instead of [${due}]`
  for (const { step, from, notBefore } of journal)
    if (from < notBefore) yield `began step '${step}' ${Math.ceil(notBefore - from)} ms before the end of its sleep`
}

function* checkSignals({ error, events }: FoundRun, calls: readonly RunCall[]): Generator<string> {
  for (const signal of ['confirmed', 'hurry']) {
    const sent = calls.filter(({ type, outcome }) => type === signal && outcome !== 'failed')
    const stored = events.filter(({ type, name }) => type === 'signal' && name === signal).length
    if (stored > sent.length || stored < sent.filter(({ outcome }) => outcome === 'ok').length)
      yield `has signal '${signal}' ${stored} times after the calls [${sent.map(({ outcome }) => outcome).join(', ')}]`
  }
  const [first, ...later] = events.filter(({ name }) => name === 'confirmed')
  if (error?.code !== 'TIMEOUT' || first?.type !== 'signal') return
  // A run without an owner can store a late signal before it notices the end of its wait.
  const { began = Infinity } = later.find(({ type }) => type === 'failed') ?? {}
  const { timeoutMs = Infinity } = (events[0]?.value ?? {}) as { readonly timeoutMs?: Millis }
  if (first.at < began + timeoutMs) yield 'has timed out although its signal had come'
}

/** A tally books each signal once and in order, through all its histories. */
function* checkTally({ journal }: FoundRun, calls: readonly RunCall[]): Generator<string> {
  const booked = journal.map(({ step }) => step)
  const adds = calls.filter(({ type }) => type === 'add')
  for (const { value = '', outcome, from } of adds) {
    const count = booked.filter((step) => step === value).length
    if (count > (outcome === 'failed' ? 0 : 1) || (outcome === 'ok' && count === 0))
      yield `has booked signal ${value} ${count} times, whose outcome was '${outcome}'`
    const isOvertaken = (earlier: RunCall): boolean =>
      earlier.outcome === 'ok' && earlier.until < from && booked.indexOf(earlier.value ?? '') > booked.indexOf(value)
    if (count > 0 && adds.some(isOvertaken)) yield `has booked signal ${value} before an earlier one`
  }
}

function* checkChildren({ state, events }: FoundRun, runs: readonly FoundRun[]): Generator<string> {
  for (const { value, count } of events.filter(({ type }) => type === 'spawn')) {
    const { id } = value as { readonly id: string }
    const child = runs.find((run) => run.id === id)
    const ends = events.filter((each) => each.kind === 'child' && each.count === count && each.type !== 'spawn')
    const heard = ends.map(({ type }) => (type === 'cancelled' ? 'failed' : type)).join()
    const isHeard = child !== undefined && heard === (child.state === 'completed' ? 'done' : 'failed')
    // A killed run hears nothing more, and its child may never begin.
    const isRight = isHeard || (heard === '' && state === 'killed')
    if (!isRight) yield `has heard [${heard}] of its child ${id}, which is ${child?.state}`
    if (state === 'completed' && child?.state !== state) yield `has completed without its child ${id}`
  }
}

/** Each booking has emitted one message, and all its attempts had one idempotency key, which no other booking had. */
function* checkEffects({ runs, receipts, keys }: WorkflowFacts): Generator<string> {
  const booked = new Set(runs.flatMap(({ id, journal }) => journal.map((booking) => nameOf(id, booking))))
  for (const name of new Set([...booked, ...receipts.keys()])) {
    const [count, due] = [receipts.get(name)?.size ?? 0, booked.has(name) ? 1 : 0]
    if (count !== due) yield `${name} has emitted ${count} messages instead of ${due}`
  }
  const seen = new Set<string>()
  for (const [name, own] of keys) {
    const [key = ''] = own
    if (own.size > 1) yield `${name} had ${own.size} idempotency keys`
    if (seen.has(key)) yield `${name} had the idempotency key of another step`
    seen.add(key)
  }
}

function* checkBooks({ runs, balances }: WorkflowFacts): Generator<string> {
  const kept = runs.filter(({ state }) => state === 'completed' || state === 'killed').flatMap(({ journal }) => journal)
  for (const [account, balance] of balances) {
    const due = kept.reduce((total, booking) => total + (booking.account === account ? booking.sum : 0), 0)
    if (balance !== due) yield `account ${account} has ${balance} instead of ${due}`
  }
}

/** A run has its place from its first booking to its last, and a step has its place during the attempt that commits. */
function* checkLimits(runs: readonly FoundRun[]): Generator<string> {
  const parcels = runs.filter(({ workflow }) => workflow === 'parcel')
  const spans = parcels.flatMap(({ journal: [first, ...rest] }) =>
    first === undefined ? [] : [{ ...first, until: (rest.at(-1) ?? first).until }],
  )
  yield* checkOverlap('parcels', spans, PARCEL_LIMITS.runs)
  for (const key of new Set(spans.map(({ account }) => account))) {
    const ofKey = spans.filter(({ account }) => account === key)
    yield* checkOverlap(`parcels with the key ${key}`, ofKey, PARCEL_LIMITS.perKey)
  }
  const steps = parcels.flatMap(({ journal }) => journal)
  yield* checkOverlap('steps of parcels', steps, PARCEL_LIMITS.steps)
}

function* checkOverlap(what: string, spans: readonly Booking[], limit: number): Generator<string> {
  const most = Math.max(
    ...spans.map((one) => spans.filter((two) => two.from <= one.from && one.from < two.until).length),
  )
  if (most > limit) yield `${most} ${what} were under way at once, and their limit is ${limit}`
}
