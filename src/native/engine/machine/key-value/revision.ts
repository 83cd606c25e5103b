/** The rule by which a shard numbers its changes. The execution of an entry and its forecast share it. */

import type { LeaderMicros } from '../../../format/command/batch.ts'

/**
 * The latest time that becomes a revision. Revisions stay safe integers for centuries. A leader's clock beyond this
 * time is ignored.
 */
const LATEST_MICROS: LeaderMicros = 2 ** 53 - 2 ** 42

/** Returns the revision of a shard's next change. */
export function revisionAfter(revision: number, time: LeaderMicros): number {
  return Math.max(revision + 1, Math.min(time, LATEST_MICROS))
}
