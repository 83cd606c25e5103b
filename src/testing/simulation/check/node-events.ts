/** Recognises the events of a node that only a bug can cause. */

import type { NodeEvent } from '../../../native/engine/cluster/node/shared/ports.ts'

/**
 * Returns the bug that an event reveals; undefined if there is none.
 *
 * @param mayFail whether the node has a broken disk or no power
 */
export function bugOf(event: NodeEvent, mayFail: boolean): unknown {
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
