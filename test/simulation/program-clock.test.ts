/** Runs workflows and entities in programs whose clocks are wrong. */

import { afterEach, beforeEach, expect, test } from 'vitest'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import type { TroupeParts } from '../../src/api/runtime/parts.ts'
import { required } from '../../src/base/assert.ts'
import { defineEntity, defineWorkflow, type WorkflowRun } from '../../src/entry/index.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { Scene } from './scene.ts'

const HOURS = 5 * 3_600_000
const NAP_MS = 40_000
let scene: Scene
let programs = 0

beforeEach(async () => {
  scene = await Scene.begin({ shards: 2 })
})
afterEach(() => scene.close())

const nap = defineWorkflow(
  'nap',
  (run: WorkflowRun<{ poke: true; never: true }>) => {
    const end = (name: string): Promise<number> => run.step(name, () => scene.now)
    return Promise.all([
      run.sleep(NAP_MS).then(() => end('slept')),
      run.signal('never', { timeout: NAP_MS }).catch(() => end('waited')),
      run.signal('poke'),
    ])
  },
  { timeout: 2 * NAP_MS, retention: NAP_MS },
)

/** Starts a program that uses only the first node. */
function program(error: number, more: Pick<TroupeParts, 'entities' | 'workflows'> = { workflows: [nap] }) {
  const { cluster } = scene
  const computer = new Computer(cluster.queue, `program-${++programs}`)
  computer.stepWall(error)
  const ports = { clock: computer, scheduler: computer, random: cluster.fork(), ...more }
  return { computer, troupe: createTroupe({ driver: cluster.connect(computer, cluster.nodes.slice(0, 1)), ...ports }) }
}

/** Wakes the run, and expects its waits to end on time, and its result to be kept. */
async function expectOnTime(began: number): Promise<void> {
  const run = scene.application().troupe.workflow(nap).run('a')
  await scene.settled(run.signal('poke', true))
  await scene.pass(began + 1.5 * NAP_MS - scene.now)
  const [slept, waited] = await scene.settled(run.result({ timeout: 1000 }))
  for (const end of [slept, waited]) {
    expect(Number(end) - began).toBeGreaterThanOrEqual(NAP_MS)
    expect(Number(end) - began).toBeLessThan(NAP_MS + 5000)
  }
}

test.each([
  [0, HOURS],
  [0, -HOURS],
  [HOURS, 0],
  [-HOURS, 0],
])('a run waits its time if it moves from a clock that is %i ms off to one that is %i ms off', async (one, other) => {
  expect.hasAssertions()
  scene.cluster.stepClock(required(scene.cluster.nodes[0], 'a node'), one + other)
  const [began, first] = [scene.now, program(one)]
  await scene.settled(first.troupe.workflow(nap).start(undefined, { id: 'a' }))
  await scene.pass(2000)
  await scene.settled(first.troupe.close())
  program(other)
  await expectOnTime(began)
})

test.each([HOURS, -HOURS])('a run waits its time if the clock of its program steps by %i ms', async (step) => {
  expect.hasAssertions()
  const [began, { troupe, computer }] = [scene.now, program(0)]
  await scene.settled(troupe.workflow(nap).start(undefined, { id: 'a' }))
  await scene.pass(2000)
  computer.stepWall(step)
  await expectOnTime(began)
})

test.each([HOURS, -HOURS])('a run waits its time if a client starts it whose clock is %i ms off', async (error) => {
  expect.hasAssertions()
  const began = scene.now
  await scene.settled(program(error, {}).troupe.workflow(nap).start(undefined, { id: 'a' }))
  program(0)
  await expectOnTime(began)
})

test.each([HOURS, -HOURS])('the cron of an entity keeps its pace in a program that is %i ms off', async (error) => {
  let rings = 0
  const alarm = defineEntity('alarm', {
    state: () => ({}),
    handlers: {
      set: (self) => self.setTimer('ring', { cron: '* * * * *' }),
      ring: () => {
        rings++
      },
    },
  })
  await scene.settled(
    program(error, { entities: [alarm] })
      .troupe.entity(alarm, 'a')
      .set(),
  )
  await scene.pass(120_000)
  expect(rings).toBe(2)
})

test('the cron of an entity skips the times that the cluster jumps over', async () => {
  scene.close()
  scene = await Scene.begin({ nodes: 1, shards: 1 })
  let rings = 0
  const alarm = defineEntity('alarm', {
    state: () => ({}),
    handlers: {
      set: (self) => self.setTimer('ring', { cron: '* * * * *' }),
      ring: () => {
        rings++
      },
    },
  })
  const { troupe } = program(HOURS, { entities: [alarm] })
  await scene.settled(troupe.entity(alarm, 'a').set())
  for (const node of scene.cluster.nodes) scene.cluster.stepClock(node, HOURS)
  // The cluster follows its clocks after ten minutes. The program compares its own shortly before.
  await scene.pass(590_000)
  await scene.settled(troupe.entity(alarm, 'a').set())
  rings = 0
  await scene.pass(120_000)
  expect(rings).toBeGreaterThanOrEqual(2)
  expect(rings).toBeLessThanOrEqual(4)
})
