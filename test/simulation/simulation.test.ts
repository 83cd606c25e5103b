import { describe, expect, test } from 'vitest'
import { SeededRandom } from '../../src/base/random.ts'
import { defineMap } from '../../src/entry/index.ts'
import { FAULTS, type FaultKind, simulateApplication } from '../../src/entry/simulation.ts'
import type { RareState } from '../../src/testing/simulation/world/coverage.ts'
import { drawScenario } from '../../src/testing/simulation/world/scenario.ts'
import { simulate } from '../workload/runner/simulate.ts'

/** Describes the result, with the command that replays a failure. */
const resultOf = (seed: number, failure: string | undefined): string =>
  failure === undefined ? 'all promises kept' : `${failure}\nreplay: npm run sim -- --seed ${seed} --trace`

describe('a simulated cluster keeps its promises', () => {
  // `test/smoke/workloads.test.ts` has the first two.
  const seeds = [3, 4, 5]
  test.each(seeds)('a cluster keeps all promises under the faults of seed %i', async (seed) => {
    const { failure } = await simulate({ seed, duration: '15s' })
    expect(resultOf(seed, failure)).toBe('all promises kept')
  })

  const kinds = FAULTS.map((kind) => [kind] as const)
  test.each(kinds)('a cluster keeps all promises under faults of the kind %s', async (kind: FaultKind) => {
    const { failure, history } = await simulate({ seed: 99, nodes: 3, faults: [kind], duration: '15s' })
    expect(resultOf(99, failure)).toBe('all promises kept')
    expect(history.operations.some(({ outcome }) => outcome === 'ok')).toBe(true)
  })
})

describe('a fault reaches the state for which it exists', () => {
  const states: readonly (readonly [FaultKind, RareState])[] = [
    ['pause', 'leader-slept'],
    ['full-disk', 'disk-full'],
    ['torn-page', 'page-unreadable'],
    ['brownout', 'start-interrupted'],
    ['direct-disk', 'stood-still'],
    ['members', 'members-changed'],
    ['resize', 'node-removed'],
  ]
  test.each(states)('the simulated fault %s brings a cluster into the state %s', async (fault, state) => {
    let count = 0
    for (let seed = 1; seed <= 12 && count === 0; seed++) {
      const { failure, coverage } = await simulate({
        seed,
        nodes: 3,
        faults: [fault, 'slow-disk'],
        duration: '40s',
      })
      expect(resultOf(seed, failure)).toBe('all promises kept')
      count += coverage[state]
    }
    expect(count).toBeGreaterThan(0)
  })
})

describe('a seed', () => {
  const run = (seed: number) => simulate({ seed, nodes: 3, duration: '10s', faults: FAULTS })

  test('the same seed gives the same trace and history, and another seed gives others', async () => {
    const [once, again, other] = [await run(5), await run(5), await run(6)]
    expect(again.traceHash).toBe(once.traceHash)
    expect(again.history.toJsonLines()).toBe(once.history.toJsonLines())
    expect(other.traceHash).not.toBe(once.traceHash)
  })

  test('the first hundred seeds draw every kind of fault', () => {
    const scenarios = Array.from({ length: 100 }, (_, at) => drawScenario(at + 1, {}, new SeededRandom(at + 1)))
    expect(new Set(scenarios.flatMap(({ faults }) => faults))).toEqual(new Set(FAULTS))
  })

  test('every operation succeeds in a run without faults', async () => {
    const { history, faults } = await simulate({ seed: 3, nodes: 3, faults: [], duration: '10s' })
    expect(faults).toBe(0)
    // Leave out the first two seconds, in which the cluster elects its leaders.
    const settled = history.operations.filter(({ invokedAt }) => invokedAt > 2e9)
    expect(settled.filter(({ outcome }) => outcome !== 'ok')).toEqual([])
    expect(settled.length).toBeGreaterThan(20)
  })
})

describe('an application of the user', () => {
  const counters = defineMap<number>('counters')

  test('an application runs on every node in virtual time, and again after its node has restarted', async () => {
    const starts = new Map<string, number>()
    const { ok, failure } = await simulateApplication(
      async (troupe, { node, start, signal, sleep }) => {
        starts.set(node, start)
        const map = troupe.map(counters)
        do {
          await map.set(node, start, { timeout: 60_000 })
          await sleep(100)
        } while (!signal.aborted)
        const found = await map.get(node, { timeout: 60_000 })
        if (found?.value !== start) throw new Error(`${node} reads ${found?.value} and wrote ${start}`)
      },
      { seed: 1, nodes: 3, shards: 2, duration: '30s', faults: ['crash'] },
    )
    expect(failure).toBeUndefined()
    expect(ok).toBe(true)
    expect([...starts.keys()].sort()).toEqual(['n1', 'n2', 'n3'])
    expect(Math.max(...starts.values())).toBeGreaterThan(1)
  })

  test('an application that rejects fails the simulation', async () => {
    const application = async () => Promise.reject(new Error('the till is short'))
    const { ok, failure } = await simulateApplication(application, { seed: 1, nodes: 1, faults: [], duration: '3s' })
    expect(ok).toBe(false)
    expect(failure).toContain('the till is short')
  })
})
