/** Keeps programs away from the data while a new cluster restores its backup, and while one that stops makes its last. */

import { restoringReason } from '../../../../../contract/model/backup.ts'
import type { ClusterStatus } from '../../../../../contract/model/status.ts'
import { OPERATION, REPLY, type Request } from '../../../../format/wire/request.ts'
import { refusal } from '../../stream/refusal.ts'
import type { Source } from '../../stream/source.ts'
import type { BackupPort } from '../shared/ports.ts'

const WITHOUT_DATA: ReadonlySet<number> = new Set(
  (['ping', 'topology', 'status', 'inspect', 'measures', 'members', 'collect', 'join', 'credit', 'end'] as const).map(
    (name) => OPERATION[name],
  ),
)

const SEALED = 'the nodes of this cluster stop, and make their last backup: try again when new ones have started'

export function withBackups(status: ClusterStatus, backups: BackupPort | undefined): ClusterStatus {
  if (backups === undefined) return status
  const accepts = { strong: 'none', stale: 'none', eventual: false, paxos: false } as const
  return { ...status, backup: backups.status, ...(backups.isRestoring && { accepts }) }
}

/** Refuses a request that would read or write data, and returns whether it has. Clients ask again by themselves. */
export function holdBack(source: Source, { id, operation }: Request, backups: BackupPort | undefined): boolean {
  if (source.isOfBackups || WITHOUT_DATA.has(operation)) return false
  const reason = backups?.isRestoring === true ? restoringReason(backups.status) : SEALED
  source.reply(id, REPLY.refused, refusal('UNREACHABLE', reason))
  return true
}
