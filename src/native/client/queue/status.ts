/** Adds up the state of queues over all shards. */

import type { CallOptions, ConsumerStatus, NamedQueueStats, QueueStats } from '../../../contract/contract.ts'
import { mergeConsumers } from '../../../contract/convention/message.ts'
import {
  decodeOverview,
  encodeOverview,
  type OverviewAnswer,
  type StatsAnswer,
} from '../../format/command/queue-encode.ts'
import { writeConsumersRequest } from '../../format/wire/delivery.ts'
import type { Bodies } from '../route/body.ts'
import { type ListQuery, readList } from '../route/lists.ts'
import type { Router } from '../route/router.ts'

const OVERVIEW: ListQuery<OverviewAnswer> = {
  encode: encodeOverview,
  decode: decodeOverview,
  nameOf: ({ name }) => name,
}

interface Found {
  readonly stats: OverviewAnswer[]
  readonly consumers: ConsumerStatus[]
}

export function consumersOfAll(bodies: Bodies): Uint8Array {
  return bodies.write((writer) => writeConsumersRequest(writer, { queue: '' }))
}

/**
 * Reads the state of all queues.
 *
 * @param consumers the consumers of all queues, each with its `queue`
 */
export async function readOverview(
  router: Router,
  consumers: readonly (ConsumerStatus & { readonly queue?: string })[],
  now: number,
  options: CallOptions,
): Promise<readonly NamedQueueStats[]> {
  const queues = new Map<string, Found>()
  for (const stats of await readList(router, OVERVIEW, options)) {
    const found = queues.get(stats.name)
    if (found === undefined) queues.set(stats.name, { stats: [stats], consumers: [] })
    else found.stats.push(stats)
  }
  for (const { queue = '', ...consumer } of consumers) queues.get(queue)?.consumers.push(consumer)
  const all = Array.from(queues, ([name, found]) => ({
    name,
    ...sumOf(found.stats, mergeConsumers(found.consumers), now),
    isFull: found.stats.some(({ isFull }) => isFull),
  }))
  return all.sort((a, b) => (a.name < b.name ? -1 : 1))
}

/**
 * Adds up the state of a queue.
 *
 * @param all the state of the queue in each shard
 */
export function sumOf(all: readonly StatsAnswer[], consumers: readonly ConsumerStatus[], now: number): QueueStats {
  const sum = (of: (stats: StatsAnswer) => number): number => all.reduce((total, each) => total + of(each), 0)
  const oldest = Math.min(...all.map((each) => each.oldest || Number.POSITIVE_INFINITY))
  return {
    waiting: sum((each) => each.waiting),
    delayed: sum((each) => each.delayed),
    leased: sum((each) => each.leased),
    dead: sum((each) => each.dead),
    isPaused: all.some((each) => each.isPaused),
    oldestWaitingMs: Number.isFinite(oldest) ? Math.max(0, now - oldest / 1000) : 0,
    consumers,
  }
}
