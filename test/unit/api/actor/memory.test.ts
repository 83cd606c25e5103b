import { expect, test } from 'vitest'
import type { ActorRef } from '../../../../src/api/actor/process/actor-ref.ts'
import type { Program } from '../../../../src/api/actor/process/program.ts'
import { targetOf } from '../../../../src/api/actor/process/reference.ts'
import type { RemoteProcess } from '../../../../src/api/actor/remote/remote-process.ts'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import { isCollected } from '../../../collected.ts'
import { openWorld } from '../message/world.ts'
import { openRemoteWorld } from './remote-world.ts'

const quiet = defineActor('quiet', { state: () => 0, handlers: {} })

test('actors that each spawn a successor and end do not stay in memory', async () => {
  const { troupe } = openWorld()
  let first: WeakRef<object> | undefined
  const runner = defineActor('runner', {
    state: () => {
      const state = {}
      first ??= new WeakRef(state)
      return state
    },
    handlers: {
      pass: (self): Promise<ActorRef> => {
        self.stop()
        return self.spawn(runner)
      },
    },
  })
  let last: ActorRef = await troupe.spawn(runner)
  for (let passed = 0; passed < 3; passed++) last = (await last.call.pass?.()) as ActorRef
  expect(first !== undefined && (await isCollected(first))).toBe(true)
  await last.stop()
})

test('a program forgets another one that has left as soon as no reference to its actors remains', {
  tags: 'long',
}, async () => {
  const { open, settled, cluster } = await openRemoteWorld()
  const [near, far] = [open('n1').troupe, open('n2').troupe]
  const { id } = await settled(far.spawn(quiet))
  await settled(far.actors.programs())
  const found = [...(await settled(near.actors.find(id)))]
  const connection = new WeakRef((targetOf(found[0] as ActorRef, 'actor') as RemoteProcess).carrier)
  await settled(far.close())
  await cluster.run(3000)
  found.length = 0
  expect(await isCollected(connection)).toBe(true)
  await settled(near.close())
})

test('a program counts a limited number of types of actors by name', async () => {
  const { troupe } = openWorld()
  for (let customer = 0; customer < 1100; customer++)
    await troupe.spawn(defineActor(`customer-${customer}`, { state: () => 0, handlers: {} }))
  const { tallies } = targetOf(await troupe.spawn(quiet), 'actor').world as Program
  expect(tallies.size).toBe(1001)
})
