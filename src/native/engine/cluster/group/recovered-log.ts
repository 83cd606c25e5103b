/** The log of a group as a node finds it at its start. */

import type { GroupId } from '../../../../base/identity.ts'
import type { LogDevice, RecoveredGroup } from '../../host/log-device.ts'
import { type LogPosition, ORIGIN } from '../../protocol/core.ts'
import { type ConfigurationEntry, decodeConfiguration } from '../../protocol/raft/configuration.ts'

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

/** Returns the changes of a group's members that its log has after a position. */
export function changesAfter(
  log: Pick<LogDevice, 'entries'>,
  id: GroupId,
  { index: after }: LogPosition,
  recovered: RecoveredGroup,
): readonly ConfigurationEntry[] {
  return recovered.configurations
    .filter((index) => index > after)
    .flatMap((from) => log.entries(id, { from, until: from + 1, bytes: 0 }))
    .map(({ index, payload }) => ({ index, configuration: decodeConfiguration(payload) }))
}
