/** The changes that begin and end a run, and that take and release its places and children. None needs the run's code. */

import { equalBytes, NO_BYTES } from '../../../base/binary/bytes.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { WallMillis } from '../../../base/time.ts'
import { encodeFailure, failureRecord } from '../../message/failure-record.ts'
import type { RunState } from '../definition/handle.ts'
import { DEFAULT_KEEP_MS, UNSTARTED_KEEP_MS } from '../definition/limits.ts'
import type { Draft } from './draft.ts'
import { type Head, hasEnded, NONE, type Parent, type Unread } from './head.ts'
import { RUN_TICKET } from './history.ts'
import { alarmDelay, leaving, type Ticket } from './mail.ts'
import { type HistoryRecord, isInput, recordsOf, referenceIn } from './record.ts'
import type { RunValues } from './values.ts'

/** The most names in `Head.unread`. The signals of further names count under `OTHER_NAMES`. */
const UNREAD_NAMES = 8
const OTHER_NAMES = '…'
/** The most bytes of an outcome that reaches its parent together with others. */
const JOINING_BYTES = 65_536

/** The `child` of a `spawn`. */
export interface Child {
  readonly workflow: string
  readonly id: string
}

/** The end of a run. `value` is its encoded result or error. */
export interface End {
  readonly state: RunState
  readonly value: Uint8Array
}

export function newHead(now: WallMillis, nonce: number): Head {
  return {
    state: 'queued',
    version: 0,
    nonce,
    seed: nonce,
    inputHash: 0,
    startedAt: now,
    changedAt: now,
    keep: 0,
    alarm: 0,
    salt: 0,
    pages: 0,
    steps: 0,
    parent: undefined,
    trace: '',
    waitsFor: [],
    error: NO_BYTES,
    progress: NO_BYTES,
    tail: NO_BYTES,
    timeout: 0,
    givenHash: 0,
    unread: NONE,
    labels: NONE,
    stream: undefined,
    notes: NONE,
    noted: 0,
  }
}

export function cancelledError(name: string, verb: 'cancelled' | 'killed'): TroupeError {
  return new TroupeError('CANCELLED', `${name} was ${verb}`, { details: { state: verb } })
}

/** Cancels a run whose `timeout` has passed. Returns whether it has done that now. A paused run waits for mended code. */
export function cancelIfLate(draft: Draft, values: RunValues, at: WallMillis = draft.now): boolean {
  const { head, workflow, id } = draft
  if (head === undefined || hasEnded(head) || head.state === 'paused') return false
  if (head.timeout === 0 || at < head.startedAt + head.timeout) return false
  const message = `run '${id}' of workflow '${workflow}' did not end within its \`timeout\` of ${head.timeout} ms`
  return draft.add({ type: 'cancel', error: values.encodeError(new TroupeError('TIMEOUT', message)) })
}

/** Adds up counts of unread signals. */
export function unreadOf(counts: Iterable<Unread[number]>): Unread {
  const sums = new Map<string, number>()
  for (const [name, count] of counts) {
    const shown = sums.has(name) || sums.size < UNREAD_NAMES ? name : OTHER_NAMES
    sums.set(shown, (sums.get(shown) ?? 0) + count)
  }
  return [...sums]
}

export function watchersOf({ history, records }: Draft): HistoryRecord<'watcher'>[] {
  return recordsOf(history.records.concat(records), 'watcher')
}

export function startOf({ history, records }: Draft): HistoryRecord<'start'> | undefined {
  return history.find({ type: 'start' }) ?? recordsOf(records, 'start')[0]
}

/** Sends the message that wakes the run at this time. */
export function setAlarm(draft: Draft, alarm: WallMillis): void {
  draft.change({ alarm })
  if (draft.head !== undefined) draft.post(draft.id, { type: 'wake', alarm }, alarmDelay(draft.head, draft.now))
}

/** Asks the first of these gates for a place. A step may ask several times, so its tickets have numbers. */
export function ask(draft: Draft, name: string, way: Pick<Ticket, 'gates' | 'key'>, values: RunValues): void {
  const position = draft.history.records.length + draft.records.length + (draft.head?.noted ?? 0)
  if (draft.history.tickets.has(name)) return
  const priority = startOf(draft)?.priority
  const id = `${draft.head?.nonce.toString(36)} ${position}`
  const ticket: Ticket = { run: draft.id, id, name, ...way, ...(priority ? { priority } : {}) }
  draft.add({ type: 'ask', call: name, id: name === RUN_TICKET ? 0 : position, ticket: values.encodeOwn(ticket) })
  draft.post(way.gates[0] ?? '', { type: 'enter', ticket })
}

/** Gives a place back. A permit that comes after this is refused, and its gates learn that from its message. */
export function release(draft: Draft, name: string, values: RunValues): void {
  const asked = draft.history.tickets.get(name)
  if (asked === undefined || !draft.add({ type: 'release', call: name, id: asked.id })) return
  const hasPassed = draft.has({ type: 'permit', call: name, id: asked.id })
  draft.letters.push(...leaving(draft.workflow, values.decode(asked.ticket) as Ticket, hasPassed))
}

export function stopChild(draft: Draft, spawn: HistoryRecord<'spawn'>, isKill: boolean, values: RunValues): void {
  if (!draft.add({ type: isKill ? 'killChild' : 'cancelChild', call: spawn.call })) return
  const { workflow, id } = values.decode(spawn.child) as Child
  const mail = { type: isKill ? 'kill' : 'cancel', number: 0, by: draft.head?.nonce ?? 0 } as const
  draft.letters.push({ workflow, key: id, mail })
}

/** Stops the children, and releases the places of steps. Returns false if that needs a further commit. */
export function tidy(draft: Draft, isKill: boolean, values: RunValues): boolean {
  for (const spawn of draft.history.children.values()) if (!draft.isFull) stopChild(draft, spawn, isKill, values)
  return releaseSteps(draft, values)
}

/** Leaves a run in a state that people see. Its steps do not execute any more, so they hold no places. */
export function halt(draft: Draft, state: 'paused' | 'stuck', cause: unknown, values: RunValues): void {
  const { head } = draft
  const { name, message, code, status, stack } = failureRecord(cause)
  const error = encodeFailure({ name, message, code, status, stack: isTroupeError(cause) ? undefined : stack })
  if (head === undefined || hasEnded(head) || !releaseSteps(draft, values)) return
  if (head.state !== state || !equalBytes(head.error, error)) draft.change({ state, error, waitsFor: [] })
}

/** Returns false if that needs a further commit. */
export function releaseSteps(
  draft: Draft,
  values: RunValues,
  names: Iterable<string> = draft.history.tickets.keys(),
): boolean {
  for (const name of names) if (!draft.isFull && name !== RUN_TICKET) release(draft, name, values)
  draft.isPartial = draft.isFull
  return !draft.isPartial
}

/** Every run ends here, so that each way of ending tells the parent and frees the run's place. */
export function finish(draft: Draft, { state, value }: End, values: RunValues): void {
  draft.isStopping = true
  if (!tidy(draft, state === 'killed', values)) return
  const isDone = state === 'completed'
  release(draft, RUN_TICKET, values)
  draft.add({ type: 'end', state, value })
  draft.change({ state, waitsFor: [], alarm: 0, notes: NONE, error: isDone ? NO_BYTES : values.summaryOf(value) })
  if (draft.head?.version === 0) draft.change({ keep: draft.head.keep > 0 ? UNSTARTED_KEEP_MS : DEFAULT_KEEP_MS })
  // One commit could not hold a large result for each watcher.
  for (const { parent } of watchersOf(draft))
    draft.post(draft.id, { type: 'start', input: NO_BYTES, parent: JSON.parse(parent) as Parent, isReport: true })
  const parent = draft.head?.parent
  if (parent === undefined) return
  const { records, firstNonce } = draft.history
  const source = records.findLast(isInput)?.id ?? (draft.head?.nonce === firstNonce ? undefined : draft.head?.nonce)
  const isSmall = value.length <= JOINING_BYTES && referenceIn(value) === undefined
  const mayJoin = isSmall && source === undefined && !records.concat(draft.records).some(({ type }) => type === 'sent')
  const mail = { type: 'outcome', parent, isDone, value, source, mayJoin } as const
  draft.letters.push({ workflow: parent.workflow, key: parent.id, mail })
}
