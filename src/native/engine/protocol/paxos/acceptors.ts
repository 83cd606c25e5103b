/** The acceptors of all registers. They change by joint quorums, and each change has its own epoch. */

import type { NodeId } from '../../../../base/identity.ts'
import type { WallMillis } from '../../../../base/time.ts'

/**
 * A node that stores registers. If it loses them, and so forgets its promises, it becomes another acceptor with a new
 * `life`.
 */
export interface Acceptor {
  readonly node: NodeId
  /** A random number that the node draws whenever its registers begin empty. */
  readonly life: number
}

/**
 * The acceptors of an epoch. While they change, `next` has the new ones, and a quorum needs a majority of both.
 * A cluster with stand-bys keeps both lists. Otherwise `next` is empty.
 */
export interface Acceptors {
  readonly epoch: number
  readonly present: readonly Acceptor[]
  readonly next: readonly Acceptor[]
  /** Whether `next` has all registers too, so that either list can go on alone. Default: false. */
  readonly isCopied?: boolean
  /**
   * Further acceptors, which count in no quorum. They get each change, so they can join a list without a copy. This needs
   * level 7. Default: none.
   */
  readonly learners?: readonly Acceptor[]
  /** At least the highest round of any register that was erased in earlier epochs. */
  readonly floor: number
}

/** The beginning of 2024. */
const FIRST_TIME: WallMillis = 1_704_067_200_000
const ROUNDS_PER_MS = 4
/** Leaves enough rounds whose revisions are safe integers. The clock reaches it in 2089. */
const HIGHEST_FIRST_FLOOR: number = 2 ** 43 - 2 ** 39

/**
 * The floor of the first acceptors. It follows the clock, so that a new cluster does not repeat the revisions that programs
 * remember of an earlier one, unless a register of that one had more than 4,000 rounds a second for its whole life.
 */
export function firstFloor(now: WallMillis): number {
  return Math.min(HIGHEST_FIRST_FLOOR, Math.max(0, Math.floor((now - FIRST_TIME) * ROUNDS_PER_MS)))
}

/** Whether the acceptors for which `has` is true are a quorum. */
export function isQuorum({ present, next }: Acceptors, has: (life: number) => boolean): boolean {
  return isMajority(present, has) && (next.length === 0 || isMajority(next, has))
}

/** The least number of nodes in a quorum; 0 without acceptors. */
export function quorumSize({ present, next }: Acceptors): number {
  const majorityOf = ({ length }: readonly Acceptor[]): number => (length === 0 ? 0 : Math.floor(length / 2) + 1)
  return Math.max(majorityOf(present), majorityOf(next))
}

/** All acceptors of the epoch, each once. */
export function allAcceptors({ present, next, learners }: Acceptors): readonly Acceptor[] {
  const listed = next.length === 0 ? present : [...present, ...next.filter(({ life }) => !hasLife(present, life))]
  return learners === undefined ? listed : [...listed, ...learners]
}

/** The lists that have all registers. */
export function completeLists({ present, next, isCopied }: Acceptors): readonly (readonly Acceptor[])[] {
  return isCopied ? [present, next] : [present]
}

/** Whether the registers are on their way to the next acceptors. */
export function isCopying({ next, isCopied }: Acceptors): boolean {
  return next.length > 0 && !isCopied
}

export function hasLife(acceptors: readonly Acceptor[], life: number): boolean {
  return acceptors.some((acceptor) => acceptor.life === life)
}

export function isMajority(acceptors: readonly Acceptor[], has: (life: number) => boolean): boolean {
  let count = 0
  for (const { life } of acceptors) if (has(life)) count++
  return count * 2 > acceptors.length
}
