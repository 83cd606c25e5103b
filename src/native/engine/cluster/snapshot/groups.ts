/** The snapshotter and the imager use these functions to measure groups, and to contain a failed write. */

import { isTroupeError } from '../../../../base/error.ts'
import type { GroupId } from '../../../../base/identity.ts'
import type { Group } from '../group/group.ts'

export function isRunning({ failure, isStopped }: Group): boolean {
  return failure === undefined && !isStopped
}

export function logBytesOf(groups: ReadonlyMap<GroupId, Group>): number {
  let bytes = 0
  for (const { core } of groups.values()) bytes += core.bytes(0, core.last.index)
  return bytes
}

/** Returns the size of the node's log, plus one for each read. `Portions` counts a node as busy while this grows. */
export function activityOf(groups: ReadonlyMap<GroupId, Group>): number {
  let activity = logBytesOf(groups)
  for (const { readCount } of groups.values()) activity += readCount
  return activity
}

/**
 * Writes the state of a machine by this function. Returns undefined if the function fails, because such a failure stops
 * only this group.
 */
export function writable<Part>(group: Group, write: () => Part): Part | undefined {
  try {
    return write()
  } catch (error) {
    if (isTroupeError(error)) throw error
    group.fail('its snapshot cannot be written', error)
    return undefined
  }
}
