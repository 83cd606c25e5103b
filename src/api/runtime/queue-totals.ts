/**
 * Keeps the counters of queues from falling, which Prometheus would take for a restart. A node adds up the counters of
 * its shards, and forgets those of one shard when it loads a snapshot of the shard or gives up its replica.
 */

import { setNewest } from '../../base/collection/set-newest.ts'
import type { QueueTraffic } from '../../contract/model/measures.ts'

/** How many queues are remembered: those that a node names now, and twice as many that it has named before. */
const MOST_QUEUES = 3_000
const FIELDS = ['sent', 'acknowledged', 'failed'] as const

interface Known {
  readonly measured: Readonly<QueueTraffic>
  readonly total: Readonly<QueueTraffic>
}

export class QueueTotals {
  /** The queue that was measured least recently is the first. */
  readonly #known = new Map<string, Known>()

  /** Adds the growth since the last measurement to the totals of a queue, and returns them. */
  update(queue: string, { sent, acknowledged, failed }: Readonly<QueueTraffic>): Readonly<QueueTraffic> {
    const measured = { sent, acknowledged, failed }
    const before = this.#known.get(queue) ?? { measured, total: measured }
    const total = { ...before.total }
    for (const field of FIELDS) total[field] += Math.max(0, measured[field] - before.measured[field])
    setNewest(this.#known, queue, { measured, total }, MOST_QUEUES)
    return total
  }
}
