/** Counts the rare events of nodes, so that a run can say which of them it has reached. */

import type { NodeEvent } from '../../../native/engine/cluster/node/shared/ports.ts'
import type { Coverage } from '../world/coverage.ts'
import type { Site } from './site.ts'

export function countEvent(coverage: Coverage, { id, name }: Site, event: NodeEvent): void {
  const isTwin = id !== name
  if (event.type === 'recovered' && event.node === name) coverage.reached('node-recovered')
  if (event.type === 'repaired') coverage.reached('replica-repaired')
  if (event.type === 'disconnected') coverage.reached('connection-lost')
  if (event.type === 'connected' && isTwin) coverage.reached('twin-connected')
  if (event.type === 'mended') coverage.reached('piece-mended')
  if (event.type === 'raft' && event.event.type === 'truncated') coverage.reached('tail-truncated')
}
