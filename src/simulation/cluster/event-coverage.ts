/** Counts the rare events of nodes, so that a run can say which of them it has reached. */

import type { NodeId } from '../../base/identity.ts'
import type { NodeEvent } from '../../cluster/node/ports.ts'
import type { Coverage } from '../world/coverage.ts'

export function countEvent(coverage: Coverage, node: NodeId, event: NodeEvent): void {
  if (event.type === 'recovered' && event.node === node) coverage.reached('node-recovered')
  if (event.type === 'repaired') coverage.reached('replica-repaired')
  if (event.type === 'disconnected') coverage.reached('connection-lost')
  if (event.type === 'mended') coverage.reached('piece-mended')
  if (event.type === 'raft' && event.event.type === 'truncated') coverage.reached('tail-truncated')
}
