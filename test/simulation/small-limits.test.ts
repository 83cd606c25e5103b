import { expect, test } from 'vitest'
import { simulateWorkload, type WorkloadName } from '../workload/runner/simulate-workload.ts'

const workloads: readonly WorkloadName[] = ['mixed', 'queue', 'topic']

test.each(workloads)('the workload %s finds no broken promise when shards have small limits', async (workload) => {
  const { failure, scenario } = await simulateWorkload({ workload, seed: 2, small: true, duration: '5s' })
  expect(failure).toBeUndefined()
  expect(scenario.limits?.queues).toBeLessThan(10)
})
