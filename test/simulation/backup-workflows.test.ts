import { expect, test } from 'vitest'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import {
  defineUpdate,
  defineWorkflow,
  type Troupe,
  type WorkflowDefinition,
  type WorkflowRun,
} from '../../src/entry/index.ts'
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
  const pay = (run: typeof first) => run.signal('due', undefined, { deduplicate: 'once' }).then(() => run.result())
  expect(await next.settled(pay(second))).toEqual(await scene.settled(pay(first)))
})

test('after a restore, a repeated step keeps its idempotency key, and all that follows from new inputs gets new ones', async () => {
  const keys = new Map<string, string[]>()
  const charge = (run: WorkflowRun, name: string): Promise<void> => {
    const note = (what: string, key: string): void => void keys.set(what, [...(keys.get(what) ?? []), key])
    return run.step('charge', ({ idempotencyKey }) => note(name, idempotencyKey), {
      undo: (_, { idempotencyKey }) => note(`undo after ${name}`, idempotencyKey),
    })
  }
  const buy = defineUpdate<undefined, void>('buy')
  const payment = defineWorkflow('payment', (run) => charge(run, 'child'))
  const approval = defineWorkflow('approval', async (run) => {
    await run.signal('buy')
  })
  const flows: Record<string, (run: WorkflowRun) => Promise<unknown>> = {
    repeat: (run) => run.sleep(60_000).then(() => charge(run, 'repeat')),
    signal: (run) =>
      run
        .signal('buy')
        .then(() => charge(run, 'signal'))
        .then(() => Promise.reject(new Error('sold out'))),
    update: (run) => {
      run.handle(buy, () => charge(run, 'update'))
      return run.sleep(60_000)
    },
    child: (run) => run.signal('buy').then(() => run.child(payment)),
    result: (run) => run.child(approval, undefined, { id: 'a' }).then(() => charge(run, 'result')),
    renewal: (run) => run.signal('buy').then(() => run.continueAsNew('renewed')),
    renewed: (run) => charge(run, 'renewed'),
    sender: (run) => run.signal('buy').then(() => run.send({ workflow: 'shop', id: 'receiver' }, 'sent')),
    receiver: (run) => run.signal('sent').then(() => charge(run, 'receiver')),
  }
  const shop = defineWorkflow('shop', async (run, flow: string) => flows[flow]?.(run))
  const ids = Object.keys(flows).filter((id) => id !== 'renewed')
  const scene = await Scene.begin({ shards: SHARDS })
  const first = programIn(scene, shop, payment, approval)
  await scene.settled(Promise.all(ids.map((id) => first.workflow(shop).start(id, { id }))))
  await scene.pass(1000)
  const backup = await backUp(scene)
  const goOn = async (place: Scene, troupe: Troupe): Promise<void> => {
    const runs = ids.map((id) => troupe.workflow(shop).run(id))
    await place.settled(Promise.all([troupe.workflow(approval).run('a'), ...runs].map((run) => run.signal('buy'))))
    await place.settled(troupe.workflow(shop).run('update').update(buy))
    await place.settled(Promise.allSettled(runs.map((run) => run.result())))
  }
  await goOn(scene, first)
  const next = await restored(backup, {}, 10_000)
  await goOn(next, programIn(next, shop, payment, approval))
  expect(Object.fromEntries([...keys].map(([name, seen]) => [name, [seen.length, new Set(seen).size]]))).toEqual({
    repeat: [2, 1],
    ...Object.fromEntries(
      ['signal', 'undo after signal', 'update', 'child', 'result', 'renewed', 'receiver'].map((name) => [name, [2, 2]]),
    ),
  })
})
