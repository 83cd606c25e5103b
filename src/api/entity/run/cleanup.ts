/**
 * Removes the record of a deleted entity. The record stays while it has calls that other programs may send again, and a
 * message in the queue of timers removes it after that.
 */

import type { Millis } from '../../../base/time.ts'
import type { ValueCodec } from '../../../base/value/codec.ts'
import type { OutgoingMessage, TransactionEffect } from '../../../contract/contract.ts'
import { outgoingMessage } from '../../message/outgoing.ts'
import type { EntityDefinition, TimerMessage } from '../definition/entity.ts'
import { type EntityRecord, isPresent } from '../state/record.ts'
import type { DueTimer } from './request.ts'

/** Ids up to this length fit into a deduplication id together with a mark. */
const SHORT_ID = 1000

/** Returns the effect that removes this record later; undefined if the entity exists, or leaves no record. */
export function cleanupOf(
  record: EntityRecord,
  id: string,
  { timers }: EntityDefinition,
  { codec, delay }: { readonly codec: ValueCodec; readonly delay: Millis },
): TransactionEffect | undefined {
  const value = messageOf(record)
  if (value === undefined) return undefined
  const once = id.length > SHORT_ID ? {} : { deduplicate: { id: `${id}\0`, mode: 'debounce', window: 0 } as const }
  // The queue has no schema, so the message is no promise.
  const message = outgoingMessage(timers, value, { key: id, delay, ...once }, codec) as OutgoingMessage
  return { type: 'send', queue: { name: timers.name, rules: timers.rules }, message }
}

/** Whether the timer is the cleanup of this record, and no call was stored after it was set. */
export function isCleanup(due: DueTimer | undefined, record: EntityRecord): boolean {
  const message = due && messageOf(record)
  return message !== undefined && message.timer === due?.timer && message.number === due.number
}

/** The message names the last call. Names of other timers have no NUL. */
function messageOf(record: EntityRecord): TimerMessage | undefined {
  const last = isPresent(record) ? undefined : record.calls.at(-1)
  return last && { timer: `\0${last.program}`, number: last.number }
}
