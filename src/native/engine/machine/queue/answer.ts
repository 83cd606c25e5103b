/** Answers the queries about queues and their messages. */

import { type ByteReader, type ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import { KEY_LIMIT_BYTES } from '../../../../base/limit.ts'
import { MOST_HOLDS } from '../../../../contract/convention/hold.ts'
import { NO_MESSAGES } from '../../../../contract/convention/unused-queue.ts'
import type { QueueCounts } from '../../../../contract/model/measures.ts'
import { type LeaderMicros, NEVER } from '../../../format/command/batch.ts'
import { writeOutcome } from '../../../format/command/child-loss.ts'
import { expectQueryEnd, STATUS } from '../../../format/command/command.ts'
import {
  encodeSettingsAnswer,
  MESSAGE_STATES,
  QUEUE_QUERY,
  WAS_REMOVED,
  writeOptional,
} from '../../../format/command/queue.ts'
import { dateOf } from '../table/calendar.ts'
import { beginAnswer } from '../table/reply.ts'
import { FLAG, NO_KEY, PLACE } from './messages.ts'
import { type QueueFacts, QueueState } from './state.ts'
import type { Uploads } from './uploads.ts'

const PEEKED: readonly string[] = ['waiting', 'delayed']
const MOST_PAGE_ENTRIES = 1000
const MOST_PAGE_BYTES = 1024 * 1024
/** How many waiting messages are compared to find the one that has been due longest. */
const MOST_COMPARED = 10_000

/** Answers a query about one queue. Returns false for another kind of query. */
export function answerQuery(kind: number, state: QueueState, reader: ByteReader, reply: ByteWriter): boolean {
  if (kind === QUEUE_QUERY.stats) answerStats(state, reader, reply)
  else if (kind === QUEUE_QUERY.keyStats) answerKeyStats(state, reader, reply)
  else if (kind === QUEUE_QUERY.peek || kind === QUEUE_QUERY.keyPeek) answerPeek(kind, state, reader, reply)
  else if (kind === QUEUE_QUERY.inspect) answerInspect(state, reader, reply)
  else if (kind === QUEUE_QUERY.children || kind === QUEUE_QUERY.outcomes) answerChildren(kind, state, reader, reply)
  else if (kind === QUEUE_QUERY.find) answerFind(state, reader, reply)
  else if (kind === QUEUE_QUERY.settings) {
    expectQueryEnd(reader)
    beginAnswer(reply, STATUS.ok)
    encodeSettingsAnswer(reply, state.settings)
  } else return false
  return true
}

/** Answers with the bytes of a piece of a large payload; `absent` if they are missing. */
export function answerPiece(uploads: Uploads, reader: ByteReader, reply: ByteWriter): void {
  const piece = uploads.find(reader.u53(), reader.u53())
  expectQueryEnd(reader)
  const bytes = piece === undefined ? undefined : uploads.read(piece)
  beginAnswer(reply, bytes === undefined ? STATUS.absent : STATUS.ok)
  if (bytes !== undefined) reply.raw(bytes)
}

/**
 * Lists the queues after a name, in the order of their names. A queue in its compact form, which is empty, has only
 * {@link QueueFacts}.
 */
type Page = (after: string, limit: number) => readonly (QueueState | QueueFacts)[]

export function answerQueues(kind: number, pageOf: Page, reader: ByteReader, reply: ByteWriter): void {
  const after = reader.text(KEY_LIMIT_BYTES)
  const limit = Math.min(reader.u32(), MOST_PAGE_ENTRIES)
  expectQueryEnd(reader)
  const page = pageOf(after, limit)
  beginAnswer(reply, STATUS.ok)
  reply.u32(page.length)
  if (kind === QUEUE_QUERY.overview) writeOverview(page, reply)
  else for (const { name } of page) reply.text(name)
}

function writeOverview(page: ReturnType<Page>, reply: ByteWriter): void {
  for (const queue of page) {
    const size = queue instanceof QueueState ? queue.live.size : 0
    reply.text(queue.name)
    reply.u8(size >= queue.settings.limit ? 1 : 0)
    writeStats(queue, reply)
  }
  for (const queue of page) writeHolds(queue instanceof QueueState ? queue : undefined, MOST_HOLDS.overview, reply)
}

function answerStats(state: QueueState, reader: ByteReader, reply: ByteWriter): void {
  expectQueryEnd(reader)
  beginAnswer(reply, STATUS.ok)
  writeStats(state, reply)
  writeHolds(state, MOST_HOLDS.stats, reply)
}

/** `dropped` and `bytes` are 0. */
function answerKeyStats(state: QueueState, reader: ByteReader, reply: ByteWriter): void {
  const key = reader.text(KEY_LIMIT_BYTES)
  expectQueryEnd(reader)
  const { waiting, delayed, leased, dead, oldest } = countsOfKey(state, key)
  beginAnswer(reply, STATUS.ok)
  const since = waiting === 0 ? 0 : dateOf(oldest, state.calendar)
  for (const number of [waiting, delayed, leased, dead, 0, since, 0]) reply.u53(number)
  reply.u8(state.isPaused ? 1 : 0)
  writeHolds(state, MOST_HOLDS.stats, reply, [key])
}

/**
 * Reads the lane of a key, and the dead letters only if the key has further messages. The rest of these are delayed.
 * Messages without a key have no lane, so their count reads all rows.
 */
function countsOfKey(state: QueueState, key: string): QueueCounts & { readonly oldest: LeaderMicros } {
  const { messages, live, dead, order } = state
  const [number, isMeant] = [messages.keys.find(key), messages.hasKey(key)]
  const counts = { ...NO_MESSAGES, done: 0, oldest: NEVER }
  const count = (slot: number): true => {
    const name = isMeant(slot) ? stateOf(state, slot) : undefined
    if (name !== undefined) counts[name]++
    if (name === 'waiting') counts.oldest = Math.min(counts.oldest, messages.dueOf(slot))
    return true
  }
  if (number === NO_KEY) for (const list of [live, dead]) list.forEach(0, count)
  if (number <= NO_KEY) return counts
  counts.leased = order.visitLane(number, count)
  const left = (): number =>
    messages.keys.countOf(number) - counts.waiting - counts.delayed - counts.leased - counts.dead
  dead.forEach(0, (slot) => left() > 0 && count(slot))
  return { ...counts, delayed: counts.delayed + left() }
}

/** Writes the hold of the whole queue first, and then those of `keys`. */
function writeHolds(state: QueueState | undefined, most: number, reply: ByteWriter, keys = state?.holds.keys): void {
  const held = [...new Set(['', ...(keys ?? [])])].filter((key) => state?.holds.untilOf(key))
  reply.u53(held.reduce((sum, key) => sum + (state?.order.waitingOf(key) ?? 0), 0))
  reply.u32(Math.min(held.length, most))
  for (const key of held.slice(0, most)) {
    reply.text(key)
    reply.u53(state === undefined ? 0 : dateOf(state.holds.untilOf(key), state.calendar))
  }
}

function writeStats(queue: QueueState | QueueFacts, reply: ByteWriter): void {
  const state = queue instanceof QueueState ? queue : undefined
  const { waiting, delayed, leased, dead } = state === undefined ? NO_MESSAGES : countsOf(state)
  for (const count of [waiting, delayed, leased, dead]) reply.u53(count)
  reply.u53(queue.dropped)
  reply.u53(state === undefined ? 0 : dateOf(oldestWaiting(state) ?? 0, state.calendar))
  reply.u53(state?.messages.bytes ?? 0)
  reply.u8(queue.isPaused ? 1 : 0)
}

function answerPeek(kind: number, state: QueueState, reader: ByteReader, reply: ByteWriter): void {
  const what = reader.u8()
  const after = reader.u53()
  const limit = Math.min(reader.u32(), MOST_PAGE_ENTRIES)
  const isMeant = state.messages.hasKey(kind === QUEUE_QUERY.peek ? undefined : reader.text(KEY_LIMIT_BYTES))
  expectQueryEnd(reader)
  if (what > 2) throw malformed(`a peek must ask for waiting (0), delayed (1) or dead (2) messages, got ${what}`)
  beginAnswer(reply, STATUS.ok)
  const start = reply.length
  reply.u32(0)
  let count = 0
  const died: number[] = []
  const list = what === 2 ? state.dead : state.live
  list.forEach(after, (slot) => {
    if (count >= limit || reply.length - start > MOST_PAGE_BYTES) return false
    if ((what !== 2 && liveStateOf(state, slot) !== PEEKED[what]) || !isMeant(slot)) return true
    encodeMessage(reply, state, slot)
    if (what === 2) died.push(diedOf(state, slot))
    count++
    return true
  })
  reply.patchU32(start, count)
  for (const time of died) reply.u53(time)
}

function diedOf({ messages, calendar }: QueueState, slot: number): LeaderMicros {
  return dateOf(messages.details.get(slot)?.died ?? 0, calendar)
}

function answerInspect(state: QueueState, reader: ByteReader, reply: ByteWriter): void {
  const id = reader.u53()
  expectQueryEnd(reader)
  const slot = state.locate(id)
  const result = state.results.get(id)?.value
  const isGone = slot === -1 && result === undefined
  beginAnswer(reply, isGone ? STATUS.absent : STATUS.ok, isGone && state.removals.has(state.name, id) ? WAS_REMOVED : 0)
  if (slot !== -1) {
    encodeMessage(reply, state, slot)
    reply.u53(diedOf(state, slot))
  } else if (result !== undefined) encodeDone(reply, id, result)
}

function answerFind(state: QueueState, reader: ByteReader, reply: ByteWriter): void {
  const name = reader.text(KEY_LIMIT_BYTES)
  expectQueryEnd(reader)
  const id = state.windows.get(name)?.id ?? state.dead.newest(name)
  beginAnswer(reply, id === 0 ? STATUS.absent : STATUS.ok, id)
}

/**
 * Answers with the number of a flow's children, and as many results or outcomes as fit; `absent` if the message is not
 * a flow.
 */
function answerChildren(kind: number, state: QueueState, reader: ByteReader, reply: ByteWriter): void {
  const id = reader.u53()
  const from = reader.u16()
  expectQueryEnd(reader)
  const flow = state.messages.details.get(state.locate(id))?.flow
  beginAnswer(reply, flow === undefined ? STATUS.absent : STATUS.ok)
  if (flow === undefined) return
  const start = reply.length
  reply.u16(flow.results.length)
  for (let child = from; child < flow.results.length && reply.length - start <= MOST_PAGE_BYTES; child++) {
    if (kind === QUEUE_QUERY.children) writeOptional(reply, flow.results[child])
    else writeOutcome(reply, flow.losses.get(child) ?? flow.results[child])
  }
}

function encodeMessage(reply: ByteWriter, state: QueueState, slot: number): void {
  const { messages } = state
  const id = messages.idOf(slot)
  const details = messages.details.get(slot)
  reply.u53(id)
  reply.u8(MESSAGE_STATES.indexOf(stateOf(state, slot)))
  reply.text(messages.keyOf(slot))
  reply.u32(messages.attempts.get(slot))
  reply.u53(dateOf(messages.timeOf(slot), state.calendar))
  reply.u53(dateOf(messages.dueOf(slot), state.calendar))
  reply.u8(messages.priorityOf(slot))
  reply.u8(details?.death ?? 0)
  reply.raw(messages.body(slot))
  writeOptional(reply, details?.firstError)
  writeOptional(reply, details?.lastError)
  writeOptional(reply, details?.progress)
  writeOptional(reply, state.results.get(id)?.value)
}

function stateOf(state: QueueState, slot: number): (typeof MESSAGE_STATES)[number] {
  return state.messages.has(slot, FLAG.dead) ? 'dead' : liveStateOf(state, slot)
}

/** The state of a message that is not dead. This reads nothing from the disk. */
function liveStateOf({ messages }: QueueState, slot: number): (typeof MESSAGE_STATES)[number] {
  if (messages.delayed.get(slot)) return 'delayed'
  return messages.place[slot] === PLACE.held ? 'leased' : 'waiting'
}

/** Encodes a finished message, of which only the result is known. */
function encodeDone(reply: ByteWriter, id: number, result: Uint8Array): void {
  reply.u53(id)
  reply.u8(MESSAGE_STATES.indexOf('done'))
  reply.text('')
  reply.u32(0)
  reply.u53(0)
  reply.u53(0)
  reply.u8(0)
  reply.u8(0)
  reply.u32(0)
  reply.u32(0)
  for (let left = 3; left > 0; left--) writeOptional(reply, undefined)
  writeOptional(reply, result)
}

export function countsOf({ live, delayed, order, dead }: QueueState): QueueCounts {
  return { waiting: live.size - delayed - order.held, delayed, leased: order.held, dead: dead.size }
}

/**
 * Finds since when the oldest waiting message is due; 0 if none waits. Looks at the first `most` messages, and returns
 * undefined if none of them waits.
 */
export function oldestWaiting(
  { live, delayed, order, messages }: QueueState,
  most: number = Number.POSITIVE_INFINITY,
): LeaderMicros | undefined {
  let waiting = Math.min(live.size - delayed - order.held, MOST_COMPARED)
  if (waiting <= 0) return 0
  let oldest = NEVER
  let left = most
  live.forEach(0, (slot) => {
    left--
    if (messages.place[slot] !== PLACE.inLine || messages.delayed.get(slot)) return left > 0
    oldest = Math.min(oldest, messages.dueOf(slot))
    // If this message was due when it got its id, all later ones were sent after that time.
    const isEarliest = messages.due.get(slot) === 0 && messages.editionOf(slot) === messages.idOf(slot)
    return --waiting > 0 && !isEarliest && left > 0
  })
  return oldest === NEVER ? undefined : oldest
}

export function totalOf(queues: Iterable<QueueState>): QueueCounts {
  const total = { ...NO_MESSAGES }
  for (const queue of queues) {
    const { waiting, delayed, leased, dead } = countsOf(queue)
    total.waiting += waiting
    total.delayed += delayed
    total.leased += leased
    total.dead += dead
  }
  return total
}

/** Returns the `limit` queues with the most messages, and how many these are. */
export function sizesOf(queues: Iterable<QueueState>, limit: number): Map<string, number> {
  let fullest: QueueState[] = []
  let least = -1
  for (const queue of queues) {
    if (sizeOf(queue) <= least) continue
    fullest.push(queue)
    if (fullest.length < 2 * limit) continue
    fullest = fullestOf(fullest, limit)
    least = sizeOf(fullest.at(-1))
  }
  return new Map(fullestOf(fullest, limit).map((queue) => [queue.name, sizeOf(queue)]))
}

function fullestOf(queues: readonly QueueState[], limit: number): QueueState[] {
  return [...queues].sort((a, b) => sizeOf(b) - sizeOf(a)).slice(0, limit)
}

function sizeOf(queue: QueueState | undefined): number {
  return queue === undefined ? 0 : queue.live.size + queue.dead.size
}
