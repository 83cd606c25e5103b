/** Follows the events of a simulated node: whether its data is complete, and which bugs and rare states they show. */

import type { NodeEvent } from '../../../native/engine/cluster/node/shared/ports.ts'
import type { Invariants } from '../check/invariants.ts'
import type { Coverage } from '../world/coverage.ts'
import type { Site } from './site.ts'

/** Returns the bug that the event reveals; undefined if there is none. */
export function noteEvent(site: Site, event: NodeEvent, invariants: Invariants): unknown {
  if (event.type === 'recovered' && event.node === site.name) noteCaughtUp(site, invariants)
  if (event.type === 'outdated' && event.node === site.name) site.isOutdated = true
  if (event.type === 'evacuated' && !site.isRestored) return event.error
  if (event.type === 'page-restored' && !site.isRestored) return `${site.id} has a damaged page in ${event.file}`
  if (event.type === 'damaged') {
    // No power failure may cost a block of a snapshot. A repair would hide that bug.
    if (event.error.details.isInSnapshot !== undefined && !site.isRestored) return event.error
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

/** Counts the rare events of nodes, so that a run can say which of them it has reached. */
export function countEvent(coverage: Coverage, { id, name }: Site, event: NodeEvent): void {
  const isTwin = id !== name
  if (event.type === 'recovered' && event.node === name) coverage.reached('node-recovered')
  if (event.type === 'spread' || event.type === 'gathered') coverage.reached(`work-${event.type}`)
  if (event.type === 'repaired') coverage.reached('replica-repaired')
  if (event.type === 'damaged' && event.error.details.isInSnapshot === true) coverage.reached('block-damaged')
  if (event.type === 'disconnected') coverage.reached('connection-lost')
  if (event.type === 'connected' && isTwin) coverage.reached('twin-connected')
  if (event.type === 'piece-repaired') coverage.reached('piece-mended')
  if (event.type === 'raft' && event.event.type === 'truncated') coverage.reached('tail-truncated')
}

/**
 * Returns the bug that an event reveals; undefined if there is none.
 *
 * @param mayFail whether the node has a broken disk or no power
 */
function bugOf(event: NodeEvent, mayFail: boolean): unknown {
  switch (event.type) {
    // The simulated network damages nothing.
    case 'malformed':
      return event.error
    case 'failed':
      return mayFail ? undefined : event.error
    // An error with a log index means that the replica has diverged. A repair would hide that bug.
    case 'damaged':
      return event.error.details.index === undefined ? undefined : event.error
    case 'undecided':
      return `the replicas of group ${event.group} have different states at entry ${event.index}`
    // The move is repeated, which would hide the bug in its copy.
    case 'keys-moved':
      return event.outcome === 'differs'
        ? `shard ${event.to} got a wrong copy of keys of shard ${event.from}`
        : undefined
    default:
      return undefined
  }
}
