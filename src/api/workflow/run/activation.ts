/** The changes with which a program that has the code takes a run, and begins it again with a fresh history. */

import { NO_BYTES } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { checkLabel, DEFAULT_KEEP_MS } from '../definition/limits.ts'
import type { WorkflowDefinition, WorkflowLimit, WorkflowLimits } from '../definition/workflow.ts'
import { ask, cancelIfLate, setAlarm, startOf, tidy, watchersOf } from '../history/changes.ts'
import { sizeOf } from '../history/codec.ts'
import type { Draft } from '../history/draft.ts'
import { type Head, NONE } from '../history/head.ts'
import { RUN_TICKET, type RunHistory } from '../history/history.ts'
import { type HistoryRecord, type NewRecord, RULES_VERSION, recordsOf, referenceIn } from '../history/record.ts'
import { type RunValues, tried } from '../history/values.ts'
import { answerRecord, noAnswer } from '../replay/requests.ts'

const RUN_ASK = { type: 'ask', call: RUN_TICKET } as const
const RUN_PERMIT = { type: 'permit', call: RUN_TICKET } as const
/** A fresh history recognises the repeats of so many signals and updates that came in this time before it. */
const RECENT_SIGNALS = 1000
const RECENT_MS: Millis = 60_000
/** The most bytes of the answers to these updates that a fresh history keeps, beside the latest one. */
const ANSWER_BYTES = 256 * 1024

/** Names the gates that a run or its steps pass: first that of its key, so that a busy key holds no common place. */
export function gatesOf(
  { options }: WorkflowDefinition,
  kind: 'runs' | 'steps',
  input: () => unknown,
  known?: string,
): string[] {
  const limits = options[kind]
  const gates = isLimit(limits) ? [kind] : []
  if (!isLimit(limits?.perKey)) return gates
  const key = known ?? (options.key?.(input() as never) as string)
  checkLabel('the `key` of a run', key)
  return [`${kind} ${key}`, ...gates]
}

/** Returns the key of a run, if it has a valid one. Only a limit with `perKey` insists on that. */
export function keyOf({ options }: WorkflowDefinition, input: () => unknown): string | undefined {
  if (options.key === undefined) return undefined
  return tried(() => {
    const key = options.key?.(input() as never) as string
    checkLabel('the `key` of a run', key)
    return key
  })
}

export function hasLimits(limits: WorkflowLimits | undefined): boolean {
  return isLimit(limits) || isLimit(limits?.perKey)
}

function isLimit(limit: WorkflowLimit | undefined): boolean {
  return limit?.concurrency !== undefined || limit?.rate !== undefined
}

/**
 * Marks a run as running, so that the next owner of its shard continues it. The first time, this also fixes its version
 * and its rules, and lets it ask for its place. It needs no code until it has the place, or its time is over.
 */
export function activate(draft: Draft, definition: WorkflowDefinition, values: RunValues): void {
  const { head } = draft
  if (head?.state !== 'queued' && head?.state !== 'waiting') return
  const { version = 1, retention = DEFAULT_KEEP_MS } = definition.options
  const timeout = timeoutOf(head, definition)
  if (head.version === 0) draft.add({ type: 'rules', version: RULES_VERSION })
  if (head.version === 0) draft.change({ version, keep: Math.max(retention, head.keep), timeout })
  // Version 0.3.0 looks at the `timeout` only while the code runs.
  else if (head.timeout === 0 && (head.state === 'queued' || draft.history.rules > 3)) draft.change({ timeout })
  if (head.state === 'queued' && !draft.has(RUN_ASK)) joinLine(draft, definition, values)
  const end = head.startedAt + timeout
  if (isInLine(draft) && !cancelIfLate(draft, values) && end < Number.POSITIVE_INFINITY && end !== head.alarm)
    setAlarm(draft, end)
  if (!isInLine(draft)) draft.change({ state: 'running', waitsFor: [] })
}

/** A run keeps the `timeout` with which it began. */
export function timeoutOf(head: Head, { options }: WorkflowDefinition): Millis {
  return head.timeout || (options.timeout ?? Number.POSITIVE_INFINITY)
}

/** Whether a run waits for its place. */
function isInLine(draft: Draft): boolean {
  return draft.has(RUN_ASK) && !draft.has(RUN_PERMIT) && !draft.has({ type: 'cancel' })
}

/** A run whose `key` throws fails with that error. */
function joinLine(draft: Draft, definition: WorkflowDefinition, values: RunValues): void {
  const { value = NO_BYTES } = startOf(draft) ?? {}
  const [input, key] = [(): unknown => values.decode(value), referenceIn(value)?.key]
  try {
    gatesOf(definition, 'steps', input, key)
    const gates = gatesOf(definition, 'runs', input, key)
    if (gates.length > 0) ask(draft, RUN_TICKET, { gates }, values)
  } catch (error) {
    draft.add({ type: 'cancel', error: values.encodeError(error) })
  }
}

export interface Renewal {
  readonly input: Uint8Array
  /** The signals that the code has not read. */
  readonly signals: readonly HistoryRecord[]
  readonly version: number
  readonly nonce: number
}

/** Replaces the history. The run keeps its place within its limits, and its rules unless its code has a higher version. */
export function renew(draft: Draft, { input, signals, version, nonce }: Renewal, values: RunValues): void {
  const { head, history } = draft
  if (head === undefined || !tidy(draft, false, values)) return
  const place = history.tickets.get(RUN_TICKET)
  const carried = [...watchersOf(draft), ...signals, ...repeatable(history, draft.now, values)]
  const fresh = { nonce, seed: nonce, pages: 0, steps: 0, tail: NO_BYTES, error: NO_BYTES, notes: NONE }
  draft.begin({ ...head, ...fresh, version, state: 'running' })
  draft.add({ ...history.find({ type: 'start' }), type: 'start', value: input, at: draft.now })
  draft.add({ type: 'rules', version: version > head.version ? RULES_VERSION : history.rules })
  if (place !== undefined) for (const type of ['ask', 'permit'] as const) draft.add({ ...place, type, at: draft.now })
  for (const record of carried) draft.add(record)
}

/** Returns the records with which a fresh history recognises the signals and updates that may come again. */
function repeatable(history: RunHistory, now: WallMillis, values: RunValues): NewRecord[] {
  const all = recordsOf(history.records, 'signal', 'seen', 'update')
  const mailed = recordsOf(all, 'signal', 'seen').filter(({ sentAt }) => sentAt !== undefined)
  // The messages of a run come one at a time, so only the last signal of another run can come again.
  const records = mailed.slice(-1).map(({ name, id, sentAt }): NewRecord => ({ type: 'seen', name, id, sentAt }))
  let [count, bytes] = [0, 0]
  for (const record of all.toReversed()) {
    const { type, name, id, at } = record
    const answer = history.find({ type: 'answer', name, id })
    const cameAt = type === 'update' ? (answer?.at ?? now) : (type === 'seen' && record.cameAt) || at
    const isAwaited = type === 'update' && answer === undefined
    const isMailed = type !== 'update' && record.sentAt !== undefined
    const isRecent = !isMailed && now - cameAt < RECENT_MS && count++ < RECENT_SIGNALS
    if (!isRecent && !isAwaited) continue
    records.push({ type: 'seen', name, id, cameAt })
    if (isAwaited) records.push(answerRecord(record, noAnswer(name, values)))
    else if (answer !== undefined) records.push(bytes < ANSWER_BYTES ? answer : forgotten(answer, values))
    bytes += answer === undefined ? 0 : sizeOf(answer)
  }
  return records.reverse()
}

function forgotten(answer: HistoryRecord<'answer'>, values: RunValues): NewRecord {
  const error = new TroupeError('NOT_FOUND', 'the update has happened, but its answer has expired: use a query')
  return answerRecord(answer, { state: 'failed', value: values.encodeBriefly(error) })
}
