import { describe, expect, test } from 'vitest'
import { defineMap } from '../../src/entry/index.ts'
import { History } from '../workload/check/history.ts'
import { checkLinearizable } from '../workload/check/linearizability.ts'
import { simulate } from '../workload/runner/simulate.ts'
import { Scene, type SceneOptions } from './scene.ts'

/** Every tenth seed of the simulation lets leaders answer reads under a lease. */
const SEEDS = Array.from({ length: 12 }, (_, at) => 10 * at + 9)

describe('the simulation', () => {
  test.each(SEEDS)(
    "reads that rely on the leader's lease are linearizable while clocks run at most a twentieth too fast or too slow (seed %i)",
    async (seed) => {
      const { failure } = await simulate({
        seed,
        nodes: 3,
        shards: 1,
        clients: 6,
        duration: '30s',
        faults: ['clock', 'partition', 'pause', 'crash', 'restart'],
      })
      expect(failure).toBeUndefined()
    },
  )
})

const counters = defineMap<number>('counters')

test('an isolated leader whose clock is slow answers no read once the other nodes, whose clocks are fast, have accepted a write', async () => {
  const first = await Scene.begin({ seed: 9 })
  const slow = first.leader
  const clockRates = first.cluster.nodes.map((node) => (node === slow ? 0.95 : 1.05))
  first.close()
  const scene = await Scene.begin({ seed: 9, clockRates })
  const { leader, followers, cluster } = scene
  expect(leader).toBe(slow)
  const near = scene.application([leader]).troupe.map(counters)
  const far = scene.application(followers).troupe.map(counters)
  let written = 0
  let answers = 0
  let isOver = false
  const write = async (): Promise<void> => {
    for (let at = 1; !isOver; at++) {
      const isWritten = await far.set('c', at, { timeout: 400 }).then(
        () => true,
        () => false,
      )
      if (isWritten) written = at
    }
  }
  const read = async (): Promise<void> => {
    while (!isOver) {
      const least = written
      const found = await near.get('c', { timeout: 20 }).catch(() => undefined)
      if (found === undefined) continue
      answers++
      expect(found.value, 'the value after the last acknowledged write').toBeGreaterThanOrEqual(least)
    }
  }
  const done = Promise.all([write(), read()])
  await scene.pass(1000)
  for (const other of followers) {
    cluster.network.cut(leader, other)
    cluster.network.cut(other, leader)
  }
  const before = written
  await scene.pass(6000)
  isOver = true
  await scene.settled(done)
  expect(answers).toBeGreaterThan(100)
  expect(written).toBeGreaterThan(before + 100)
  scene.close()
})

/** Starts a cluster with leases, in which the clocks of the leader and of the followers run at these rates. */
async function withClocks([leader, ...followers]: readonly number[], options: SceneOptions = {}): Promise<Scene> {
  const first = await Scene.begin({ ...options, seed: 9 })
  const preferred = first.leader
  const clockRates = first.cluster.nodes.map((node) => (node === preferred ? leader : followers.pop()) ?? 1)
  first.close()
  const scene = await Scene.begin({ ...options, seed: 9, clockRates })
  await scene.pass(10_000)
  expect(scene.leader).toBe(preferred)
  return scene
}

const DELAY_MS = 20

/** Reads twenty times at the leader, and counts the reads that took a second round trip, to the other nodes. */
async function slowReads(scene: Scene): Promise<number> {
  const map = scene.application([scene.leader]).troupe.map(counters)
  await scene.settled(map.get('c'))
  let slow = 0
  for (let read = 0; read < 20; read++) {
    const begun = scene.now
    await scene.settled(map.get('c'))
    if (scene.now - begun > 3 * DELAY_MS) slow++
  }
  return slow
}

test.each([
  { rates: [1, 1, 1], asks: 'no' },
  { rates: [0.97, 1.03, 1.03], asks: 'no' },
  { rates: [0.85, 1, 1], asks: 'every' },
  { rates: [1.15, 1, 1], asks: 'every' },
  { rates: [1, 1, 1.15], asks: 'every' },
])('with clocks at the rates $rates, the leader asks a majority for $asks read', async ({ rates, asks }) => {
  const scene = await withClocks(rates, { delayMs: DELAY_MS })
  expect(await slowReads(scene)).toBe(asks === 'no' ? 0 : 20)
  scene.close()
})

test('the leader uses its lease again when the node with the wrong clock has stopped', async () => {
  const scene = await withClocks([1, 1.3, 1], { delayMs: DELAY_MS })
  const { cluster } = scene
  const wrong = cluster.nodes.filter((_, at) => cluster.scenario.clockRates[at] !== 1)
  for (const node of wrong) cluster.redeploy(node, 60_000)
  await scene.pass(15_000)
  expect(await slowReads(scene)).toBe(0)
  scene.close()
})

test('when clocks drift far beyond the bound of leases, reads at an isolated leader stay linearizable', async () => {
  const scene = await withClocks([0.5, 1.5, 1.5])
  const { leader, followers, cluster } = scene
  const near = scene.application([leader]).troupe.map(counters)
  const far = scene.application(followers).troupe.map(counters)
  const history = new History()
  const nanos = (): number => scene.now * 1e6
  let isOver = false
  const write = async (): Promise<void> => {
    for (let value = 1; !isOver; value++) {
      const operation = history.invoke(value, 'c', { type: 'set', value: `${value}`, expected: undefined }, nanos())
      const reply = { type: 'written', revision: Number((await far.set('c', value)).revision) } as const
      Object.assign(operation, { outcome: 'ok', returnedAt: nanos(), reply })
    }
  }
  const read = async (): Promise<void> => {
    while (!isOver) {
      const operation = history.invoke(0, 'c', { type: 'get' }, nanos())
      const found = await near.get('c', { timeout: 20 }).catch(() => undefined)
      const reply = found && { type: 'present', value: `${found.value}`, revision: Number(found.revision) }
      Object.assign(operation, { outcome: found ? 'ok' : 'failed', returnedAt: nanos(), reply })
    }
  }
  const done = Promise.all([write(), read()])
  await scene.pass(200)
  for (const other of followers) cluster.network.hangUp(leader, other)
  await scene.pass(2)
  scene.split([leader])
  const cutAt = nanos()
  await scene.pass(2000)
  isOver = true
  await scene.settled(done)
  const answered = history.operations.filter(({ outcome }) => outcome === 'ok')
  expect(answered.filter(({ call }) => call.type === 'get').length).toBeGreaterThan(20)
  expect(answered.filter(({ call, invokedAt }) => call.type === 'set' && invokedAt > cutAt).length).toBeGreaterThan(20)
  expect(checkLinearizable(history.operations).verdict).toBe('linearizable')
  scene.close()
})
