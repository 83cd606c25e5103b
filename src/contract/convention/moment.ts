/** Tells whether the results of reads need no second round to prove that they fit together (decision 126). */

import type { Absent, Place, Revision, StoredValue } from '../contract.ts'

/** A key of `transactions.read`. */
export interface SeenPlace extends Place {
  /** The revision that a linearizable read has found before the call began. */
  readonly seen?: Revision
}

export function haveOneMoment(results: readonly (StoredValue | Absent)[]): boolean {
  return results.every(({ moment }) => moment !== undefined && moment === results[0]?.moment)
}
