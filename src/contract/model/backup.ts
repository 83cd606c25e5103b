/** The state of the backups that a cluster makes by itself. */

import type { ErrorCode } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'

/** The backups that the option `backup` makes. */
export interface BackupStatus {
  /** The folder or the S3 address. */
  readonly target: string
  /** The time from one backup to the next. */
  readonly everyMs: Millis
  /** Whether calls wait, because a new cluster looks for its newest backup, or restores it. */
  readonly isRestoring: boolean
  /** The last good backup. It has all writes that are older than `ageMs`. Absent while the node knows of none. */
  readonly last?: { readonly name: string; readonly bytes: number; readonly ageMs: Millis }
  /** Why the last attempt to back up or to restore has failed. Absent if it has succeeded. */
  readonly failure?: { readonly code: ErrorCode; readonly message: string }
}

/** The age from which the last backup is too old. docs/observability/alerts.yml has the same rule. */
export function lateAfter(everyMs: Millis): Millis {
  return 2 * everyMs + 60_000
}

/** The reason in health checks. They need no token, so it does not name the target. */
export const RESTORING = 'RESTORING: the cluster has not restored its backup yet. See `troupe doctor`.'

/** Why a restoration has not begun. */
export const UNFOUNDED = 'this node has no cluster yet: start the other nodes that `join` or `founders` names'

/** Says why the calls of a new cluster wait. */
export function restoringReason({ target, failure }: BackupStatus): string {
  return failure === undefined
    ? `the cluster serves once it has restored the newest backup in ${target}, or has found none`
    : `the cluster cannot restore its backup (${failure.code}): ${failure.message}. To start without it, set \`restore=manual\``
}
