/** Limits how fast a new replica gets the snapshot of its group. */

import { META_GROUP, type NodeId } from '../../../../base/identity.ts'
import type { Group } from '../group/group.ts'
import type { MovePace } from '../group/pace.ts'
import type { SnapshotPace } from './exchange.ts'

/** Returns the limit for a snapshot that begins now; undefined unless it goes to a learner of a shard's group. */
export function snapshotPace(pace: MovePace, group: Group | undefined, to: NodeId): SnapshotPace | undefined {
  if (group === undefined || group.id === META_GROUP || !group.core.configuration.learners.includes(to)) return
  const { core } = group
  const begun = core.last.index
  return { pace, owed: () => (pace.rules.isPaused ? 0 : 2 * core.bytes(begun, core.last.index)) }
}
