import { expect, test } from 'vitest'
import type { ProcessSelf } from '../../../../src/api/actor/process/plain.ts'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import { openRemoteWorld } from './remote-world.ts'

const NODES = ['n1', 'n2', 'n3']

const notebook = defineActor('notebook', {
  state: (): number[] => [],
  trapExits: true,
  handlers: {
    note: (self, number: number, _padding?: Uint8Array) => self.state.push(number),
    notes: (self) => self.state,
  },
})

/** Two programs: an actor of `near` has a link to a notebook in `far`, and monitors it. */
async function linked(nearNode: string | undefined, farNode: string | undefined) {
  const world = await openRemoteWorld(NODES)
  const [near, far] = [world.open(nearNode), world.open(farNode)]
  const local = await world.settled(far.troupe.spawn(notebook))
  await world.settled(far.troupe.actors.register('notes', local))
  await world.settled(far.troupe.actors.group('all').join(local))
  const remote = await world.settled(near.troupe.actors.lookup<typeof notebook>('notes'))
  if (remote === undefined) throw new Error('the name is unknown')
  const reasons: unknown[] = []
  await near.troupe.spawn(async (self: ProcessSelf<{ readonly reason: unknown }>) => {
    self.trapExits = true
    self.link(remote)
    self.monitor(remote)
    for await (const { reason } of self.mailbox) reasons.push(reason)
  })
  await world.cluster.run(50)
  return { ...world, near, far, remote, reasons }
}

test.each(NODES)('links, monitors, names, groups and messages of two clients outlast the loss of %s', async (node) => {
  const { cluster, settled, near, remote, reasons } = await linked(undefined, undefined)
  const calls: Promise<number>[] = []
  for (let number = 0; number < 100; number++) {
    calls.push(remote.call.note(number, new Uint8Array(5000)))
    if (number === 50) cluster.crash(node)
    await cluster.run(0.2)
  }
  expect(await settled(Promise.all(calls))).toEqual(calls.map((_, at) => at + 1))
  await cluster.run(6000)
  expect(await settled(remote.call.notes())).toEqual(calls.map((_, at) => at))
  expect(reasons).toEqual([])
  expect(await settled(near.troupe.actors.lookup('notes'))).toBe(remote)
  expect(await settled(near.troupe.actors.group('all').members())).toHaveLength(1)
})

test('a client that is killed together with its node breaks its links after five seconds', async () => {
  const { cluster, near, far, reasons } = await linked('n3', undefined)
  cluster.crash('n1')
  cluster.crash('n2')
  cluster.kill(far.driver)
  await cluster.run(5100)
  expect(reasons).toEqual(['noconnection', 'noconnection'])
  expect(near.warnings).toEqual([])
})

test.each(NODES)('a client sees at once that the program of the killed node %s has ended', async (node) => {
  const { cluster, reasons } = await linked(undefined, node)
  cluster.crash(node)
  await cluster.run(50)
  expect(reasons).toEqual(['noconnection', 'noconnection'])
})

test('a client whose links the other side has ended learns that when it is back, and can call again', async () => {
  const { cluster, settled, near, remote, reasons } = await linked(undefined, undefined)
  cluster.disconnect(near.driver)
  await cluster.run(500)
  expect(reasons).toEqual(['noconnection', 'noconnection'])
  expect(await settled(remote.call.note(1))).toBe(1)
})
