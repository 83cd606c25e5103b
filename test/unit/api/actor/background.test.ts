import { expect, test } from 'vitest'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import type { ActorSelf } from '../../../../src/api/actor/server/self.ts'
import { openWorld } from '../message/world.ts'

/** Starts an actor, and returns its `self` for work that goes on after a handler has returned. */
async function idleActor() {
  const world = openWorld()
  const events: unknown[] = []
  const lending = defineActor('lending', {
    state: () => 0,
    handlers: { self: (self): ActorSelf<number> => self, signal: (self) => self.signal },
    idle: () => void events.push('idle'),
    terminate: (_self, reason) => void events.push(reason),
  })
  const actor = await world.troupe.spawn(lending)
  return { ...world, events, actor, self: await actor.call.self() }
}

test.each<[string, (self: ActorSelf<number>) => void, string]>([
  ['next', (self) => self.next(() => self.exit('stepped')), 'stepped'],
  ['stop', (self) => self.stop('stopped'), 'stopped'],
  ['idleAfter', (self) => self.idleAfter(5), 'idle'],
])('`self.%s` takes effect without a further message if no handler of the actor runs', async (_, use, event) => {
  const { self, events, pass } = await idleActor()
  use(self)
  await pass(10)
  expect(events).toEqual([event])
})

test('the signal that a handler has got for a call aborts when the actor ends, also after the reply', async () => {
  const { actor } = await idleActor()
  const signals: AbortSignal[] = []
  for (let calls = 0; calls < 100; calls++) signals.push(await actor.call.signal())
  expect(signals.filter(({ aborted }) => aborted)).toEqual([])
  actor.exit('kill')
  expect(signals.map(({ reason }) => reason?.code)).toEqual(signals.map(() => 'ACTOR_ENDED'))
})
