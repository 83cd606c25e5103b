/** Describes for people and tools which consumers a shard has, and which messages they hold. */

import type { Millis } from '../../../../base/time.ts'
import type { ConsumerStatus } from '../../../../contract/model/status.ts'
import type { HeldFacts, HeldPage } from '../../../format/wire/delivery.ts'
import type { Consumer, Lease } from './consumer.ts'

/** The most messages in one answer of `heldFacts`. */
const PAGE_LIMIT = 1000

/**
 * Describes the consumers of a queue.
 *
 * @param queue `''` for all queues: each consumer then comes with its `queue`
 */
export function consumerFacts(
  queue: string,
  consumers: Iterable<Consumer>,
  leases: Iterable<Lease>,
  now: Millis,
): readonly ConsumerStatus[] {
  const oldest = new Map<Consumer, Lease>()
  for (const lease of leases) if (!oldest.has(lease.consumer)) oldest.set(lease.consumer, lease)
  return Array.from(consumers, (consumer) => ({
    ...consumer.facts(now, oldest.get(consumer)),
    ...(queue === '' ? { queue: consumer.queue } : {}),
  }))
}

/** Returns the messages of a queue that consumers hold, in the order of their ids. */
export function heldFacts(
  queue: string,
  { after, limit }: HeldPage,
  leases: Iterable<Lease>,
  now: Millis,
): readonly HeldFacts[] {
  const held: Lease[] = []
  for (const lease of leases) if (lease.consumer.queue === queue && lease.sentId > after) held.push(lease)
  const page = held.sort((a, b) => a.sentId - b.sentId).slice(0, Math.min(limit, PAGE_LIMIT))
  return page.map(({ sentId, attempt, consumer, begunAt }) => ({
    id: sentId,
    attempt,
    consumer: consumer.name,
    ...(begunAt === undefined ? {} : { begunMs: now - begunAt }),
  }))
}
