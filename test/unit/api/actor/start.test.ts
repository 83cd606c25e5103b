import { expect, test } from 'vitest'
import type { ActorRef } from '../../../../src/api/actor/process/actor-ref.ts'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import { defineSupervisor, type SupervisorDefinition } from '../../../../src/api/actor/supervisor/definition.ts'
import { openWorld } from '../message/world.ts'

test('an actor can call the actor that has spawned it while it starts, if that one does not wait for the start', async () => {
  const { troupe } = openWorld()
  const child = defineActor('child', {
    state: (parent: ActorRef) => parent.call.setting?.(),
    handlers: { setting: (self) => self.state },
  })
  const parent = defineActor('parent', {
    state: () => 0,
    handlers: {
      begin: (self) => ({ started: self.spawn(child, { input: self.ref }) }),
      setting: () => 7,
    },
  })
  const { started } = await (await troupe.spawn(parent)).call.begin()
  expect(await (await started).call.setting()).toBe(7)
})

test('an actor that calls the supervisor of its supervisor while both wait for its start gets an error at once', async () => {
  const { troupe, pass } = openWorld()
  let error: unknown
  const child = defineActor('child', {
    state: async () => {
      const top = troupe.whereis<SupervisorDefinition>('top')
      error = await top?.call.children().catch((thrown: unknown) => thrown)
    },
    handlers: {},
  })
  const children = [defineSupervisor('inner', { children: [child] })]
  void troupe.spawn(defineSupervisor('top', { children }), { name: 'top' })
  await pass(1)
  expect(error).toMatchObject({ code: 'DEADLOCK' })
})

test.each([{ name: 42 }, { name: '' }, { name: null }, { name: { key: 'ann' } }, { link: 'no' }])(
  '`spawn` refuses the options %j',
  async (options) => {
    const { troupe } = openWorld()
    const quiet = defineActor('quiet', { state: () => 0, handlers: {} })
    await expect(troupe.spawn(quiet, options as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  },
)
