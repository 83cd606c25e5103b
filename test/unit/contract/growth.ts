/** Measures whether the memory of a driver grows with the number of names that a program has used. */

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

const NAMES = 4000

/** Returns how many bytes stay in memory for each name that was used and is used no more. */
export async function bytesPerName(use: (name: string) => Promise<unknown>): Promise<number> {
  setFlagsFromString('--expose-gc')
  const collect: () => void = runInNewContext('gc')
  const run = async (from: number): Promise<number> => {
    for (let at = from; at < from + NAMES; at++) await use(`name-${at}`)
    collect()
    return process.memoryUsage().heapUsed
  }
  // Test files share the heap, which can take a single step for other reasons. A leak shows in each round.
  const growths: number[] = []
  for (let round = 1, before = await run(0); round <= 3; round++) {
    const after = await run(round * NAMES)
    growths.push(after - before)
    before = after
  }
  return Number(growths.toSorted((one, other) => one - other)[1]) / NAMES
}
