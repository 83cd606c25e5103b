import { expect, test } from 'vitest'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import { openRemoteWorld } from '../../api/actor/remote-world.ts'

test('a new log level for one type of actors applies at three nodes within 2 s, and not to other types', async () => {
  const nodes = ['n1', 'n2', 'n3']
  const { cluster, open, settled } = await openRemoteWorld(nodes)
  const programs = nodes.map((node) => open(node))
  const types = ['Cart', 'Shop'].map((name) => defineActor(name, { state: () => 0, handlers: {} }))
  const spawnAll = (): Promise<unknown> =>
    settled(Promise.all(programs.flatMap(({ troupe }) => types.map((type) => troupe.spawn(type)))))
  await spawnAll()
  await settled(Promise.all(programs.map(({ troupe }) => troupe.actors.programs())))
  const began = cluster.queue.now()
  await settled(open('n1').troupe.cluster.setLogLevel('actor:Cart', 'debug'))
  await spawnAll()
  expect(cluster.queue.now() - began).toBeLessThan(2_000)
  for (const { warnings } of programs) expect(warnings).toEqual([expect.stringMatching(/^Cart \S+ has started$/)])
})
