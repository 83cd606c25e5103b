import { isTroupeError } from '../../base/error.ts'
import type { CallOptions, NamedQueueStats, QueueAdmin } from '../../contract/contract.ts'

/**
 * Asks for all queues at once, or for one after the other if the engine, or a node of an older version, cannot tell all
 * at once.
 */
export async function allQueueStats(admin: QueueAdmin, options: CallOptions): Promise<readonly NamedQueueStats[]> {
  try {
    if (admin.overview !== undefined) return await admin.overview(options)
  } catch (error) {
    if (!isTroupeError(error, 'UNSUPPORTED')) throw error
  }
  const found: NamedQueueStats[] = []
  for (const { name } of await admin.queues(options)) found.push({ name, ...(await admin.stats(name, options)) })
  return found
}
