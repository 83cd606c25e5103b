/** Selects dead letters by reason, key, error and cause. A count names the messages for a later action. */

import { type DeadLetterProgress, mentions } from '../../../api/message/queue/dead-letters.ts'
import type { InspectedQueueMessage } from '../../../api/message/queue/inspected-message.ts'
import { defined } from '../../../base/argument.ts'
import type { Clock, Millis } from '../../../base/time.ts'
import { allEnded, inSteps } from '../../../call/steps.ts'
import type { CallOptions, DeathReason } from '../../../contract/contract.ts'
import { type Field, type FieldsOf, integer, optionalText } from '../../operation/field.ts'
import { DEAD_LETTERS, type Sweep } from '../../operation/queues.ts'
import type { ChangedSome, SelectionAnswer } from '../schema/answer/queues.ts'
import type { QueuePart } from '../service/messages.ts'
import type { Services } from '../service/services.ts'
import { causeOf } from './cause.ts'
import { messagesOf, SHOWN, Shown, shownUntil, totalOf, type What } from './shown.ts'

/** How long an action on dead letters goes on before it answers, so that no request takes long. */
const LONGEST_MS: Millis = 2000
/** How many messages are removed at the same time. */
const MOST_AT_ONCE = 500
/** The most messages that a quick count reads. */
const MOST_QUICK = 1000

export interface Selection {
  readonly reason?: DeathReason | undefined
  /** A part of the key. */
  readonly filter: string | undefined
  /** A text that the last error of the dead letter contains. */
  readonly error?: string | undefined
  readonly cause: string | undefined
}

/** The part of a selection on which one request works. */
interface Portion extends Selection {
  readonly after: string | undefined
  readonly shown: string | undefined
}

export type Limited = Portion & { readonly limit: number }

export const LIMIT: Field<number> = integer('The most messages to change.', 0, 1e14, 1e14)

/** Undefined for the default, which stands for all messages. */
export function givenLimit(limit: number): number | undefined {
  return limit === LIMIT.schema.default ? undefined : limit
}

/** The parameters that select messages for a count. */
export const SELECTION_FIELDS: FieldsOf<Portion> = {
  reason: DEAD_LETTERS.reason,
  filter: optionalText('Only dead letters whose key contains this text.'),
  error: DEAD_LETTERS.error,
  cause: optionalText('Only messages with this `cause` of `GET /api/causes`.'),
  after: optionalText('Continue behind this message: `next` of the previous answer.'),
  shown: SHOWN,
}

export function isSelected(message: InspectedQueueMessage, selection: Selection): boolean {
  const { key, death, lastError } = message
  const { reason, filter = '', error, cause } = selection
  const isFitting = key.includes(filter) && (reason === undefined || death === reason)
  return (
    isFitting &&
    (error === undefined || mentions(lastError, error)) &&
    (cause === undefined || causeOf(message) === cause)
  )
}

/** Calls an operation on dead letters. The operation itself selects by key, reason and error. */
export type Sweeper = (sweep: Sweep & CallOptions & { readonly limit: number | undefined }) => Promise<number>

/** Changes the selected dead letters for a limited time. */
export async function changeSome(
  { after, shown, limit, filter: part, cause }: Limited,
  { signal, ...options }: CallOptions,
  clock: Clock,
  change: Sweeper,
): Promise<ChangedSome> {
  const stop = new AbortController()
  const end = clock.now() + LONGEST_MS
  let last: DeadLetterProgress | undefined
  const onProgress = (progress: DeadLetterProgress): void => {
    last = progress
    if (clock.now() >= end || signal?.aborted === true) stop.abort()
  }
  const counted = shown === undefined ? undefined : new Shown('dead', shown)
  const filter: Sweep['filter'] = (message) =>
    isSelected(message, { filter: part, cause }) && counted?.has(message) !== false
  const sweep = { ...defined({ after }), ...((part ?? cause ?? shown) !== undefined && { filter }), onProgress }
  try {
    return { changed: await change({ ...options, ...sweep, limit: givenLimit(limit), signal: stop.signal }) }
  } catch (error) {
    if (error !== stop.signal.reason || last?.last === undefined) throw error
    return { changed: last.changed, next: last.last }
  }
}

/** Counts the selected messages for a limited time. */
export async function countSome(
  queue: QueuePart,
  { what, after, shown = 'none', ...selection }: Portion & { readonly what: What },
  options: CallOptions,
  clock: Clock,
): Promise<SelectionAnswer> {
  const end = clock.now() + LONGEST_MS
  const counted = new Shown(what, shown)
  let total = 0
  for await (const [message, next] of messagesOf(queue, what, { ...options, after })) {
    if (isSelected(message, selection) && counted.add(message)) total++
    if (clock.now() >= end) return { total, shown: counted.toString(), next }
  }
  return { total, shown: counted.toString() }
}

/** Names many messages without reading them. With a filter, further requests count them. */
export async function countQuickly(
  queue: QueuePart,
  portion: Portion & { readonly what: What },
  options: CallOptions,
  { clock, queueTime }: Services,
): Promise<SelectionAnswer> {
  const { what, reason, filter, error, cause } = portion
  const total = await totalOf(queue, what, options)
  const time = total > MOST_QUICK ? await queueTime?.(queue.name, options) : undefined
  if (time === undefined) return countSome(queue, portion, options, clock)
  const shown = shownUntil(time, total)
  if ((reason ?? filter ?? error ?? cause) === undefined) return { total, shown }
  return { total: 0, shown, next: what === 'dead' ? 'dead' : 'waiting' }
}

/** Removes messages that were counted, for a limited time. */
export function removeSome(
  queue: QueuePart,
  { what, after, shown = 'none', limit, ...selection }: Limited & { readonly what: What },
  { signal, ...options }: CallOptions,
  clock: Clock,
): Promise<ChangedSome> {
  const end = clock.now() + LONGEST_MS
  const counted = new Shown(what, shown)
  return inSteps(async (step) => {
    const ids: string[] = []
    let changed = 0
    const remove = async (): Promise<void> => {
      const found = await allEnded(ids.splice(0).map((id) => step(queue.remove(id, options))))
      changed += found.filter(Boolean).length
    }
    for await (const [message, next] of messagesOf(queue, what, { ...options, after })) {
      if (changed >= limit) break
      if (counted.has(message) && isSelected(message, selection)) ids.push(message.id)
      const isOver = clock.now() >= end || signal?.aborted === true
      if (isOver || ids.length >= Math.min(MOST_AT_ONCE, limit - changed)) await remove()
      if (isOver) return { changed, next }
    }
    await remove()
    return { changed }
  })
}
