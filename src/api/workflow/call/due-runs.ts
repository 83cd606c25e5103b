/** Finds out whether a workflow has work for this program that no message stands for. */

import type { CallOptions } from '../../../contract/contract.ts'
import { endOfPrefix } from '../../data/key.ts'
import type { EntityRouter } from '../../entity/call/router.ts'
import { INDEX, indexPrefix, summaryOf } from '../history/index-entry.ts'
import type { RunStore } from '../history/store.ts'

/** Describes some of that work. The owner of a shard finds its interrupted runs, so each shard must have had one. */
export async function dueRuns(
  store: RunStore,
  router: EntityRouter,
  options: CallOptions,
): Promise<string | undefined> {
  const { workflow } = store
  const { entity, parts, network } = router
  const { directory } = network
  const division = await router.division()
  const ownedHere = (shard: number) => router.ownership?.ownedShards[shard]
  for (const shard of division.inEffect) {
    const failure = router.ownership?.failureOf(shard)
    if (failure !== undefined) throw failure.error
    const isOpen = ownedHere(shard)?.residents.isRecovering ?? directory.ownerOf(entity, shard) === undefined
    if (isOpen) return `a shard of workflow '${workflow}' waits for its owner`
  }
  const from = indexPrefix(workflow, 'running')
  const scan = { ...options, reverse: false, limit: Number.POSITIVE_INFINITY }
  for await (const entry of parts.driver.maps.scan(INDEX, { from, until: endOfPrefix(from) }, scan)) {
    const { id } = summaryOf(entry)
    const shard = division.shardOf(id)
    const other = directory.keeperOf(entity, id) ?? (ownedHere(shard) ? undefined : directory.ownerOf(entity, shard))
    if (other === undefined || parts.activity?.follows(workflow, id) !== false) return `${store.nameOf(id)} is running`
  }
  return undefined
}
