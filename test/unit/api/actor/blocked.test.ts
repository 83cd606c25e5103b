import { expect, test } from 'vitest'
import type { ProcessSelf } from '../../../../src/api/actor/process/plain.ts'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import { openRemoteWorld } from './remote-world.ts'

const counter = defineActor('counter', { state: () => 0, handlers: { get: () => 1 } })
const cart = defineEntity('cart', { state: () => ({ n: 0 }), handlers: { add: ({ state }) => ++state.n } })
const jobs = defineQueue<number>('jobs')

test('each kind of wait accepts a reply that it finds only after its event loop was blocked beyond the timeout', async () => {
  const { cluster, open, settled } = await openRemoteWorld()
  const [{ troupe, driver }, far] = [open('n1'), open('n2', [cart]).troupe]
  await settled(far.actors.register('counter', await far.spawn(counter)))
  const actor = await settled(troupe.actors.lookup<typeof counter>('counter'))
  const held = await settled(far.lock('door'))
  await settled(troupe.entity(cart, 'a').add())
  const { id } = await settled(troupe.queue(jobs).send(1))
  const options = { timeout: 500 }
  let receiving: ProcessSelf | undefined
  const receiver = await troupe.spawn(async (self: ProcessSelf) => {
    receiving = self
    await new Promise(() => {})
  })
  await settled(troupe.actors.register('receiver', receiver))
  const there = await settled(far.actors.lookup('receiver'))
  const early = {
    lock: troupe.lock('door', options),
    latch: troupe.latch('go', 1).wait(options),
    result: troupe.queue(jobs).result(id, options),
    receive: receiving?.receive(undefined, options),
  }
  await cluster.run(50)
  const waits = {
    ...early,
    map: troupe.map(defineMap('m')).set('k', 1, options),
    actor: actor?.with(options).call.get(),
    entity: troupe.entity(cart, 'a').with(options).add(),
    lookup: troupe.actors.lookup('counter', options),
  }
  const ends = Object.entries(waits).map(([name, wait]) =>
    Promise.resolve(wait).then(
      () => [],
      () => [name],
    ),
  )
  await cluster.run(0.01)
  void cluster.computerOf(driver).block(900)
  there?.send('hello')
  far.queue(jobs).work((_, { result }) => result(1))
  const done = Promise.all([held.release(), far.latch('go', 1).countDown()])
  await cluster.run(900)
  await done
  expect((await settled(Promise.all(ends))).flat()).toEqual([])
})
