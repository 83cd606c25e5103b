/** Decides which program should run which shard. All programs with the same list of candidates decide alike. */

import { hashText } from '../../../base/binary/hash.ts'

/** Stands in the place of the near shards of a program on a slow machine. */
export const SLOW = 0xffff_ffff

/**
 * Returns for each shard the candidates in their order: the first should run it, the next ones take over.
 *
 * Each shard ranks the candidates by a hash (rendezvous hashing), so that few shards move when a program comes or goes.
 * The first candidate is near the shard, if any is. No candidate is first in more than its even share of shards.
 * Slow candidates come last, unless all are slow.
 *
 * @param near the shards near each candidate; see `Shards.isNear`
 */
export function planOf(
  shards: number,
  candidates: readonly string[],
  near: ReadonlyMap<string, ReadonlySet<number>> = new Map(),
): readonly (readonly string[])[] {
  const well = candidates.filter((id) => near.get(id)?.has(SLOW) !== true)
  if (well.length > 0 && well.length < candidates.length) {
    const slow = candidates.filter((id) => !well.includes(id))
    return planOf(shards, well, near).map((ranked, shard) => [...ranked, ...rankedFor(shard, slow)])
  }
  const share = Math.ceil(shards / candidates.length)
  const taken = new Map<string, number>()
  const ranks = Array.from({ length: shards }, (_, shard) => rankedFor(shard, candidates))
  const firsts = new Map<number, string>()
  for (const isNearOnly of [true, false]) {
    for (const [shard, ranked] of ranks.entries()) {
      if (firsts.has(shard)) continue
      const isFit = (id: string): boolean => !isNearOnly || near.get(id)?.has(shard) === true
      const first = ranked.find((id) => isFit(id) && (taken.get(id) ?? 0) < share)
      if (first === undefined) continue
      firsts.set(shard, first)
      taken.set(first, (taken.get(first) ?? 0) + 1)
    }
  }
  return ranks.map((ranked, shard) => {
    const first = firsts.get(shard) ?? ''
    return [first, ...ranked.filter((id) => id !== first)]
  })
}

function rankedFor(shard: number, candidates: readonly string[]): readonly string[] {
  return candidates
    .map((id) => ({ id, score: hashText(`${shard} ${id}`) }))
    .sort((a, b) => b.score - a.score || (a.id < b.id ? -1 : 1))
    .map(({ id }) => id)
}
