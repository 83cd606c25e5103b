import { expect, test } from 'vitest'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import { defineSupervisor } from '../../../../src/api/actor/supervisor/definition.ts'
import { openRemoteWorld } from './remote-world.ts'

const counter = defineActor('counter', {
  state: () => ({ n: 0 }),
  handlers: {
    add: (self, by: number) => {
      self.state.n += by
    },
    wait: () => new Promise<void>(() => {}),
  },
})
/** Its start never ends. */
const slow = defineActor('slow', { state: () => new Promise<void>(() => {}), handlers: {} })

test('while a supervisor waits for a child that starts, another program can still list the tree of actors', async () => {
  const { open, settled, cluster } = await openRemoteWorld()
  const [near, far] = [open('n1'), open('n2')]
  const top = defineSupervisor('top', {
    children: [
      { run: counter, name: 'first' },
      { run: slow, id: 'second' },
    ],
  })
  void far.troupe.spawn(top)
  await cluster.run(100)
  far.troupe.whereis('first')?.exit('kill')
  const programs = await settled(near.troupe.actors.list())
  const program = programs.find(({ count }) => count > 0)
  expect(program).toMatchObject({ isSilent: false, count: 2, lost: 0 })
  expect(program?.actors).toMatchObject([
    { type: 'top', parent: undefined, state: 'starting', waiting: 1 },
    { type: 'slow', parent: program?.actors[0]?.id, state: 'starting' },
  ])
})

test('an actor with 100,000 waiting messages shows their number, the age of the oldest, and its restarts', async () => {
  const { open, settled, cluster } = await openRemoteWorld()
  const { troupe } = open('n1')
  const top = await settled(troupe.spawn(defineSupervisor('top', { children: [{ run: counter, name: 'busy' }] })))
  troupe.whereis('busy')?.exit('kill')
  await settled(top.call.children())
  const busy = troupe.whereis<typeof counter>('busy')
  busy?.cast.add(1)
  busy?.cast.wait()
  await cluster.run(10)
  busy?.cast.add(1)
  await cluster.run(3000)
  for (let sent = 1; sent < 100_000; sent++) busy?.cast.add(1)
  const [program] = await settled(troupe.actors.list())
  const [, found] = program?.actors ?? []
  expect(found).toMatchObject({ name: 'busy', state: 'busy', waiting: 100_000, handled: 2, restarts: 1 })
  expect(found?.oldestMs).toBeGreaterThanOrEqual(3000)
  expect(found?.oldestMs).toBeLessThan(3100)
})

test('if there are too many actors to list, the list has those with the longest mailboxes, and their parents', async () => {
  const { open, settled } = await openRemoteWorld()
  const { troupe } = open('n1')
  const parent = defineActor('parent', {
    state: () => 0,
    handlers: { spawn: async (self) => (await self.spawn(counter, { name: 'busy' })).cast.wait() },
  })
  for (let spawned = 0; spawned < 1500; spawned++) await troupe.spawn(counter)
  const last = await troupe.spawn(parent)
  await settled(last.call.spawn())
  const busy = troupe.whereis<typeof counter>('busy')
  await settled(Promise.resolve())
  for (let sent = 0; sent < 5; sent++) busy?.cast.add(1)
  const [program] = await settled(troupe.actors.list())
  expect(program?.count).toBe(1502)
  expect(program?.actors.length).toBeLessThan(1100)
  expect(program?.actors.slice(-2)).toMatchObject([
    { type: 'parent' },
    { type: 'counter', parent: last.id, waiting: 5 },
  ])
})

test('a program counts the messages that its actors have lost', async () => {
  const { open, settled } = await openRemoteWorld()
  const { troupe } = open('n1')
  const one = await troupe.spawn(counter)
  one.send('nobody handles this')
  await one.stop()
  one.cast.add(1)
  expect(await settled(troupe.actors.list())).toMatchObject([{ count: 0, lost: 2 }])
})
