import { expect, test } from 'vitest'
import { sizeOf } from '../campaign.ts'
import { grayCaseOf, simulateGray } from '../workload/gray.ts'

/** The first nine seeds have one fault each. In seed 253, no peer hears the leader for seconds. */
const SEEDS = new Set([...Array(sizeOf('gray-simulation', 9)).keys(), 253])
const CASES = [...SEEDS].map((seed) => ({ seed, ...grayCaseOf(seed) }))

test.each(CASES)(
  'the healthy ones of $nodes nodes are fast again 15 s after the fault $fault began: seed $seed',
  async ({ seed }) => {
    expect((await simulateGray(seed)).failure, `npm run sim -- --workload gray --seed ${seed}`).toBeUndefined()
  },
)
