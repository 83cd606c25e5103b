/** The log of a group as a node finds it at its start. */

import type { RecoveredGroup } from '../../host/log-device.ts'
import { type LogPosition, ORIGIN } from '../../protocol/core.ts'

/** The empty log of a group that has no replica on this node. */
export const EMPTY: RecoveredGroup = { term: 0, vote: undefined, start: ORIGIN, log: [], configurations: [] }

/**
 * Whether the log has the last entry that the snapshot covers. The log lacks the entry if the node crashed just after
 * it installed the snapshot, or if the snapshot holds entries that were committed before this node had them on disk.
 * The log begins anew then, because its later entries may have been overwritten on other replicas.
 */
export function reaches({ start, log }: RecoveredGroup, applied: LogPosition): boolean {
  if (applied.index === start.index) return true
  return log[applied.index - start.index - 1]?.term === applied.term
}
