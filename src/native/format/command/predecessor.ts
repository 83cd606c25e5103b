/**
 * A command may name its *predecessor*: an earlier command of its session, which the shard must have taken before. If it
 * has not, the command gets the status `early`, and changes nothing. See decision 87.
 *
 * Such a command has a small number in the place of `acknowledged`. Its bits, from the highest: `[sequence - acknowledged
 * 12, needsRoom 1, sequence - predecessor 12]`. It needs a dated session and level 5. Below that level, it is `malformed`.
 */

import { type CommandHead, type Envelope, FIRST_DATED } from './command.ts'

const DISTANCES = 2 ** 12
const NEEDS_ROOM = DISTANCES
const ACKNOWLEDGED = 2 * DISTANCES

export interface Predecessor {
  /** 0 if the command names none. */
  sequence: number
  /** Whether the client sends the predecessor again after `full`, so that this reply does not count as taken. */
  needsRoom: boolean
}

/** Whether the shard is certain to take a command that is on its way through the log. */
export type WillTake = (session: number, sequence: number) => boolean

/** Returns the number that stands in the place of `acknowledged`. All sequences lie within the window of the session. */
export function naming({ sequence, acknowledged }: Envelope, predecessor: number, needsRoom: boolean): number {
  return (sequence - acknowledged) * ACKNOWLEDGED + (needsRoom ? NEEDS_ROOM : 0) + (sequence - predecessor)
}

/** Moves the predecessor from a head into `found`, and gives the head its `acknowledged`. Returns whether it had one. */
export function takePredecessor(head: CommandHead, found: Predecessor): boolean {
  const { sequence, acknowledged: bits } = head
  const isNamed = sequence >= FIRST_DATED && bits < DISTANCES * ACKNOWLEDGED && bits % DISTANCES > 0
  found.sequence = isNamed ? sequence - (bits % DISTANCES) : 0
  if (!isNamed) return false
  found.needsRoom = (bits & NEEDS_ROOM) !== 0
  head.acknowledged = sequence - Math.floor(bits / ACKNOWLEDGED)
  return true
}
