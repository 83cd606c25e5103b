/** The changes with which a program that has the code takes a run, and begins it again with a fresh history. */

import { NO_BYTES } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import { type Random, randomId } from '../../../base/random.ts'
import type { Millis } from '../../../base/time.ts'
import { checkLabel, DEFAULT_KEEP_MS } from '../definition/limits.ts'
import type { WorkflowDefinition, WorkflowLimit, WorkflowLimits } from '../definition/workflow.ts'
import { ask, setAlarm, tidy } from '../history/changes.ts'
import type { Draft } from '../history/draft.ts'
import { RUN_TICKET } from '../history/history.ts'
import type { HistoryRecord, NewRecord } from '../history/record.ts'
import type { RunValues } from '../history/values.ts'

const RUN_ASK = { type: 'ask', subject: RUN_TICKET } as const
const RUN_PERMIT = { type: 'permit', subject: RUN_TICKET } as const
/** A fresh history recognises the repeats of so many signals that came in this time before it. */
const RECENT_SIGNALS = 1000
const RECENT_MS: Millis = 60_000

/** Names the gates that a run or its steps pass: first that of its key, so that a busy key holds no common place. */
export function gatesOf({ options }: WorkflowDefinition, kind: 'runs' | 'steps', input: () => unknown): string[] {
  const limits = options[kind]
  const gates = isLimit(limits) ? [kind] : []
  if (!isLimit(limits?.perKey)) return gates
  const key = options.key?.(input() as never) as string
  checkLabel('the `key` of a run', key)
  return [`${kind} ${key}`, ...gates]
}

export function hasLimits(limits: WorkflowLimits | undefined): boolean {
  return isLimit(limits) || isLimit(limits?.perKey)
}

function isLimit(limit: WorkflowLimit | undefined): boolean {
  return limit?.concurrency !== undefined || limit?.rate !== undefined
}

/**
 * Marks a run as running, so that the next owner of its shard continues it. The first time, this also fixes its version,
 * and lets it ask for its place. It needs no code until it has the place, or its time is over.
 */
export function activate(draft: Draft, definition: WorkflowDefinition, values: RunValues): void {
  const { head } = draft
  if (head?.state !== 'queued' && head?.state !== 'waiting') return
  if (head.version === 0) {
    const { version = 1, keep = DEFAULT_KEEP_MS } = definition.options
    draft.change({ version, keep: Math.max(keep, head.keep) })
  }
  if (head.state === 'queued' && !draft.has(RUN_ASK)) joinLine(draft, definition, values)
  if (isInLine(draft)) {
    const { timeout = Number.POSITIVE_INFINITY } = definition.options
    const end = head.startedAt + timeout
    if (end <= draft.now) draft.add(lateRecord(draft, timeout, values))
    else if (end < Number.POSITIVE_INFINITY && end !== head.alarm) setAlarm(draft, end)
  }
  if (!isInLine(draft)) draft.change({ state: 'running', waitsFor: [] })
}

/** The cancellation of a run whose `timeout` has passed. */
export function lateRecord(
  { workflow, id }: Pick<Draft, 'workflow' | 'id'>,
  timeout: Millis,
  values: RunValues,
): NewRecord {
  const message = `run '${id}' of workflow '${workflow}' did not end within its \`timeout\` of ${timeout} ms`
  return { type: 'cancel', value: values.encodeError(new TroupeError('TIMEOUT', message)) }
}

/** Whether a run waits for its place. */
function isInLine(draft: Draft): boolean {
  return draft.has(RUN_ASK) && !draft.has(RUN_PERMIT) && !draft.has({ type: 'cancel' })
}

/** A run whose `key` throws fails with that error. */
function joinLine(draft: Draft, definition: WorkflowDefinition, values: RunValues): void {
  const input = (): unknown => values.decode((draft.history.records[0] ?? draft.records[0])?.value ?? NO_BYTES)
  try {
    gatesOf(definition, 'steps', input)
    const gates = gatesOf(definition, 'runs', input)
    if (gates.length > 0) ask(draft, RUN_TICKET, gates, values)
  } catch (error) {
    draft.add({ type: 'cancel', value: values.encodeError(error) })
  }
}

export interface Renewal {
  readonly input: Uint8Array
  /** The signals that the code has not read. */
  readonly signals: readonly HistoryRecord[]
  readonly version: number
}

/** Replaces the history. The run keeps its place within its limits. */
export function renew(draft: Draft, { input, signals, version }: Renewal, values: RunValues, random: Random): void {
  const { head, history } = draft
  if (head === undefined || !tidy(draft, false, values)) return
  const place = history.tickets.get(RUN_TICKET)
  const fresh = { nonce: randomId(random), seed: randomId(random), pages: 0, steps: 0, tail: NO_BYTES, error: NO_BYTES }
  draft.begin({ ...head, ...fresh, version, state: 'running' })
  draft.add({ type: 'start', value: input })
  if (place !== undefined) for (const type of ['ask', 'permit'] as const) draft.add({ ...place, type })
  for (const signal of signals) draft.add(signal)
  const read = history.records.filter(({ type }) => type === 'signal' || type === 'seen').slice(-RECENT_SIGNALS)
  for (const { type, subject, number, at, began } of read) {
    const came = type === 'seen' ? began : at
    if (draft.now - came < RECENT_MS) draft.add({ type: 'seen', subject, number, began: came })
  }
}
