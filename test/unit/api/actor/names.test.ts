import { describe, expect, test } from 'vitest'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import { defineSupervisor } from '../../../../src/api/actor/supervisor/definition.ts'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import type { NodeId } from '../../../../src/base/identity.ts'
import { openRemoteWorld } from './remote-world.ts'

const planner = defineActor('planner', { state: () => ({}), handlers: { hello: (_self, to: string) => `hello ${to}` } })
const NODES = ['n1', 'n2', 'n3']
const codeOf = (error: { code?: unknown }): unknown => error.code

describe('a name in the whole cluster', () => {
  test('when five programs register an actor under the same name, one succeeds, the others fail with CONFLICT, and all find the actor of the first', {
    tags: 'long',
  }, async () => {
    const world = await openRemoteWorld(NODES)
    const programs = Array.from({ length: 5 }, (_, at) => world.open(NODES[at % 3] ?? ''))
    let token = 0n
    for (let round = 0; round < 20; round++) {
      const actors = await world.settled(Promise.all(programs.map(({ troupe }) => troupe.spawn(planner))))
      const tries = programs.map(({ troupe }, at) =>
        troupe.actors.register('planner', actors[at] as never).catch(codeOf),
      )
      const results = await world.settled(Promise.all(tries))
      const winners = results.filter((result) => typeof result === 'object')
      expect(results.filter((result) => result === 'CONFLICT')).toHaveLength(4)
      expect(winners).toHaveLength(1)
      const lock = winners[0] as { token: bigint }
      expect(lock.token).toBeGreaterThan(token)
      ;({ token } = lock)
      const winner = actors[results.indexOf(lock)]
      const found = await world.settled(Promise.all(programs.map(({ troupe }) => troupe.actors.lookup('planner'))))
      expect(found.map((actor) => actor?.id)).toEqual(programs.map(() => winner?.id))
      await world.settled(Promise.all(actors.map((actor) => actor.stop())))
    }
  })

  test('as soon as an actor has ended, another actor in any program can get its name', { tags: 'long' }, async () => {
    const world = await openRemoteWorld(NODES)
    const [one, two] = [world.open('n1'), world.open('n2')]
    for (let round = 0; round < 20; round++) {
      const actor = await world.settled(one.troupe.spawn(planner))
      await world.settled(one.troupe.actors.register('planner', actor))
      const seen = await world.settled(two.troupe.actors.lookup('planner'))
      expect(await world.settled((seen as typeof actor).call.hello('you'))).toBe('hello you')
      await world.settled(actor.stop())
      expect(await world.settled(two.troupe.actors.lookup('planner'))).toBeUndefined()
      const successor = await world.settled(two.troupe.spawn(planner))
      await world.settled(two.troupe.actors.register('planner', successor))
      await world.settled(successor.stop())
    }
  })

  test('the actor of a killed program is not found any more, and its name is free again after a few seconds', async () => {
    const world = await openRemoteWorld(NODES)
    const [one, two] = [world.open('n1'), world.open('n2')]
    await world.settled(one.troupe.actors.register('planner', await world.settled(one.troupe.spawn(planner))))
    world.cluster.kill(one.driver)
    const started = world.cluster.queue.now()
    await world.cluster.run(100)
    expect(await world.settled(two.troupe.actors.lookup('planner'))).toBeUndefined()
    const successor = await world.settled(two.troupe.spawn(planner))
    await world.settled(two.troupe.actors.register('planner', successor))
    expect(world.cluster.queue.now() - started).toBeLessThan(8000)
    expect((await world.settled(two.troupe.actors.lookup('planner')))?.id).toBe(successor.id)
  })

  test('an actor with a registered name ends when its program loses the cluster, and writes with its old lock are refused', async () => {
    const world = await openRemoteWorld(NODES)
    const [one, two] = [world.open('n1'), world.open('n2')]
    const bills = defineMap<string>('bills')
    const actor = await world.settled(one.troupe.spawn(planner))
    const lock = await world.settled(one.troupe.actors.register('planner', actor))
    await world.settled(one.troupe.map(bills).set('a', 'old', { fence: lock }))
    const ended = actor.ended()
    world.cluster.cutOff(one.driver)
    expect(await world.settled(ended)).toMatchObject({ code: 'LEASE_LOST' })
    const successor = await world.settled(two.troupe.spawn(planner))
    const next = await world.settled(two.troupe.actors.register('planner', successor))
    await world.settled(two.troupe.map(bills).set('a', 'new', { fence: next }))
    const late = world.settled(
      two.troupe.map(bills).set('a', 'late', { fence: { name: lock.name, token: lock.token } }),
    )
    await expect(late).rejects.toMatchObject({ code: 'FENCED' })
  })

  test('a supervisor with a registered name ends with its children when its program loses the cluster', async () => {
    const world = await openRemoteWorld(NODES)
    const one = world.open('n1')
    const children = [{ run: planner, name: 'child' }]
    const top = await world.settled(one.troupe.spawn(defineSupervisor('top', { children })))
    await world.settled(one.troupe.actors.register('top', top))
    const ended = top.ended()
    world.cluster.cutOff(one.driver)
    expect(await world.settled(ended)).toMatchObject({ code: 'LEASE_LOST' })
    expect(one.troupe.whereis('child')).toBeUndefined()
  })

  test('without a majority of the nodes, actor names can be neither registered nor found, and these calls end', async () => {
    const world = await openRemoteWorld(NODES)
    const one = world.open('n1')
    const actor = await world.settled(one.troupe.spawn(planner))
    await world.settled(one.troupe.actors.programs())
    for (const other of ['n2', 'n3']) world.cluster.crash(other as NodeId)
    const options = { timeout: 3000 }
    const calls: Promise<unknown>[] = [
      one.troupe.actors.register('planner', actor, options),
      one.troupe.actors.lookup('planner', options),
    ]
    for (const code of await world.settled(Promise.all(calls.map((call) => call.catch(codeOf)))))
      expect(['TIMEOUT', 'NO_QUORUM', 'UNREACHABLE']).toContain(code)
  })
})
