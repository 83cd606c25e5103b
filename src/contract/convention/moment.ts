/** Tells whether the results of reads need no second round to prove that they fit together (decision 126). */

import type { Absent, Place, StoredValue } from '../contract.ts'

/** A key of `transactions.read`. */
export interface SeenPlace extends Place {
  /** The result of a linearizable read that has ended before the call began. */
  readonly seen?: StoredValue | Absent
}

/** Whether two results for one key prove that it has not changed between them. */
export function isUnchanged(earlier: StoredValue | Absent | undefined, later: StoredValue | Absent): boolean {
  if (earlier === undefined) return false
  if (earlier.value !== undefined) return later.value !== undefined && later.revision === earlier.revision
  return later.value === undefined && later.shardRevision !== undefined && later.shardRevision === earlier.shardRevision
}

export function haveOneMoment(results: readonly (StoredValue | Absent)[]): boolean {
  return results.every(({ moment }) => moment !== undefined && moment === results[0]?.moment)
}
