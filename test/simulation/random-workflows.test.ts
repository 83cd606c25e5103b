/** Seeds of the workload `runs`, which draws the code of its workflows. */

import { expect, test } from 'vitest'
import { simulateRuns } from '../workload/runs/simulate.ts'

const SEEDS = Array.from({ length: 40 }, (_, at) => at + 1)

test.each(SEEDS)('random workflows keep the five rules of runs under the faults of seed %i', async (seed) => {
  const { failure } = await simulateRuns(seed)
  expect(failure, `npm run sim -- --workload runs --seed ${seed} --trace`).toBeUndefined()
})

test.each([114, 131, 696, 1443, 2416, 2614])(
  'the timeout of a suspect waits for the step of another suspect (seed %i)',
  async (seed) => {
    expect((await simulateRuns(seed)).failure).toBeUndefined()
  },
)

test.each([
  ["a run's timeout ends its wait for a signal that it has sent", 331],
  ['a drain waits for a step that runs again after a conflict', 1832],
  ['a fork whose answer is lost succeeds, although it has continued as new', 2602],
  ['a detached start waits in its queue if the parent dies and no program takes it', 3690],
])('%s (seed %i)', async (_, seed) => {
  expect((await simulateRuns(seed)).failure).toBeUndefined()
})

test('a seed of random workflows repeats its events', async () => {
  const first = await simulateRuns(7)
  expect(first.faults).toBeGreaterThan(0)
  expect((await simulateRuns(8)).traceHash).not.toBe(first.traceHash)
  expect(await simulateRuns(7)).toEqual(first)
})
