import { expect, test } from 'vitest'
import { testSeeds } from '../../../../../seeds.ts'
import { checkLinearizable } from '../../../../../workload/check/linearizability.ts'
import { Run } from './run.ts'

/** Between them, these seeds find all planted bugs of `test/canary/register-canaries.mjs`. */
const SEEDS = [1, 2, 5, 10, 13]

testSeeds(
  'deleted Paxos registers do not return when a node comes back whose place another one has taken',
  20,
  (seeds) => {
    for (const seed of seeds) {
      const run = new Run(seed, true)
      run.execute()
      expect(checkLinearizable(run.history.operations), `seed ${seed}`).toMatchObject({ verdict: 'linearizable' })
    }
  },
)

testSeeds('Paxos registers stay linearizable while learners join the acceptors with what they have', 10, (seeds) => {
  for (const seed of seeds) {
    const run = new Run(seed, true)
    run.hasLearner = true
    run.scene.isHurried = seed % 2 === 0
    run.execute()
    expect(checkLinearizable(run.history.operations), `seed ${seed}`).toMatchObject({ verdict: 'linearizable' })
  }
})

test('Paxos registers stay linearizable while nodes crash, lose connections and replace each other', {
  tags: 'long',
}, () => {
  for (const seed of SEEDS) {
    const run = new Run(seed)
    run.execute()
    expect(checkLinearizable(run.history.operations), `seed ${seed}`).toMatchObject({ verdict: 'linearizable' })
  }
})
