/** Checks the five rules of runs. It compares the ledger with the answers of the public API. */

import type { RunEvent, RunStatus, RunStreamEntry } from '../../../src/api/workflow/definition/handle.ts'
import type { Millis, WallMillis } from '../../../src/base/time.ts'
import { SUSPECT_LOSSES } from '../../../src/contract/convention/message.ts'
import type { Input } from './interpreter.ts'
import type { Attempt, Ledger, RunNotes, Wait } from './ledger.ts'
import { STEP_ENDS, TIMEOUT_MS } from './plan.ts'

/** How late a run may act while some program takes work. It is less than the time of a slow step. */
const LATE_MS: Millis = 6000
/** How long a cancellation waits for a step that hangs. */
const GRACE_MS: Millis = 20_000
const MOST_RETRIES = 11
const PROGRESS: readonly RunEvent['type'][] = ['done', 'retry', 'failed', 'cancelled', 'cancel', 'resume']
const AWAITED: Readonly<Record<string, readonly string[]>> = { signal: ['a'], race: ['a', 'b'], pair: ['x', 'y'] }

export interface StoredRun {
  readonly status: RunStatus
  readonly events: readonly RunEvent[]
  readonly stream: readonly RunStreamEntry[]
}

/** The state that the API shows at the end. */
export interface Audit {
  readonly runs: ReadonlyMap<string, StoredRun>
  readonly effects: ReadonlyMap<string, number>
  /** The ids of the starts that are dead letters. */
  readonly dead: ReadonlySet<string>
  /** The ids of the starts that wait in a queue, because no program executes their workflow. */
  readonly untaken: ReadonlySet<string>
}

type Case = StoredRun & Audit & { readonly notes: RunNotes; readonly ledger: Ledger }

export function* checkRules(ledger: Ledger, audit: Audit): Iterable<string> {
  for (const [id, notes] of ledger.runs) {
    const stored = audit.runs.get(id)
    if (stored === undefined && notes.exists) yield `${id} exists, but is not listed`
    if (stored === undefined) continue
    for (const rule of [messages, starts, deadlines, identity, effects, limits, grace, moves])
      for (const broken of rule({ ...stored, ...audit, notes, ledger })) yield `${id}: ${broken}`
  }
}

/** Rule 1: nothing that was confirmed is dropped in silence. */
function* messages({ notes, status, events, ledger }: Case): Iterable<string> {
  // A `Promise.all` that is interrupted has rightly taken one of its signals.
  const isHolding = [...notes.waits.values()].some(({ part, end }) => part.kind === 'pair' && end === undefined)
  for (const [value, { name, sentAt, confirmedAt, isRefused }] of notes.messages) {
    const stored = events.filter((event) => ['signal', 'update'].includes(event.type) && event.name === name)
    const age = stored.toReversed().findIndex((event) => event.value === value)
    const shown = (status.unread[name] ?? 0) + (isHolding && AWAITED.pair?.includes(name) ? 1 : 0)
    if (isRefused && (age >= 0 || notes.read.has(value))) yield `${value} was refused, and has arrived`
    if (stored.filter((event) => event.value === value).length > 1) yield `${value} is stored twice`
    if (confirmedAt === undefined || notes.read.has(value)) continue
    if (age < 0 || age >= shown) yield `${value} was confirmed, and is neither read nor shown as unread`
    // Without an owner, a caller stores its signal itself, and cannot know that the code has ended.
    const change = ledger.changes.findLast(({ at }) => at <= confirmedAt)
    const hasOwner = change !== undefined && change.programs > 0 && change.at < sentAt - LATE_MS
    if (hasOwner && sentAt >= (notes.codeEndedAt ?? Number.POSITIVE_INFINITY))
      yield `${value} was confirmed after the end of the code`
  }
  if (notes.orders.has('cancel') && status.state === 'completed') yield 'has completed after a confirmed cancellation'
  if (notes.orders.has('kill') && status.state !== 'killed') yield `is ${status.state} after a confirmed kill`
}

/** Rule 1, for detached starts. */
function* starts({ notes, runs, dead, untaken }: Case): Iterable<string> {
  for (const [part, id] of notes.outcomes)
    if (
      part.kind === 'detach' &&
      id !== 'CANCELLED' &&
      id !== 'TIMEOUT' &&
      !(part.sort === 'valid' ? runs.has(id) || untaken.has(id) : dead.has(id))
    )
      yield `the ${part.sort} start of ${part.name} has vanished`
}

/** Rule 2: every wait has a stored deadline. */
function* deadlines(run: Case): Iterable<string> {
  const { notes } = run
  for (const [name, wait] of notes.waits) {
    const { began, end } = wait
    if (end === undefined || began <= (notes.fork?.at ?? 0)) continue
    const [first, last] = [Math.min(...wait.deadlines), Math.max(...wait.deadlines)]
    for (const value of end.signals)
      if ((notes.messages.get(value)?.sentAt ?? 0) > last) yield `${value} has won ${name} after its deadline`
    if (end.signals.length > 0) continue
    if (end.at < first) yield `${name} has ended ${first - end.at} ms early`
    if (isLate(run, last, end.at)) yield `${name} has ended ${end.at - last} ms late`
    if (hadSignals(notes, wait, end.at)) yield `${name} has missed signals that came in time`
  }
}

function hadSignals(notes: RunNotes, wait: Wait, endedAt: WallMillis): boolean {
  const deadline = Math.min(...wait.deadlines)
  const isThere = (awaited: string): boolean =>
    [...notes.messages].some(
      ([value, { name, confirmedAt = deadline }]) =>
        name === awaited && confirmedAt < deadline && (notes.read.get(value) ?? Number.POSITIVE_INFINITY) > endedAt,
    )
  const names = AWAITED[wait.part.kind] ?? []
  return wait.part.kind === 'pair' ? names.every(isThere) : names.some(isThere)
}

/** Rule 3: identity follows from the call. The ledger has compared the replays and the idempotency keys. */
function* identity({ notes, runs, ledger }: Case): Iterable<string> {
  for (const [part, outcome] of notes.outcomes) {
    if (part.kind !== 'child' || outcome === 'CANCELLED' || outcome === 'TIMEOUT') continue
    const id = notes.facts.get(`id of ${part.name}`) ?? ''
    const end = runs.get(id)?.events.findLast(({ type }) => type === 'end')
    const actual = end?.error?.message ?? end?.value
    if (outcome !== actual) yield `${part.name} has given ${outcome}, but its run has ended with ${String(actual)}`
    const former = notes.fork?.children.find((each) =>
      ledger.of(String(each)).facts.has(`begin of ${part.plan.number}`),
    )
    if ((former ?? id) !== id) yield `has started ${part.name} of its origin again`
  }
}

/** Rules 3 and 4: each step commits once, and a run that is stopped undoes exactly its own steps. */
function* effects({ notes, status, events, stream, effects: counts }: Case): Iterable<string> {
  const { id, state } = status
  const { plan } = (events[0]?.value ?? {}) as Partial<Input>
  for (const part of new Set([...notes.outcomes.keys(), ...notes.attempts.map((attempt) => attempt.part)])) {
    if (part.kind !== 'step') continue
    const { name, owner, scopes, sort } = part
    const [done = 0, undone = 0] = [counts.get(`${id} ${name}`), counts.get(`${id} undo ${name}`)]
    const isStopped =
      (owner === plan && state !== 'completed') || scopes.some((scope) => notes.facts.get(scope) === 'CANCELLED')
    const isMissing = done === 0 && notes.outcomes.get(part) === 'done' && notes.fork === undefined
    if (done > 1 || isMissing || undone > done || (state !== 'killed' && undone !== (isStopped ? done : 0)))
      yield `is ${state}, and has done ${name} ${done} times and undone it ${undone} times`
    const entries = stream.filter(({ step }) => step === name)
    const values = entries.slice(entries.findLastIndex(({ type }) => type === 'repeat') + 1).map(({ value }) => value)
    if (sort === 'streams' && done > 0 && values.join() !== 'first,last') yield `${name} has streamed ${values.join()}`
  }
}

/** Rule 4: every limit ends what it limits. The simulation has waited for the end of each run. */
function* limits(run: Case): Iterable<string> {
  const { notes, status, events, runs } = run
  const cancel = events.find(({ type }) => type === 'cancel')
  for (const [part, outcome] of notes.outcomes) {
    const isStopped =
      outcome === 'CANCELLED' ? cancel !== undefined || part.scopes.length > 0 : outcome === cancel?.error?.code
    if (part.kind === 'step' && outcome !== STEP_ENDS[part.sort] && !isStopped)
      yield `${part.name}, which ${part.sort}, has ended with ${outcome}`
    const retries = events.filter(({ type, name }) => type === 'retry' && name === part.name).length
    if (retries > MOST_RETRIES) yield `keeps ${retries} failed attempts of ${part.name}`
  }
  if (status.workflow === 'timed' && isLate(run, status.startedAt + TIMEOUT_MS, cancel?.at ?? status.changedAt))
    yield 'has outlasted its timeout'
  for (const { type, value } of events)
    if (type === 'spawn' && !runs.has((value as RunStatus).id))
      yield `its child ${(value as RunStatus).id} is not listed`
}

/** Rule 4, for steps that ignore their cancellation. Each program that takes such a step over waits for it again. */
function* grace({ notes, events, ledger }: Case): Iterable<string> {
  const cancel = events.find(({ type }) => type === 'cancel')
  for (const { type, name, at } of events) {
    const last = notes.attempts.findLast(({ part }) => part.name === name && part.scopes.length === 0)
    if (cancel === undefined || !['failed', 'cancelled'].includes(type) || last?.part.sort !== 'hangs') continue
    if (ledger.servedMs(Math.max(cancel.at, last.began) + GRACE_MS, at) > LATE_MS)
      yield `${name} was given up ${at - cancel.at} ms after the cancellation`
  }
}

/** Rule 5: runs move one by one, so the slow steps of other runs delay no step. */
function* moves(run: Case): Iterable<string> {
  const { attempts, fork } = run.notes
  for (const attempt of attempts) {
    const { part, calledAt, began } = attempt
    const isFirst = attempts.find((other) => other.part === part) === attempt
    if (isFirst && isLate(run, Math.max(calledAt, fork?.at ?? 0), began))
      yield `${part.name} has begun ${began - calledAt} ms late`
  }
}

/** A run that moves may wait for its own steps. A suspect also waits for those of other suspects (decision 114). */
function isLate(run: Case, due: WallMillis, at: WallMillis): boolean {
  const { ledger, notes, runs } = run
  const begun = notes.attempts.filter(({ began }) => began <= due)
  const own = notes.attempts.filter((attempt) => begun.some((first) => isSameAttempt(first, attempt)))
  const from = Math.max(due, ...own.map(({ ended = at }) => ended))
  const changes = [...runs].flatMap(([id, { events }]) => [
    ...events.map((event) => event.at),
    ...ledger.of(id).attempts.flatMap(({ began, ended = at }) => [began, ended]),
  ])
  const times = [from, ...changes.filter((time) => time > from && time < at).sort((one, other) => one - other)]
  const delays = times.map((time, position) =>
    awaitsTurn(run, time) ? 0 : ledger.servedMs(time, times[position + 1] ?? at),
  )
  return delays.reduce((sum, delay) => sum + delay) > LATE_MS
}

/** After a conflict, a step's function runs again within the same attempt. */
function isSameAttempt(one: Attempt, other: Attempt): boolean {
  return one.part === other.part && one.program === other.program && one.number === other.number
}

/** Whether the run is a suspect at this time, and another suspect runs a step. */
function awaitsTurn(run: Case, time: WallMillis): boolean {
  const hasTurn = ([id, other]: readonly [string, StoredRun]): boolean =>
    id !== run.status.id &&
    (isSuspect(other, time) || isForgottenSuspect(run.ledger, other, time)) &&
    run.ledger.of(id).attempts.some(({ began, ended = Infinity }) => began <= time && time < ended)
  return isSuspect(run, time) && [...run.runs].some(hasTurn)
}

/** Whether a run has lost enough programs since its last progress to be a suspect at this time. */
function isSuspect({ events }: StoredRun, time: WallMillis): boolean {
  const known = events.filter(({ at }) => at <= time)
  const since = known.slice(known.findLastIndex(({ type }) => PROGRESS.includes(type)) + 1)
  return since.filter(({ type }) => type === 'recovered').length >= SUSPECT_LOSSES
}

/**
 * Like `isSuspect`, for a run that has continued as new after this time, and so has lost its events. The ledger still
 * shows how often the programs have changed since its last finished step.
 */
function isForgottenSuspect(ledger: Ledger, { events, status }: StoredRun, time: WallMillis): boolean {
  const began = events[0]?.at ?? 0
  if (began <= time || began <= status.startedAt) return false
  const { attempts, outcomes } = ledger.of(status.id)
  const finished = [...outcomes].flatMap(([part, outcome]) =>
    outcome === 'done' ? (attempts.findLast((attempt) => attempt.part === part)?.ended ?? []) : [],
  )
  const since = Math.max(status.startedAt, ...finished.filter((ended) => ended <= time))
  return ledger.changes.filter(({ at }) => at >= since && at <= time).length >= SUSPECT_LOSSES
}
