/** Lists messages in the order of time. Engines list them shard by shard, in the order of their ids. */

import type { InspectedQueueMessage as Message } from '../../../api/message/queue/inspected-message.ts'
import { badArgument, defined } from '../../../base/argument.ts'
import type { Clock, Millis } from '../../../base/time.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import type { MessageItem, MessagesAnswer } from '../schema/answer/queues.ts'
import { idOf, partsOf, type QueuePart, shardsOf } from '../service/messages.ts'
import { pageOf } from './page.ts'

/** How long a request reads messages to sort them. A longer list is sorted in sections. */
const SECTION_MS: Millis = 5000
/** More dead letters come in the order in which they were sent, for which a request need not read them all. */
const MOST_SORTED = 20_000
/** A cursor has the ids that enclose its section, and the rank and id of the last message of its page. */
const CURSOR = /^([\d.]*)~([\d.]*)~(?:(-?\d+(?:\.\d+)?)~([\d.]+))?$/

export interface Listing {
  readonly queue: QueuePart
  readonly state: 'waiting' | 'delayed' | 'leased' | 'dead'
  readonly after: string | undefined
  readonly limit: number
  /** Undefined if all messages fit. */
  readonly fits: ((message: Message) => boolean) | undefined
  readonly itemOf: (message: Message) => MessageItem
}

interface Place {
  readonly rank: number
  readonly id: string
}

type Placed = Place & { readonly message: Message }

/** Dead letters begin with the latest death, and other messages with the first that was sent. */
export async function pageByTime(
  listing: Listing,
  options: CallOptions,
  clock: Pick<Clock, 'now'>,
): Promise<MessagesAnswer> {
  const { queue, state, after, fits } = listing
  if (fits !== undefined) {
    const page = await sortedPage(listing, options, clock)
    return { ...page, ...defined({ isTotalMinimum: page.isOrderPartial }) }
  }
  const total = (await queue.stats(options))[state]
  // A list keeps the order of its first page.
  if (state === 'dead' && (after === undefined ? total <= MOST_SORTED : CURSOR.test(after)))
    return { ...(await sortedPage(listing, options, clock)), total }
  return { ...(await mergedPage(listing, options)), total, sortedBy: 'sentAt' }
}

/** Merges the first messages of all shards. The cursor has the last listed id of each shard. */
async function mergedPage(listing: Listing, options: CallOptions): Promise<Pick<MessagesAnswer, 'items' | 'next'>> {
  const { queue, state, after, limit } = listing
  if (after !== undefined && !/^[\d.,]+$/.test(after)) throw badCursor(after)
  const listed = new Map(after?.split(',').map((id) => [partsOf(id).shard, id]))
  const first = new FirstMessages(limit)
  for await (const shard of shardsOf((range) => queue.peek({ ...options, ...range, state }))) {
    let rank = 0
    const range = { state, limit: limit + 1, after: listed.get(shard) ?? idOf(shard, 0) }
    for await (const message of queue.peek({ ...options, ...range })) {
      if (partsOf(message.id).shard !== shard) break
      // A shard keeps its order even if its clock went back, or the cursor would skip messages.
      rank = Math.max(rank, message.sentAt)
      first.add({ rank, id: message.id, message })
    }
  }
  const { items, next: last } = await first.page(listing)
  for (const { id } of items) listed.set(partsOf(id).shard, id)
  return { items, ...(last && { next: [...listed.values()].join() }) }
}

/** Reads a whole section for each page, because messages die in any order. */
async function sortedPage(listing: Listing, options: CallOptions, clock: Pick<Clock, 'now'>): Promise<MessagesAnswer> {
  const { queue, state, after = '~~', limit, fits } = listing
  const [, from, known = '', rank, id] = CURSOR.exec(after) ?? []
  if (from === undefined) throw badCursor(after)
  const listed = id === undefined ? undefined : { rank: Number(rank), id }
  const first = new FirstMessages(limit)
  const end = clock.now() + SECTION_MS
  let [until, total] = [known, 0]
  for await (const message of queue.peek({ ...options, state, ...(from !== '' && { after: from }) })) {
    if (until !== '' && compareIds(message.id, until) > 0) break
    if (listed === undefined && clock.now() >= end) until = message.id
    if (fits?.(message) === false) continue
    total++
    const { sentAt, diedAt = sentAt } = message
    const placed = { rank: state === 'dead' ? -diedAt : sentAt, id: message.id, message }
    if (listed === undefined || compare(placed, listed) > 0) first.add(placed)
  }
  const { items, next: last } = await first.page(listing)
  const next = last === undefined ? until && `${until}~~` : `${from}~${until}~${last.rank}~${last.id}`
  return {
    items,
    total,
    sortedBy: state === 'dead' ? 'diedAt' : 'sentAt',
    ...(next !== '' && { next }),
    ...(from + until !== '' && { isOrderPartial: true }),
  }
}

/** Keeps the messages with the lowest places: those of a page, and one more. */
class FirstMessages {
  readonly #kept: Placed[] = []
  readonly #limit: number

  constructor(limit: number) {
    this.#limit = limit
  }

  add(placed: Placed): void {
    if (this.#kept.push(placed) > 2 * this.#limit) this.#kept.sort(compare).length = this.#limit + 1
  }

  /** `next` is the end of a page that further messages follow. */
  page({ itemOf }: Listing): Promise<{ readonly items: readonly MessageItem[]; readonly next?: Place }> {
    return pageOf(this.#kept.sort(compare), {
      limit: this.#limit,
      itemOf: ({ message }) => itemOf(message),
      cursorOf: (last) => last,
    })
  }
}

function compare(one: Place, other: Place): number {
  return one.rank - other.rank || compareIds(one.id, other.id)
}

function compareIds(one: string, other: string): number {
  const [left, right] = [partsOf(one), partsOf(other)]
  return (left.shard ?? 0) - (right.shard ?? 0) || left.number - right.number
}

function badCursor(after: string): Error {
  return badArgument('after', '`next` of the previous page with the same `order`', after)
}
