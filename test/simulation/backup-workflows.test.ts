import { expect, test } from 'vitest'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import { defineWorkflow, type Troupe, type WorkflowDefinition } from '../../src/entry/index.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { backUp, restored, SHARDS } from './backup-scene.ts'
import { Scene } from './scene.ts'

function programIn({ cluster }: Scene, ...workflows: WorkflowDefinition[]): Troupe {
  const computer = new Computer(cluster.queue, 'shop')
  const driver = cluster.connect(computer, cluster.nodes)
  return createTroupe({ driver, clock: computer, scheduler: computer, random: cluster.fork(), workflows })
}

test('restored runs keep their histories, timers, children and signals, and repeat no finished step', async () => {
  const executed: string[] = []
  const parcel = defineWorkflow('parcel', async (run) => {
    await run.sleep(20_000)
    return 'delivered'
  })
  const order = defineWorkflow('order', async (run) => {
    // The long result moves the history to a page of its own.
    const { length } = await run.step('reserve', () => {
      executed.push(run.id)
      return 'x'.repeat(10_000)
    })
    return [length, await run.child(parcel, undefined), await run.signal('confirmed')]
  })
  const ids = ['a', 'b', 'c', 'd']
  const scene = await Scene.begin({ shards: SHARDS })
  const first = programIn(scene, order, parcel).workflow(order)
  await scene.settled(Promise.all(ids.map((id) => first.startAndSignal(id, undefined, 'confirmed', id))))
  await scene.pass(3000)
  expect(executed.toSorted()).toEqual(ids)

  const next = await restored(await backUp(scene), {}, 10_000)
  const second = programIn(next, order, parcel).workflow(order)
  const results = await next.settled(Promise.all(ids.map((id) => second.run(id).result())))
  expect(results).toEqual(ids.map((id) => [10_000, 'delivered', id]))
  expect(executed).toHaveLength(ids.length)
})

test('a fresh history and a child that a restore repeats have the same ids, random numbers and idempotency keys', async () => {
  const payment = defineWorkflow('payment', async (run) => [
    run.id,
    run.uuid(),
    await run.step('pay', ({ idempotencyKey }) => idempotencyKey),
  ])
  const order = defineWorkflow('order', async (run, isDue: boolean) =>
    isDue ? run.child(payment) : run.signal('due').then(() => run.continueAsNew(true)),
  )
  const scene = await Scene.begin({ shards: SHARDS })
  const first = await scene.settled(programIn(scene, order, payment).workflow(order).start(false))
  const next = await restored(await backUp(scene), {}, 10_000)
  const second = programIn(next, order, payment).workflow(order).run(first.id)
  const pay = (run: typeof first) => run.signal('due').then(() => run.result())
  expect(await next.settled(pay(second))).toEqual(await scene.settled(pay(first)))
})
