import { expect, test } from 'vitest'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import { defineSupervisor } from '../../../../src/api/actor/supervisor/definition.ts'
import { openWorld } from '../message/world.ts'
import { openRemoteWorld } from './remote-world.ts'

test('the log names the type of an actor that crashed and the line of code, but not the text of the error', async () => {
  const { troupe, warnings } = openWorld()
  const cart = defineActor('cart', {
    state: () => 0,
    handlers: {
      add: () => {
        throw new TypeError('SECRET')
      },
    },
  })
  const actor = await troupe.spawn(cart)
  await expect(actor.call.add()).rejects.toThrow('SECRET')
  expect(warnings).toEqual([
    expect.stringMatching(/^cart has crashed: TypeError at (\w:)?\/.*reports\.test\.ts:\d+:\d+$/),
  ])
})

test('the log has at most 50 different reports of actors in 10 s, and then says how many it left out', async () => {
  const { troupe, warnings, pass } = openWorld()
  for (let at = 0; at < 60; at++) {
    const body = defineActor(`a${at}`, { state: () => 0, handlers: {} })
    const actor = await troupe.spawn(body)
    await actor.stop()
    actor.send('too late')
  }
  expect(warnings).toHaveLength(50)
  await pass(10_000)
  expect(warnings).toHaveLength(51)
  expect(warnings.at(-1)).toBe('10 more reports of actors in 10 s were left out')
})

test('a log level that one program sets applies in all programs of the cluster', async () => {
  const world = await openRemoteWorld()
  const [one, other] = [world.open('n1'), world.open('n2')]
  const cart = defineActor('cart', { state: () => 0, handlers: {} })
  await world.settled(other.troupe.spawn(cart))
  expect(other.warnings).toEqual([])
  await world.settled(other.troupe.actors.programs())
  await world.settled(one.troupe.cluster.setLogLevel('actor:cart', 'debug'))
  await world.settled(other.troupe.spawn(cart))
  expect(other.warnings).toEqual([expect.stringMatching(/^cart \S+ has started$/)])
})

test('the log reports the crash of an actor that has thrown something other than an error', async () => {
  const { troupe, warnings, pass } = openWorld()
  const cart = defineActor('cart', { state: () => 0, handlers: { add: () => Promise.reject({ status: 503 }) } })
  const actor = await troupe.spawn(cart)
  actor.cast.add()
  await pass(1)
  expect(warnings).toEqual(['cart has crashed: a value of type object'])
})

test('the log says why a supervisor cannot start a child again', async () => {
  const { troupe, warnings, pass } = openWorld()
  let starts = 0
  const cart = defineActor('cart', {
    state: () => {
      if (++starts > 1) throw new RangeError('away')
    },
    handlers: {},
  })
  await troupe.spawn(defineSupervisor('top', { children: [{ run: cart, name: 'cart' }] }))
  troupe.whereis('cart')?.exit('kill')
  await pass(1)
  expect(warnings).toEqual([
    expect.stringMatching(/^cart has crashed while its supervisor started it again: RangeError at /),
    expect.stringContaining("because 'cart' crashed too often"),
  ])
})
