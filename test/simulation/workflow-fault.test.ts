/** Workflows on a simulated cluster whose programs and nodes crash, stand still, or lose answers. */

import { expect, test } from 'vitest'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import { defineMap, defineWorkflow, fixedDelay, type StepContext, type WorkflowRun } from '../../src/entry/index.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { backUp, restored, SHARDS } from './backup-scene.ts'
import { Scene } from './scene.ts'

const counts = defineMap<number>('counts')

async function count({ get, set }: StepContext, name: string): Promise<void> {
  set(counts, name, ((await get(counts, name)) ?? 0) + 1)
}

/** Starts a program with the workflow `w`, whose code gets the program's computer. */
function startProgram(scene: Scene, name: string, code: (run: WorkflowRun, computer: Computer) => Promise<unknown>) {
  const { cluster } = scene
  const computer = new Computer(cluster.queue, name)
  const workflow = defineWorkflow('w', (run) => code(run, computer), { runs: { concurrency: 2 } })
  const ports = { clock: computer, scheduler: computer, random: cluster.fork() }
  const troupe = createTroupe({ driver: cluster.connect(computer, cluster.nodes), ...ports, workflows: [workflow] })
  return { computer, troupe, runs: troupe.workflow(workflow) }
}

function wait(computer: Computer, duration: number): Promise<void> {
  return new Promise((resolve) => void computer.at(computer.now() + duration, resolve))
}

async function countsOf(scene: Scene, ...names: string[]): Promise<unknown[]> {
  const map = scene.application().troupe.map(counts)
  return scene.settled(Promise.all(names.map(async (name) => (await map.get(name))?.value)))
}

async function twoSteps(run: WorkflowRun, computer: Computer): Promise<string[]> {
  const step = (name: string) =>
    run.step(
      name,
      async (context) => {
        await count(context, name)
        await wait(computer, 1000)
        return computer.name
      },
      { maxAttempts: 1 },
    )
  return [await step('a'), await step('b')]
}

test.each(['loses its power', 'is suspended'])(
  '3: a step whose program %s commits once, in the next program',
  async (fault) => {
    const scene = await Scene.begin()
    const first = startProgram(scene, 'first', twoSteps)
    await scene.settled(first.runs.start(undefined, { id: 'a' }))
    await scene.pass(1500)
    if (fault === 'is suspended') first.computer.pause()
    else first.computer.powerOff()
    const run = startProgram(scene, 'second', twoSteps).runs.run('a')
    expect(await scene.settled(run.result())).toEqual(['first', 'second'])
    first.computer.resume()
    await scene.pass(3000)
    expect(await countsOf(scene, 'a', 'b')).toEqual([1, 1])
    scene.close()
  },
)

test.each([1000, 5000, 30_000])(
  'a step that blocks the event loop for %i ms commits once, and its run ends',
  async (duration) => {
    const scene = await Scene.begin()
    const code = (run: WorkflowRun, computer: Computer) =>
      run.step('compute', (context) => computer.block(duration).then(() => count(context, 'a')), { maxAttempts: 1 })
    startProgram(scene, 'first', code)
    startProgram(scene, 'second', code)
    await scene.pass(3000)
    const run = await scene.settled(scene.application().troupe.workflow('w').start(undefined, { timeout: 100_000 }))
    await scene.settled(run.result())
    expect(await countsOf(scene, 'a')).toEqual([1])
    scene.close()
  },
)

test('8: attempts and their pauses outlast a loss of power of all nodes and programs', async () => {
  const scene = await Scene.begin()
  const attempts: number[][] = []
  const code = (run: WorkflowRun) =>
    run.step('try', ({ attempt }) => Promise.reject(new Error(`${attempts.push([attempt, scene.now])}`)), {
      maxAttempts: 2,
      retry: fixedDelay(20_000),
    })
  const first = startProgram(scene, 'first', code)
  await scene.settled(first.runs.start(undefined, { id: 'a' }))
  await scene.pass(1000)
  first.computer.powerOff()
  for (const node of scene.cluster.nodes) scene.cluster.crash(node)
  for (const node of scene.cluster.nodes) scene.cluster.restart(node)
  await expect(scene.settled(startProgram(scene, 'second', code).runs.run('a').result())).rejects.toThrow('2')
  expect(attempts.map(([attempt, at = 0]) => [attempt, Math.round((at - (attempts[0]?.[1] ?? 0)) / 1000)])).toEqual([
    [1, 0],
    [2, 20],
  ])
  scene.close()
})

test('10: each signal is taken once while leaders crash and their answers are lost', async () => {
  const scene = await Scene.begin({ delayMs: 5 })
  const code = async (run: WorkflowRun) => {
    const heard: unknown[] = []
    while (heard.length < 12) {
      heard.push(await run.signal('n'))
      await run.step('count', (context) => count(context, 'a'))
    }
    return heard
  }
  const run = await scene.settled(startProgram(scene, 'first', code).runs.start())
  for (let at = 0; at < 12; at++) {
    const sent = run.signal('n', at, { timeout: 60_000 })
    await scene.pass(3 * at)
    if (at % 2 === 1) await scene.restart(scene.leader, 1000)
    await scene.settled(sent)
  }
  expect([await scene.settled(run.result()), await countsOf(scene, 'a')]).toEqual([[...Array(12).keys()], [12]])
  scene.close()
})

test('runs that execute, sleep or stand in line go on after a restore', async () => {
  const scene = await Scene.begin({ shards: SHARDS })
  const code = async (run: WorkflowRun, computer: Computer) => {
    await run.step('large', (context) => count(context, run.id).then(() => 'x'.repeat(5000)))
    await (run.id === 'sleeps' ? run.sleep(30_000) : run.step('slow', () => wait(computer, 30_000)))
    return computer.name
  }
  const ids = ['executes', 'sleeps', 'queues']
  const { runs } = startProgram(scene, 'first', code)
  for (const id of ids) await scene.settled(runs.start(undefined, { id }))
  await scene.pass(1000)
  const next = await restored(await backUp(scene))
  scene.close()
  const second = startProgram(next, 'second', code).runs
  expect(await next.settled(Promise.all(ids.map((id) => second.run(id).result())))).toEqual(ids.map(() => 'second'))
  expect(await countsOf(next, ...ids)).toEqual([1, 1, 1])
  next.close()
})

test.for([1000, 5000, 30_000])(
  'runs with a limit commit each step once if their only program stands still for %i ms',
  { tags: 'long' },
  async (duration) => {
    const scene = await Scene.begin()
    const { runs, computer } = startProgram(scene, 'only', twoSteps)
    const started = await scene.settled(Promise.all(['a', 'b', 'c'].map((id) => runs.start(undefined, { id }))))
    await scene.pass(1500)
    computer.pause()
    await scene.pass(duration)
    computer.resume()
    await scene.settled(Promise.all(started.map((run) => run.result())))
    expect(await countsOf(scene, 'a', 'b')).toEqual([3, 3])
    scene.close()
  },
)
