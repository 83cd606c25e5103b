/** Divides a random test into a quick test with a tenth of its work, and a long test with the rest. */

import { test } from 'vitest'

const QUICK_SHARE = 0.1

/** Tests the seeds from 1 to `count`. */
export function testSeeds(name: string, count: number, run: (seeds: readonly number[]) => unknown): void {
  const seeds = Array.from({ length: count }, (_, at) => at + 1)
  const quick = Math.ceil(count * QUICK_SHARE)
  test(name, () => run(seeds.slice(0, quick)))
  test(`${name} (more seeds)`, { tags: 'long' }, () => run(seeds.slice(quick)))
}

/** Tests a property of fast-check, which draws its own seeds, `count` times. */
export function testRuns(name: string, count: number, run: (numRuns: number) => unknown): void {
  testSeeds(name, count, (seeds) => run(seeds.length))
}
