/** Seeds of the workload `workflows`, whose orders end in each possible way. */

import { expect, test } from 'vitest'
import type { FaultKind } from '../../src/entry/simulation.ts'
import type { RunCall } from '../workload/check/workflows.ts'
import { simulateWorkload } from '../workload/runner/simulate-workload.ts'

test.each<[string, number, readonly FaultKind[]]>([
  ['programs are killed and suspended', 12, ['kill', 'stall']],
  ['nodes crash and are cut off', 15, ['crash', 'partition', 'kill']],
])('each run ends once, has its effects once and keeps its limits while %s', async (_, seed, faults) => {
  const options = { workload: 'workflows', seed, faults, nodes: 3, shards: 2, duration: '12s' } as const
  const { failure, history, faults: injected } = await simulateWorkload(options)
  expect(failure).toBeUndefined()
  expect(injected).toBeGreaterThan(1)
  const ends = new Set((history as readonly RunCall[]).flatMap(({ state }) => state ?? []))
  expect(ends.size).toBeGreaterThan(1)
})
