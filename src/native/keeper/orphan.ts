/** Finds out that this node has outlived all data of its cluster, so that it only keeps new nodes from a restore. */

import type { Millis } from '../../base/time.ts'
import { pauseUnlessAborted } from '../../call/pause.ts'
import { type Ownership, RENEW_MS } from './ownership.ts'
import type { BackupPorts } from './ports.ts'

/** No cluster has this identity, so the record of this node's own cluster counts like any other. */
const NOBODY = 0

/**
 * Resolves with true when no node that is up has had a shard for `waitMs`, and the target has backups but no living owner.
 * So the other nodes are not just cut off. Resolves with false when the signal has aborted.
 */
export async function untilOrphaned(ports: BackupPorts, ownership: Ownership, waitMs: Millis): Promise<boolean> {
  const { clock, driver, signal } = ports
  const isAllGone = async (): Promise<boolean> => {
    const shards = (await driver.status({ signal })).groups.filter(({ shard }) => shard !== 'meta')
    return shards.length > 0 && shards.every(({ survivors }) => survivors?.length === 0)
  }
  const isOrphan = async (): Promise<boolean> =>
    (await isAllGone()) && (await ownership.vacancy(NOBODY, { signal })).history.length > 0 && (await isAllGone())
  for (let since = clock.now(); !signal.aborted; await pauseUnlessAborted(ports, RENEW_MS, signal)) {
    if (!(await isOrphan().catch(() => false))) since = clock.now()
    else if (clock.now() - since >= waitMs) return true
  }
  return false
}
