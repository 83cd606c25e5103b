import type { ConsumerStatus } from '../contract.ts'

/** Returns one status for each name: a consumer is known to every shard of its queue, and workers may share a name. */
export function mergeConsumers(all: readonly ConsumerStatus[]): readonly ConsumerStatus[] {
  const byName = new Map<string, ConsumerStatus>()
  for (const each of all) {
    const known = byName.get(each.consumer)
    byName.set(each.consumer, {
      consumer: each.consumer,
      lastPollMs: Math.min(each.lastPollMs, known?.lastPollMs ?? Number.POSITIVE_INFINITY),
      unsettled: each.unsettled + (known?.unsettled ?? 0),
      oldestUnsettledMs: Math.max(each.oldestUnsettledMs, known?.oldestUnsettledMs ?? 0),
    })
  }
  return [...byName.values()]
}
