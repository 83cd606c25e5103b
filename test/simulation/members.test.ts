import { expect, test } from 'vitest'
import { simulate } from '../workload/runner/simulate.ts'

/** Seeds with five nodes whose options concern members; see `optionsOf` in `src/testing/simulation/world/scenario.ts`. */
const SEEDS = [9, 19, 29, 39, 49, 59]

test.each(SEEDS)(
  'calls stay linearizable while replicas move, and while nodes hand over their shards, are replaced and stay away (seed %i)',
  async (seed) => {
    const { failure } = await simulate({
      seed,
      nodes: 5,
      clients: 4,
      duration: '40s',
      faults: ['transfer', 'crash', 'partition', 'replacement', 'clock'],
    })
    expect(failure).toBeUndefined()
  },
)
