/** Replicas come and go, and nobody tells the cluster. The workload `unattended` mixes these events at random. */

import { describe, expect, onTestFinished, test } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import type { NodeId } from '../../src/base/identity.ts'
import type { ClusterStatus } from '../../src/contract/contract.ts'
import { isCopying } from '../../src/native/engine/protocol/paxos/acceptors.ts'
import { findProblems } from '../../src/tool/server/diagnosis/problems.ts'
import { Fleet } from '../workload/fleet.ts'
import { Scene } from './scene.ts'

const USERS = defineMap<string>('users')
const FLAGS = defineMap<string>('flags', { consensus: 'paxos' })
const NOTES = defineMap<string>('notes', { consistency: 'eventual', merge: 'last-writer-wins' })
const KEYS = Array.from({ length: 40 }, (_, at) => `user-${at}`)
const [N1, N2, N3, N4, N5] = ['n1', 'n2', 'n3', 'n4', 'n5'] as [NodeId, NodeId, NodeId, NodeId, NodeId]

const doctor = (status: ClusterStatus | undefined) =>
  status === undefined ? ['no status'] : findProblems({ status, events: [], queues: [] }).map(({ message }) => message)

/** Starts three nodes or one, writes keys, and grows to `count` nodes. */
async function begin(roles: string, count: number, copies = 3) {
  const value = 'first'
  const scene = Scene.unfounded({ shards: 6, nodes: count < 3 ? 1 : 3 })
  onTestFinished(() => scene.close())
  const { cluster } = scene
  cluster.settings = { choosesRoles: roles === 'automatic', copies }
  const fleet = new Fleet(cluster)
  const status = () => cluster.status(cluster.nodes[0] ?? N1)
  const copiesRegisters = (node: NodeId): boolean => {
    const { acceptors } = scene.leaderless(node).registers
    return acceptors !== undefined && isCopying(acceptors)
  }
  const helpers = {
    members: () => status()?.members.map(({ node, role }) => (role === undefined ? node : `${node} ${role}`)),
    places: () =>
      status()
        ?.groups.slice(1)
        .map(({ replicas }) => replicas.toSorted().join()),
    rest: async (timeoutMs = 60_000) => {
      const end = scene.now + timeoutMs
      do await scene.pass(2000)
      while ((fleet.unrest !== undefined || cluster.nodes.some(copiesRegisters)) && scene.now < end)
      expect(fleet.unrest).toBeUndefined()
    },
    /** Stops these nodes at the same time, and returns how long that took. */
    stop: async (...nodes: NodeId[]) => {
      const begun = scene.now
      for (const node of nodes) fleet.stop(node)
      await scene.until(begun + 30_000, () => !nodes.some((node) => cluster.isRunning(node)))
      return scene.now - begun
    },
    start: async (parked?: NodeId) => {
      const node = fleet.start(parked)
      await scene.pass(100)
      const { troupe } = scene.application([node])
      for (const end = scene.now + 300_000; !(await scene.settled(troupe.health())).isReady; await scene.pass(200))
        expect(scene.now).toBeLessThan(end)
      await scene.settled(troupe.close())
    },
    slowCopies: async () => {
      for (const key of KEYS) await scene.settled(troupe.map(USERS).set(`large-${key}`, 'x'.repeat(120_000)))
      await scene.settled(troupe.cluster.changeMoves({ bytesPerSecond: 65_536 }))
    },
    /** Reads and writes through each node, and lists what its health check says is wrong. */
    problems: async () => {
      const found: string[] = []
      for (const node of cluster.nodes) {
        const { troupe } = scene.application([node])
        const read = await scene.settled(
          Promise.all([...KEYS.map((key) => troupe.map(USERS).get(key)), troupe.map(FLAGS).get('a')]),
        )
        expect(read.filter((entry) => entry?.value === value)).toHaveLength(KEYS.length + 1)
        await scene.settled(troupe.map(USERS).setMany(KEYS.map((key) => [`of-${key}`, node])))
        const { isReady, isWritable, reasons } = await scene.settled(troupe.health())
        if (!isReady || !isWritable) found.push(`${node}: ${reasons.join()}`)
        await scene.settled(troupe.close())
      }
      return found
    },
  }
  await helpers.rest()
  const { troupe } = scene.application()
  await scene.settled(
    Promise.all([...KEYS.map((key) => troupe.map(USERS).set(key, value)), troupe.map(FLAGS).set('a', value)]),
  )
  while (cluster.nodes.length < count) fleet.start()
  await helpers.rest()
  return { scene, cluster, fleet, troupe, ...helpers }
}

describe.each(['manual', 'automatic'])('with %s roles', (roles) => {
  test('a cluster that has shrunk from five nodes to three lists only these, and survives a crash', async () => {
    const { fleet, stop, rest, members, problems } = await begin(roles, 5)
    await stop(N1)
    await stop(N2)
    expect(await problems()).toEqual([])
    await rest()
    expect(members()).toEqual([N3, N4, N5])
    fleet.kill(N3)
    expect(await problems()).toEqual([])
  })

  test('two nodes that stop at once do not count on each other, and join again with their old or a new disk', async () => {
    const { cluster, fleet, stop, rest, problems } = await begin(roles, 5)
    await stop(N1, N2)
    expect(await problems()).toEqual([])
    await rest()
    cluster.wipe(N2)
    for (const node of [N1, N2]) fleet.start(node)
    await rest()
    await stop(N3, N4)
    expect(await problems()).toEqual([])
  })

  test('a deploy replaces all nodes of a cluster that has fewer nodes than copies', async () => {
    const { start, stop, rest, members, problems } = await begin(roles, 3, 5)
    for (const node of [N2, N3, N1]) {
      await start()
      await stop(node)
    }
    expect(await problems()).toEqual([])
    for (const _ of [1, 2]) await start()
    await rest(400_000)
    expect(members()).toEqual([N4, N5, 'n6', 'n7', 'n8'])
  })

  test('a rolling restart moves no data, and waits only for votes', async () => {
    const { scene, fleet, stop, rest, places } = await begin(roles, 5)
    const before = places()
    for (const node of [N1, N2, N3, N4, N5]) {
      expect(await stop(node)).toBeLessThan(roles === 'manual' ? 500 : 1500)
      await scene.pass(15_000)
      expect(places()).toEqual(before)
      fleet.start(node)
      await rest()
    }
    expect(places()).toEqual(before)
  })

  test('a cluster whose nodes all stop at once neither waits nor moves data', async () => {
    const { cluster, fleet, stop, rest, places, problems } = await begin(roles, 5)
    const [before, { nodes }] = [places(), cluster]
    expect(await stop(...nodes)).toBeLessThan(3000)
    for (const node of nodes) fleet.start(node)
    await rest()
    expect(places()).toEqual(before)
    expect(await problems()).toEqual([])
  })

  test('a node whose data cannot move in time gives up its votes, so that its stop costs no majority', async () => {
    const { scene, troupe, stop, rest, problems } = await begin(roles, 5)
    await scene.settled(troupe.cluster.changeMoves({ action: 'pause' }))
    await stop(N1)
    expect(await stop(N2)).toBeLessThan(3000)
    const steps = scene.events.flatMap((event) => (event.type === 'stop' ? event.step : []))
    // Stand-bys take the votes, so these nodes need no further step.
    expect(steps).toEqual(roles === 'manual' ? ['copies', 'votes'] : [])
    expect(await problems()).toEqual([])
    await scene.settled(troupe.cluster.changeMoves({ action: 'resume' }))
    await rest()
  })

  test('a node that an operator has removed does not join again by itself', async () => {
    const { scene, troupe, members } = await begin(roles, 4)
    await scene.settled(troupe.cluster.removeNode(N3, { timeout: 60_000 }))
    await scene.restart(N3, 1000)
    await scene.pass(15_000)
    expect(members()).toEqual([N1, N2, N4])
  })
})

test('the three newest nodes keep copies without a vote, and a further one is a spare without shards', async () => {
  const { scene, cluster, troupe, start, rest, members, problems } = await begin('automatic', 4)
  for (const _ of [5, 6, 7]) await start()
  await rest()
  expect(members()).toEqual([N1, N2, N3, 'n4 spare', 'n5 standby', 'n6 standby', 'n7 standby'])
  expect([N4, N5].map((node) => cluster.roster.site(node).running?.node.groups.size)).toEqual([1, 7])
  const { moves } = await scene.settled(troupe.cluster.moves({ adding: ['n8'] }))
  expect(moves).toMatchObject(Array.from({ length: 6 }, () => ({ from: [], to: ['n8'] })))
  expect(await problems()).toEqual([])
})

test('new replicas are ready only with their copies, so all old ones can stop at once, and then report no problem', async () => {
  const { scene, cluster, start, stop, slowCopies, problems } = await begin('automatic', 3)
  await slowCopies()
  for (const _ of [4, 5, 6]) await start()
  expect(await stop(N1, N2, N3)).toBeLessThan(2000)
  expect(scene.events.filter(({ type }) => type === 'last-backup')).toEqual([])
  expect(await problems()).toEqual([])
  expect(doctor(cluster.status(N4))).toEqual([])
})

describe('with many Paxos registers', () => {
  const REGISTERS = Array.from({ length: 2000 }, (_, at) => `flag-${at}`)

  const copies = ({ events }: Scene) => events.filter(({ type }) => type === 'registers-copied').length

  /** Returns three old and three ready new nodes, whose disks are too slow to copy the registers in a stop. */
  async function sixNodes() {
    const begun = await begin('automatic', 3)
    const { scene, cluster, troupe, start } = begun
    await scene.settled(Promise.all(REGISTERS.map((key) => troupe.map(FLAGS).set(key, key))))
    await scene.settled(troupe.close())
    const old = cluster.nodes
    for (const _ of old) await start()
    const read = async () => {
      const flags = scene.application().troupe.map(FLAGS)
      const found = await scene.settled(Promise.all(REGISTERS.map((key) => flags.get(key))))
      return found.map((entry) => entry?.value)
    }
    return { ...begun, old, young: cluster.nodes.slice(3), read }
  }

  test.each(['old', 'young'] as const)('the %s replicas stop without a copy of a register', async (side) => {
    const { scene, stop, read, ...sides } = await sixNodes()
    const before = copies(scene)
    await stop(...sides[side])
    expect(copies(scene)).toBe(before)
    expect(await read()).toEqual(REGISTERS)
  })

  test('the registers go on when all stand-bys crash', async () => {
    const { fleet, young, read } = await sixNodes()
    for (const node of young) fleet.kill(node)
    expect(await read()).toEqual(REGISTERS)
  })
})

test('replicas that stop before a new one has the data say so, and doctor then names the shards and the backup', async () => {
  const { scene, cluster, fleet, stop, slowCopies } = await begin('automatic', 3)
  await slowCopies()
  await scene.settled(scene.application().troupe.cluster.changeMoves({ action: 'pause' }))
  fleet.start()
  await scene.pass(3000)
  await stop(N1, N2, N3)
  expect(scene.events).toContainEqual(expect.objectContaining({ type: 'last-backup', failure: expect.any(String) }))
  await scene.pass(3000)
  expect(doctor(cluster.status(N4))[0]).toMatch(/^NO_QUORUM shard (meta, )?0 to 5: .* restore .* has any shard/)
})

test('after the loss of all voters, doctor names the copy of the stand-by', async () => {
  const { scene, cluster, fleet } = await begin('automatic', 4)
  for (const node of [N1, N2, N3]) fleet.kill(node)
  await scene.pass(3000)
  expect(doctor(cluster.status(N4))[0]).toMatch(/Start n1, n2, n3 .* `troupe recover`: the copies on n4 /)
})

test('a spare that takes the place of stopped nodes is not ready until it has its copy', async () => {
  const { scene, start, stop, rest, slowCopies } = await begin('automatic', 4)
  for (const _ of [5, 6, 7]) await start()
  await rest()
  await slowCopies()
  const { troupe } = scene.application([N4])
  const isReady = async () => (await scene.settled(troupe.health())).isReady
  expect(await isReady()).toBe(true)
  await stop(N1, N2, N3, N5)
  expect(await isReady()).toBe(false)
  await rest(300_000)
  expect(await isReady()).toBe(true)
})

test('stand-bys get the votes while moves are paused', async () => {
  const { scene, troupe, stop, problems } = await begin('automatic', 6)
  await scene.pass(5000)
  await scene.settled(troupe.cluster.changeMoves({ action: 'pause' }))
  expect(await stop(N1, N2, N3)).toBeLessThan(3000)
  await scene.pass(200)
  expect(await problems()).toEqual([])
})

test('a stand-by that has crashed as it copied does not count as a copy', async () => {
  const { scene, cluster, fleet, slowCopies } = await begin('automatic', 3)
  await slowCopies()
  fleet.start()
  await scene.pass(2000)
  fleet.kill(N4)
  await scene.pass(3000)
  fleet.start(N4)
  await scene.pass(1000)
  for (const node of [N1, N2, N3]) fleet.kill(node)
  await scene.pass(3000)
  expect(doctor(cluster.status(N4))[0]).toContain('restore your last backup')
})

test('a node with automatic roles becomes ready among nodes with manual ones', async () => {
  const { cluster, start, members } = await begin('manual', 3)
  cluster.settings = { choosesRoles: true }
  await start()
  expect(members()).toHaveLength(4)
})

test('a stand-by takes the vote of a crashed node at once, so another node may crash seconds later', async () => {
  const { scene, fleet, problems } = await begin('automatic', 5)
  for (const node of [N1, N2, N3]) {
    fleet.kill(node)
    await scene.pass(4000)
  }
  expect(await problems()).toEqual([])
})

test('a cluster shrinks to any one of its nodes, and grows again', async () => {
  const { scene, fleet, start, stop, rest, members, problems } = await begin('automatic', 4)
  for (const node of [N1, N2, N3]) {
    await stop(node)
    expect(await problems()).toEqual([])
  }
  await rest(330_000)
  expect(members()).toEqual([N4])
  fleet.start(N1)
  await start()
  await rest()
  fleet.kill(N4)
  // The shards may have their leaders before the meta group has one.
  await scene.pass(2000)
  expect(await problems()).toEqual([])
})

test('a node that was cut off until a spare took its place joins again, and brings its eventual writes', async () => {
  const { scene, troupe, rest, members, problems } = await begin('automatic', 4)
  const beside = scene.application([N3]).troupe
  await scene.settled(beside.map(NOTES).set('deleted', 'old'))
  await scene.pass(1000)
  scene.split([N3])
  await scene.settled(beside.map(NOTES).set('written', 'apart'))
  await scene.settled(scene.application([N1]).troupe.map(NOTES).delete('deleted'))
  await scene.pass(60_000)
  expect(members()).toEqual([N1, N2, N4])
  scene.split([N3], false)
  await rest()
  expect(members()).toEqual([N1, N2, 'n3 standby', N4])
  await scene.pass(2000)
  expect(await problems()).toEqual([])
  for (const { map } of [troupe, beside].map((one) => ({ map: one.map(NOTES) })))
    expect(await scene.settled(Promise.all([map.get('written'), map.get('deleted')]))).toMatchObject([
      { value: 'apart' },
      undefined,
    ])
})

test('a node joins again with its old disk after it has been a member with another one', async () => {
  const { cluster, fleet, start, rest, problems } = await begin('automatic', 3)
  const site = cluster.roster.site(N3)
  fleet.kill(N3)
  const unmounted = site.storage.copy(() => {})
  cluster.wipe(N3)
  fleet.start(N3)
  await rest()
  cluster.wipe(N3)
  Object.assign(site, { storage: unmounted, losses: 0 })
  await start(N3)
  await rest()
  fleet.kill(N1)
  expect(await problems()).toEqual([])
})

test('spares never go on without the data when most of its copies are lost', async () => {
  const { scene, cluster, fleet, troupe } = await begin('automatic', 5)
  for (const node of [N1, N2]) cluster.wipe(node)
  for (const node of [N1, N2]) fleet.start(node)
  await scene.pass(60_000)
  expect(cluster.leader()).toBeUndefined()
  await expect(scene.settled(troupe.map(USERS).get('user-1'))).rejects.toMatchObject({ code: 'NO_QUORUM' })
  expect(cluster.roster.site(N3).running?.node.groups.size).toBeGreaterThan(1)
})

test('a spare that reaches all members but the leader stays a member, and serves its calls', async () => {
  const { scene, cluster, members } = await begin('automatic', 4)
  const leader = cluster.status(N4)?.groups[0]?.leader as NodeId
  cluster.network.cut(leader, N4)
  cluster.network.cut(N4, leader)
  await scene.pass(90_000)
  expect(members()).toContain('n4 spare')
  const { troupe } = scene.application([N4])
  expect(await scene.settled(troupe.map(USERS).get('user-1'))).toMatchObject({ value: 'first' })
})

test.each(['new', 'the same'])(
  'a deploy that discards each disk waits for a slow copy, with %s names',
  async (names) => {
    const { cluster, start, stop, slowCopies, problems } = await begin('automatic', 3)
    await slowCopies()
    for (const node of [N3, N2, N1]) {
      if (names === 'new') await start()
      await stop(node)
      cluster.wipe(node)
      if (names !== 'new') await start(node)
    }
    expect(await problems()).toEqual([])
  },
)

test('each node says in its receipts that a write has one copy, until the others have the data', async () => {
  const { scene, cluster, fleet, stop, rest, slowCopies } = await begin('automatic', 3)
  await slowCopies()
  for (const _ of [4, 5, 6]) fleet.start()
  await scene.pass(2000)
  await stop(N1)
  await stop(N2)
  const maps = cluster.nodes.map((node) => scene.application([node]).troupe.map(USERS))
  const fewest = async (map: (typeof maps)[number]) =>
    Math.min(...(await Promise.all(KEYS.map((key) => map.set(key, '')))).map(({ receipt }) => receipt.copies ?? 0))
  expect(await scene.settled(Promise.all(maps.map(fewest)))).toEqual([1, 1, 1, 1])
  await rest(300_000)
  expect(await scene.settled(Promise.all(maps.map(fewest)))).toEqual([2, 2, 2, 2])
})

test('two replicas restart one right after the other', async () => {
  const { start, stop, problems } = await begin('automatic', 2)
  await stop(N1)
  await start(N1)
  await stop(N2)
  expect(await problems()).toEqual([])
})

test('the second of two replicas may lose its disk', async () => {
  const { scene, cluster, start, problems } = await begin('automatic', 2)
  await scene.pass(10_000)
  cluster.wipe(N2)
  await start(N2)
  expect(await problems()).toEqual([])
})

test('an operator can remove a node that the cluster has dropped, which then stays out', async () => {
  const { scene, fleet, troupe, stop, rest, members } = await begin('manual', 4)
  await stop(N4)
  await rest(360_000)
  await scene.settled(troupe.cluster.removeNode(N4))
  fleet.start(N4)
  await scene.pass(15_000)
  expect(members()).toEqual([N1, N2, N3])
})

test('a shard that begins while most nodes have stopped does not count on them', async () => {
  const { scene, fleet, stop } = await begin('automatic', 5, 5)
  const events = defineMap<string>('events', { sharding: 'range' })
  for (const node of [N1, N2, N3]) await stop(node)
  fleet.stop(N4)
  await scene.pass(200)
  const map = scene.application([N5]).troupe.map(events)
  await scene.settled(map.set('a', 'first'))
  await scene.pass(30_000)
  expect(await scene.settled(map.get('a'))).toMatchObject({ value: 'first' })
})
