import type { QueueCounts } from '../../../../contract/model/measures.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { PLACE } from './messages.ts'
import type { QueueState } from './state.ts'

export const NO_MESSAGES: QueueCounts = { waiting: 0, delayed: 0, leased: 0, dead: 0 }

export function countsOf({ live, delayed, order, dead }: QueueState): QueueCounts {
  return { waiting: live.size - delayed - order.held, delayed, leased: order.held, dead: dead.size }
}

/**
 * Finds when the oldest waiting message was sent; 0 if none waits; undefined if it is not among the first `most`
 * messages.
 */
export function oldestWaiting(
  { live, delayed, order, messages }: QueueState,
  most: number = Number.POSITIVE_INFINITY,
): LeaderMicros | undefined {
  if (live.size <= delayed + order.held) return 0
  let oldest: LeaderMicros | undefined
  let left = most
  live.forEach(0, (slot) => {
    const isWaiting = messages.place[slot] === PLACE.inLine && !messages.delayed.get(slot)
    if (isWaiting) oldest = messages.timeOf(slot)
    left--
    return !isWaiting && left > 0
  })
  return oldest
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
