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
  const before = await run(0)
  return ((await run(NAMES)) - before) / NAMES
}
