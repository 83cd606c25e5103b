/**
 * Joins adjacent parts of a watch that are in one shard, as after a merge. Parts are joined only at the same position,
 * so that no change is missed or repeated.
 */

import type { WatchPart } from './layout.ts'
import type { ShardWatch } from './shard-watch.ts'

/** Adjacent watches, and the part that can take their place. */
export interface Join {
  readonly old: readonly ShardWatch[]
  readonly part: WatchPart
}

/** Asks for the positions of a watch and its neighbours together. Those that are up to date get the same answer. */
export function align(all: readonly ShardWatch[], one: ShardWatch): void {
  const near = withNeighbours(all, one)
  if (near.length > 1) for (const shardWatch of near) shardWatch.askProgress()
}

/** Returns undefined if no neighbour has the position of this watch. */
export function joinOf(all: readonly ShardWatch[], one: ShardWatch): Join | undefined {
  const old = withNeighbours(all, one).filter(({ through }) => through === one.through)
  const [first, last] = [old[0] ?? one, old.at(-1) ?? one]
  return first === last ? undefined : { old, part: { ...first.part, until: last.part.until, after: one.through } }
}

/** Returns a watch with its neighbours that the same shard has accepted, in the order of their keys. */
function withNeighbours(all: readonly ShardWatch[], one: ShardWatch): readonly ShardWatch[] {
  const at = all.indexOf(one)
  return all.slice(Math.max(0, at - 1), at + 2).filter(({ part, wasOpen }) => wasOpen && part.shard === one.part.shard)
}
