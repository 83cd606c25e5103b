/**
 * Detects that a peer's data directory was replaced by an older copy. Each start of a node, its incarnation, has a
 * random number, which its directory keeps. Peers remember the number of the last start. If a directory does not have
 * this number, the directory is an older copy.
 */

import type { Past } from '../../../wire/introduction.ts'

export interface Incarnation {
  readonly node: string
  readonly generation: number
  /** The random number of this start. */
  readonly start: number
}

/**
 * Returns what to remember after a node's introduction: the same array if nothing is new, or undefined if the node's
 * directory is an older copy and the node does not know. The start of a node that knows this is remembered as usual,
 * because the node's own directory has a note of it.
 */
export function meetIncarnation(
  remembered: readonly Incarnation[],
  node: string,
  past: Past,
): readonly Incarnation[] | undefined {
  const start = past.starts.at(-1)
  if (start === undefined) return remembered
  const last = remembered.find((known) => known.node === node)
  if (last !== undefined && !past.isOutdated && !knows(past, last)) return
  if (last?.generation === past.generation && last.start === start) return remembered
  const others = remembered.filter((known) => known !== last)
  return [...others, { node, generation: past.generation, start }]
}

/**
 * Whether a data directory has this start of its node. A start before those that the directory lists is assumed to be
 * known.
 */
function knows({ generation, starts }: Past, last: Incarnation): boolean {
  if (last.generation > generation) return false
  const at = starts.length - 1 - (generation - last.generation)
  return at < 0 || starts[at] === last.start
}
