/** Follows the events of a simulated node, to know whether its data is complete. */

import type { NodeEvent } from '../../../native/engine/cluster/node/shared/ports.ts'
import type { Invariants } from '../check/invariants.ts'
import { bugOf } from '../check/node-events.ts'
import type { Site } from './site.ts'

/** Returns the bug that the event reveals; undefined if there is none. */
export function noteEvent(site: Site, event: NodeEvent, invariants: Invariants): unknown {
  if (event.type === 'recovered' && event.node === site.name) noteCaughtUp(site, invariants)
  if (event.type === 'outdated' && event.node === site.name) site.isOutdated = true
  if (event.type === 'damaged') {
    site.isOutdated = true
    invariants.restored(site.id)
  }
  if (event.type === 'repaired' && site.running?.node.isWhole === true && !site.isCopy) noteCaughtUp(site, invariants)
  if (event.type === 'raft' && event.event.type === 'forgot' && !site.isRestored)
    return `${site.id} lost entries of group ${event.group} that it had confirmed`
  return bugOf(event, site.isBroken || site.computer.isOff)
}

/** Notes that a node has everything again that its disk may have lost. */
export function noteCaughtUp(site: Site, invariants: Invariants): void {
  site.isOutdated = site.isCopy = false
  invariants.recovered(site.id)
}
