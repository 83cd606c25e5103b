import { describe, expect, test } from 'vitest'
import { defineRegistry } from '../../../../src/api/actor/registry/definition.ts'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import { openWorld, settle } from '../message/world.ts'

const quiet = defineActor('quiet', { state: () => 0, handlers: { get: () => 1 } })

describe('a registry', () => {
  test('a call of an actor registry with a wrong argument rejects, and ends neither the registry nor its actors', async () => {
    const { troupe } = openWorld()
    const registry = await troupe.spawn(defineRegistry('rooms'))
    const member = await troupe.spawn(quiet)
    await registry.call.register('lobby', member)
    const wrong = 'nobody' as never
    const calls = [
      registry.call.register('hall', wrong),
      registry.call.register(wrong as never, wrong),
      registry.call.unregister('lobby', wrong),
    ]
    for (const call of calls) await expect(call).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    expect(await registry.call.keys()).toEqual(['lobby'])
    expect(await member.call.get()).toBe(1)
  })

  test('a registry forgets an actor that has ended, even if the actor was registered by a reference that `with` returned', async () => {
    const { troupe } = openWorld()
    const registry = await troupe.spawn(defineRegistry('rooms'))
    const member = await troupe.spawn(quiet)
    await registry.call.register('lobby', member.with({ timeout: 5 }))
    member.exit('kill')
    expect(await registry.call.keys()).toEqual([])
  })

  test('an actor that has ended is not found in a registry and blocks no key, even for calls that waited already', async () => {
    const { troupe } = openWorld()
    const registry = await troupe.spawn(defineRegistry('rooms'))
    const [first, second] = [await troupe.spawn(quiet), await troupe.spawn(quiet)]
    await registry.call.register('lobby', first)
    const calls = [registry.call.lookup('lobby'), registry.call.keys(), registry.call.register('lobby', second)]
    first.exit('kill')
    expect(await Promise.all(calls)).toEqual([[], [], undefined])
    expect((await registry.call.lookup('lobby')).map(({ actor }) => actor.id)).toEqual([second.id])
  })

  test('if the parent of a supervised actor ends before the key of the actor is registered, the actor is not started', async () => {
    const { troupe } = openWorld()
    const registry = await troupe.spawn(defineRegistry('rooms'))
    let started = 0
    const child = defineActor('child', {
      state: () => {
        started += 1
      },
      handlers: {},
    })
    const parent = defineActor('parent', {
      state: () => 0,
      handlers: {
        begin: (self) => {
          self.spawn(child, { name: { registry, key: 'one' } }).catch(() => {})
          self.stop()
        },
      },
    })
    await (await troupe.spawn(parent)).call.begin()
    await settle()
    expect([started, await registry.call.keys()]).toEqual([0, []])
  })
})
