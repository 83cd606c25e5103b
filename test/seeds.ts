/** Divides a random test into a quick test with a tenth of its work, and a long test with the rest. */

import { expect, test } from 'vitest'

const QUICK_SHARE = 0.1

/** Tests the seeds from 1 to `count`. */
export function testSeeds(name: string, count: number, run: (seeds: readonly number[]) => unknown): void {
  const seeds = Array.from({ length: count }, (_, at) => at + 1)
  const quick = Math.ceil(count * QUICK_SHARE)
  const parts = [
    { title: name, tags: [], part: seeds.slice(0, quick) },
    { title: `${name} (more seeds)`, tags: ['long'], part: seeds.slice(quick) },
  ]
  for (const { title, tags, part } of parts)
    test(title, { tags }, async () => {
      expect(part, 'the seeds of this test').not.toEqual([])
      await run(part)
    })
}

/** Tests a property of fast-check `count` times. property-seed.ts chooses its seed. */
export function testRuns(name: string, count: number, run: (numRuns: number) => unknown): void {
  testSeeds(name, count, (seeds) => run(seeds.length))
}
