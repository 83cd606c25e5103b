/** Finds backups that fail or are late, and a restoration that programs wait for. */

import type { ClusterStatus } from '../../../contract/contract.ts'
import { lateAfter, restoringReason, UNFOUNDED } from '../../../contract/model/backup.ts'
import type { Problem } from '../schema/answer/cluster.ts'

export function backupProblems({
  backup,
  members,
}: Pick<ClusterStatus, 'backup' | 'members'>): readonly Omit<Problem, 'since'>[] {
  if (backup === undefined) return []
  const { isRestoring, failure, last, everyMs, target } = backup
  if (isRestoring)
    return [
      {
        code: 'RESTORING',
        severity: failure === undefined ? 'warning' : 'error',
        message: `${members.length === 0 ? `The restoration waits, because ${UNFOUNDED}` : `Calls wait: ${restoringReason(backup)}`}.`,
      },
    ]
  if (failure !== undefined)
    return [
      { code: 'BACKUP_FAILED', severity: 'error', message: `The backups report ${failure.code}: ${failure.message}.` },
    ]
  if (last === undefined || last.ageMs <= lateAfter(everyMs)) return []
  const message = `The last good backup is older than two intervals. Check the speed of ${target}, or raise \`every\`.`
  return [{ code: 'BACKUP_LATE', severity: 'warning', message }]
}
