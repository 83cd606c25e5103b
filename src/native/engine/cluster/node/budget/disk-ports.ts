/** Connects the budget of a node's disk to the other parts of the node. */

import type { NodeId } from '../../../../../base/identity.ts'
import type { Holding } from '../../../host/log-device.ts'
import type { Groups } from '../../group/groups.ts'
import type { Snapshotter } from '../../snapshot/snapshotter.ts'
import type { Readiness } from '../contact/readiness.ts'
import type { ReviewTimer } from '../review-timer.ts'
import type { NodePorts } from '../shared/ports.ts'
import { DiskBudget } from '../store/disk-budget.ts'

interface NodeParts extends NodePorts {
  readonly self: NodeId
  readonly groups: Groups
  readonly snapshotter: Snapshotter
  readonly readiness: Readiness
  readonly reviews: ReviewTimer
  /** Returns the local stores of the node. */
  stores(): readonly Holding[]
  state(node: NodeId): string
}

export function newDiskBudget(parts: NodeParts): DiskBudget {
  const { self, groups, snapshotter, readiness, reviews } = parts
  const counts = (node: NodeId): boolean => parts.state(node) !== 'down' && groups.members.includes(node)
  return new DiskBudget({
    node: parts,
    self,
    holdings: () => [...Array.from(groups.all.values(), (group) => snapshotter.holdingOf(group)), ...parts.stores()],
    fullPeers: () => (readiness.full.length === 0 ? readiness.full : readiness.full.filter(counts)),
    hurry(isFull) {
      readiness.isDiskFull = isFull
      reviews.after(0)
    },
  })
}
