import { describe, expect, test } from 'vitest'
import type { ActorRef } from '../../../../src/api/actor/process/actor-ref.ts'
import type { GroupChange } from '../../../../src/api/actor/remote/group.ts'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import { sizeOf } from '../../../campaign.ts'
import { openWorld, settle } from '../message/world.ts'
import { type Opened, openRemoteWorld, type RemoteWorld } from './remote-world.ts'

const NODES = ['n1', 'n2', 'n3']
/** The number of members of each program that leaves. */
const PRESENCES = sizeOf('actor-groups', 1000)
const listener = defineActor('listener', {
  state: () => [] as unknown[],
  handlers: { heard: (self) => self.state },
  message: (self, message) => void self.state.push(message),
})

const spawn = ({ settled }: RemoteWorld, { troupe }: Opened) => settled(troupe.spawn(listener))

/** Collects the items of a watch, as short texts. */
function watch({ troupe }: Opened, signal?: AbortSignal): string[] {
  const seen: string[] = []
  const show = (change: GroupChange<string>): string =>
    change.type === 'members'
      ? `members ${change.members
          .map(({ meta }) => meta)
          .sort()
          .join(' ')}`
      : `${change.type} ${change.member.meta}`
  const read = async (): Promise<void> => {
    for await (const change of troupe.actors
      .group<unknown, string>('room')
      .watch(signal === undefined ? {} : { signal }))
      seen.push(show(change))
    seen.push('end')
  }
  read().catch((error: unknown) => seen.push(`error ${String(error)}`))
  return seen
}

describe('a watch of an actor group whose reader is behind', () => {
  async function watching(options: { readonly signal?: AbortSignal } = {}) {
    const { troupe, pass } = openWorld()
    const room = troupe.actors.group<unknown, number>('room')
    const joined = room.join(await troupe.spawn(listener), { meta: 0 })
    await pass(1)
    const changes = room.watch(options)[Symbol.asyncIterator]()
    const next = async (): Promise<unknown> => (await changes.next()).value
    expect(await next()).toMatchObject({ type: 'members', members: [{ meta: 0 }] })
    return { troupe, membership: await joined, next }
  }

  test.each([
    [10_000, { type: 'updated', member: { meta: 1 } }],
    [10_001, { type: 'members', members: [{ meta: 10_001 }] }],
  ])('after %i changes, the watch yields %j', async (count, item) => {
    const { membership, next } = await watching()
    for (let meta = 1; meta <= count; meta++) membership.update(meta)
    expect(await next()).toMatchObject(item)
  })

  test('the watch yields the changes from before the Troupe has closed, and then ends', async () => {
    const { troupe, next } = await watching()
    await troupe.close()
    expect([await next(), await next()]).toMatchObject([{ type: 'left' }, undefined])
  })

  test('the watch throws the reason of its signal once, and then ends', async () => {
    const stop = new AbortController()
    const { next } = await watching({ signal: stop.signal })
    stop.abort('enough')
    await expect(next()).rejects.toBe('enough')
    expect(await next()).toBeUndefined()
  })
})

describe('a group of actors', () => {
  test('a broadcast reaches each member of an actor group once, in all programs, except the excluded actor', async () => {
    const world = await openRemoteWorld(NODES)
    const programs = NODES.map((node) => world.open(node))
    const actors = []
    for (const program of programs) {
      for (let at = 0; at < 2; at++) {
        const actor = await spawn(world, program)
        await world.settled(program.troupe.actors.group('room').join(actor))
        actors.push(actor)
      }
    }
    await world.cluster.run(50)
    const [first] = programs
    const room = (first as Opened).troupe.actors.group('room')
    expect((await world.settled(room.members())).map(({ actor }) => actor.id)).toEqual(actors.map(({ id }) => id))
    await world.settled(room.broadcast('to all'))
    await world.settled(room.broadcast('to others', { except: actors[0] as unknown as ActorRef }))
    await world.cluster.run(50)
    const heard = await world.settled(Promise.all(actors.map((actor) => actor.call.heard())))
    expect(heard).toEqual([['to all'], ...Array.from({ length: 5 }, () => ['to all', 'to others'])])
  })

  test('a broadcast reaches 30,000 members in three programs once within 200 ms', { tags: 'long' }, async () => {
    const world = await openRemoteWorld(NODES)
    const heard = new Map<string, number>()
    const member = defineActor('member', {
      state: () => undefined,
      handlers: {},
      message: (self) => void heard.set(self.ref.id, (heard.get(self.ref.id) ?? 0) + 1),
    })
    const programs = NODES.map((node) => world.open(node))
    for (const { troupe } of programs) {
      const joining = Array.from({ length: 10_000 }, async () =>
        troupe.actors.group('room').join(await troupe.spawn(member)),
      )
      await world.settled(Promise.all(joining))
    }
    await world.cluster.run(1000)
    await world.settled((programs[0] as Opened).troupe.actors.group('room').broadcast('hello'))
    await world.cluster.run(200)
    expect(heard.size).toBe(30_000)
    expect(new Set(heard.values())).toEqual(new Set([1]))
  })

  test('an actor that has joined a group twice gets each broadcast once, and remains a member until it has left twice', async () => {
    const world = await openRemoteWorld(NODES)
    const program = world.open('n1')
    const actor = await spawn(world, program)
    const room = program.troupe.actors.group('room')
    const memberships = [await world.settled(room.join(actor)), await world.settled(room.join(actor))]
    for (const [at, membership] of memberships.entries()) {
      await world.settled(room.broadcast(at))
      membership.leave()
      membership.leave()
    }
    await world.settled(room.broadcast(2))
    expect(await world.settled(actor.call.heard())).toEqual([0, 1])
    expect(await world.settled(room.members())).toEqual([])
  })

  test('`pick` of an actor group prefers actors of the same program, and returns them in turn', async () => {
    const world = await openRemoteWorld(NODES)
    const [one, two] = [world.open('n1'), world.open('n2')]
    const far = await spawn(world, two)
    await world.settled(two.troupe.actors.group('room').join(far))
    const room = one.troupe.actors.group('room')
    expect((await world.settled(room.pick()))?.id).toBe(far.id)
    const near = [await spawn(world, one), await spawn(world, one)]
    for (const actor of near) await world.settled(room.join(actor))
    const picked = [await world.settled(room.pick()), await world.settled(room.pick())]
    expect(new Set(picked.map((actor) => actor?.id))).toEqual(new Set(near.map(({ id }) => id)))
  })

  test('a watch of an actor group yields all members first, and then each change without missing any', async () => {
    const world = await openRemoteWorld(NODES)
    const [one, two] = [world.open('n1'), world.open('n2')]
    const ann = await world.settled(one.troupe.actors.group('room').join(await spawn(world, one), { meta: 'ann' }))
    await world.settled(two.troupe.actors.group('room').members())
    const seen = watch(two)
    await world.cluster.run(20)
    const actor = await spawn(world, one)
    const bob = await world.settled(one.troupe.actors.group<unknown, string>('room').join(actor, { meta: 'bob' }))
    bob.update('bob, away')
    ann.leave()
    await world.settled(actor.stop())
    await world.cluster.run(50)
    expect(seen).toEqual(['members ann', 'joined bob', 'updated bob, away', 'left ann', 'left bob, away'])
    await world.settled(two.troupe.close())
    await world.cluster.run(50)
    expect(seen.at(-1)).toBe('end')
  })

  test('when a thousand members leave an actor group at random moments, every watch learns that all have left', {
    tags: 'long',
  }, async () => {
    const world = await openRemoteWorld(NODES)
    const [one, two] = [world.open('n1'), world.open('n2')]
    const actor = await spawn(world, one)
    const room = one.troupe.actors.group('room')
    const joined = []
    for (let at = 0; at < 1000; at++) joined.push(room.join(actor, { meta: at }))
    const memberships = await world.settled(Promise.all(joined))
    const views = Array.from({ length: 20 }, () => new Set<unknown>())
    for (const membership of memberships)
      world.cluster.queue.at(world.cluster.queue.now() + world.cluster.random.next() * 100, () => membership.leave())
    for (const view of views) {
      await world.cluster.run(5)
      void (async () => {
        for await (const change of two.troupe.actors.group('room').watch()) {
          if (change.type === 'members') for (const { meta } of change.members) view.add(meta)
          else if (change.type === 'joined') view.add(change.member.meta)
          else view.delete(change.member.meta)
        }
      })()
    }
    await world.cluster.run(200)
    expect(views.map(({ size }) => size)).toEqual(views.map(() => 0))
  })

  test('the members of a killed program leave their actor groups within seconds, those of a closed program at once', async () => {
    const world = await openRemoteWorld(NODES)
    const [one, two, three] = [world.open('n1'), world.open('n2'), world.open('n3')]
    await world.settled(two.troupe.actors.group('room').join(await spawn(world, two), { meta: 'bob' }))
    await world.settled(three.troupe.actors.group('room').join(await spawn(world, three), { meta: 'cyd' }))
    await world.settled(one.troupe.actors.group('room').members())
    const seen = watch(one)
    await world.cluster.run(20)
    await world.settled(two.troupe.close())
    await world.cluster.run(20)
    expect(seen).toEqual(['members bob cyd', 'left bob'])
    world.cluster.kill(three.driver)
    await world.cluster.run(5000)
    expect(seen).toEqual(['members bob cyd', 'left bob', 'left cyd'])
  })

  test('thousands of members stay while their program reconnects, leave within 1 s when it drains, and within 10 s when its node is killed', {
    tags: 'long',
  }, async () => {
    const world = await openRemoteWorld(NODES)
    const [one, two, three] = [world.open('n1'), world.open('n2'), world.open('n3')]
    for (const [meta, { troupe }] of Object.entries({ two, three })) {
      const join = async (): Promise<unknown> =>
        troupe.actors.group('room').join(await troupe.spawn(listener), { meta })
      await world.settled(Promise.all(Array.from({ length: PRESENCES }, join)))
    }
    await world.cluster.run(1000)
    expect(await world.settled(one.troupe.actors.group('room').members())).toHaveLength(2 * PRESENCES)
    const seen = watch(one)
    await settle()
    expect(seen.splice(0)).toEqual([expect.stringMatching(/^members /)])
    world.cluster.disconnect(two.driver)
    await world.cluster.run(3000)
    expect(seen).toEqual([])
    const drained = two.troupe.drain()
    await world.cluster.run(999)
    expect(seen.splice(0)).toEqual(Array.from({ length: PRESENCES }, () => 'left two'))
    await world.settled(drained)
    world.cluster.kill(three.driver)
    world.cluster.crash('n3')
    await world.cluster.run(9999)
    expect(seen).toEqual(Array.from({ length: PRESENCES }, () => 'left three'))
  })

  test('if a program loses its connection and reconnects at once, its actors stay members of their groups', async () => {
    const world = await openRemoteWorld(NODES)
    const [one, two] = [world.open('n1'), world.open('n2')]
    const bob = await world.settled(two.troupe.actors.group('room').join(await spawn(world, two), { meta: 'bob' }))
    await world.settled(one.troupe.actors.group('room').members())
    const seen = watch(one)
    await world.cluster.run(20)
    world.cluster.disconnect(two.driver)
    bob.update('bob again')
    await world.cluster.run(5000)
    expect(seen).toEqual(['members bob', 'updated bob again'])
  })
})
