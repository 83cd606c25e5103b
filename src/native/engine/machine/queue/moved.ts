/** Reads the messages of a queue with all their state, and stores such messages: see `MIGRATION_QUERY` and `LOAD_PART`. */

import type { ByteWriter } from '../../../../base/binary/bytes.ts'
import { type LeaderMicros, NEVER } from '../../../format/command/batch.ts'
import { type WholeMessage, writeMessageState } from '../../../format/command/moved-message.ts'
import { moved } from '../table/calendar.ts'
import { beginFlow } from './flow.ts'
import { FLAG, NO_DETAILS } from './messages.ts'
import { ERROR_LIMIT_BYTES, type QueueState } from './state.ts'

const PAGE_MESSAGES = 2000
const PAGE_BYTES = 512 * 1024

/**
 * Writes the living and dead messages whose places come after `after`, in the order of these places. Returns the place of
 * the last one, or 0 if no more follow.
 */
export function writeMessages(state: QueueState, after: number, reply: ByteWriter): number {
  const { messages } = state
  const slots = state.renewed().filter((slot) => messages.placeOf(slot) > after)
  for (const list of [state.live, state.dead]) {
    const most = slots.length + PAGE_MESSAGES
    list.forEach(after, (slot) => messages.editionOf(slot) !== messages.idOf(slot) || slots.push(slot) < most)
  }
  const page = slots.sort((a, b) => messages.placeOf(a) - messages.placeOf(b)).slice(0, PAGE_MESSAGES)
  for (const [at, slot] of page.entries()) {
    writeMessage(state, slot, reply)
    if (reply.length > PAGE_BYTES || at === PAGE_MESSAGES - 1) return messages.placeOf(slot)
  }
  return 0
}

/** Writes a message, and then its successor. */
function writeMessage({ messages, windows, calendar }: QueueState, slot: number, reply: ByteWriter): void {
  const { death, died, firstError, lastError, progress, flow, parents } = messages.details.get(slot) ?? NO_DETAILS
  const id = messages.idOf(slot)
  const window = windows.get(messages.deduplication.get(slot))
  // Another message may have taken the deduplication id of a redriven one.
  const hasLostId = death === 0 && window !== undefined && window.id !== id
  const message = {
    id,
    key: messages.keyOf(slot),
    priority: messages.priorityOf(slot),
    time: messages.timeOf(slot),
    due: messages.dueOf(slot),
    expires: messages.expires.get(slot),
    attempts: messages.attempts.get(slot),
    blocksKey: messages.has(slot, FLAG.retried),
    isSuccessor: false,
    deduplication: hasLostId ? '' : messages.deduplication.get(slot),
    death,
    died,
    firstError,
    lastError,
    progress,
    flow: flow?.name ?? '',
    children: flow?.results.length ?? 0,
    parents,
    upload: 0,
    bytes: 0,
  }
  writeMessageState(reply, withTimesMoved(message, -calendar.lead))
  reply.raw(messages.body(slot))
  if (window?.id !== id || window.successor === undefined) return
  const { key, priority, due, expires, body } = window.successor
  const unused = { ...NO_DETAILS, attempts: 0, blocksKey: false, flow: '', children: 0 }
  const successor = { ...message, ...unused, key, priority, due, expires, isSuccessor: true }
  writeMessageState(reply, withTimesMoved(successor, -calendar.lead))
  reply.raw(body)
}

/** Other engines know only the calendar. */
function withTimesMoved<Message extends Pick<WholeMessage, 'time' | 'due' | 'expires' | 'died'>>(
  message: Message,
  by: LeaderMicros,
): Message {
  if (by === 0) return message
  const { time, due, expires, died } = message
  return { ...message, time: moved(time, by), due: moved(due, by), expires: moved(expires, by), died: moved(died, by) }
}

/** Stores a message under a new id, whatever the limit of the queue. Its payload must be complete. */
export function storeMessage(state: QueueState, dated: WholeMessage, id: number, now: LeaderMicros): void {
  const { messages, windows } = state
  const message = withTimesMoved(dated, state.calendar.lead)
  const { key, priority, due, expires, deduplication, body, death, died, parents, upload } = message
  const window = windows.get(deduplication)
  const isInUse = window !== undefined && state.live.find(window.id) !== -1
  if (message.isSuccessor && isInUse && upload === 0) {
    window.successor = { key, priority, due, expires, deduplication, body: new Uint8Array(body) }
    return
  }
  const content = { key, priority, due, expires, deduplication, body, upload: upload || undefined }
  const slot = messages.add(id, message.time, content)
  messages.attempts.set(slot, message.attempts)
  const [firstError, lastError] = [copyOf(message.firstError), copyOf(message.lastError)]
  const progress = message.progress && new Uint8Array(message.progress)
  if (death > 0 || parents.length > 0 || (firstError ?? lastError ?? progress) !== undefined)
    messages.detail(slot, { death, died, firstError, lastError, progress, parents })
  if (message.flow !== '') state.keepFlow(slot, beginFlow(message.flow, message.children))
  if (death > 0) state.restoreDead(slot)
  else state.restore(slot, due <= now ? 0 : FLAG.delayed | (message.blocksKey ? FLAG.retried : 0))
  if (death === 0 && deduplication !== '' && !isInUse) windows.open(deduplication, id, window?.until ?? NEVER)
}

function copyOf(error: Uint8Array | undefined): Uint8Array | undefined {
  return error && new Uint8Array(error.subarray(0, ERROR_LIMIT_BYTES))
}

/**
 * Keeps a deduplication id in use until a time.
 *
 * @param unusedId stands for the message if that is gone
 */
export function storeWindow(state: QueueState, deduplication: string, until: LeaderMicros, unusedId: number): void {
  const present = state.windows.get(deduplication)
  const id = present?.id ?? (state.dead.newest(deduplication) || unusedId)
  state.windows.open(deduplication, id, moved(until, state.calendar.lead)).successor = present?.successor
}

/** Frees the memory of all messages, and revokes their deliveries. The queue must not be used any more. */
export function dropMessages({ live, dead, messages, order }: QueueState): void {
  for (const slot of live.slots()) order.revoke(slot)
  for (const list of [live, dead]) for (const slot of list.slots()) messages.remove(slot)
  messages.clear()
}
