import { expect, onTestFinished, test } from 'vitest'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import type { NodeId } from '../../src/base/identity.ts'
import type { Peer } from '../../src/contract/contract.ts'
import { defineEntity, defineMap, defineQueue, defineTopic, defineWorkflow } from '../../src/entry/index.ts'
import { nativeDriver } from '../../src/native/client/native.ts'
import { ClientConnections } from '../../src/testing/simulation/cluster/client-connections.ts'
import { addressOf } from '../../src/testing/simulation/cluster/site.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { Scene, type SceneOptions } from './scene.ts'

const cart = defineEntity('cart', { state: () => 0, handlers: { add: (self) => ++self.state } })
const order = defineWorkflow('order', (run) => run.step('pack', () => 'packed'))
const [numbers, jobs, news] = [defineMap<number>('numbers'), defineQueue<number>('jobs'), defineTopic<number>('news')]
const notes = defineMap<number>('notes', { consistency: 'eventual', merge: 'keep-both' })
const claims = defineMap<number>('claims', { consensus: 'paxos' })

/** Starts an application with an embedded node. Its renewer runs in the engine's thread, and so hangs with it. */
function startProgram(scene: Scene, node: NodeId) {
  const { cluster } = scene
  const computer = Object.assign(new Computer(cluster.queue, `program-${node}`), { hasPromises: true })
  const ports = { clock: computer, scheduler: computer, random: cluster.fork() }
  const connections = new ClientConnections(cluster, cluster.roster.sites)
  const others = { dialled: 0, open: 0 }
  const connect = async (address: string) => {
    if (address === addressOf(node)) return connections.dial(computer, address)
    others.dialled++
    const channel = await connections.dial(computer, address)
    const close = channel.close.bind(channel)
    others.open++
    return Object.assign(channel, {
      close: () => {
        others.open--
        close()
      },
    })
  }
  const renewer = {
    ready: () => new Promise<void>((ready) => cluster.roster.site(node).computer.defer(ready)),
    take: () => ({ sentAt: 0, answeredAt: 0, renewerSentAt: -Infinity, isEnded: false }),
    close: () => {},
  }
  const way = { seeds: [addressOf(node)], direct: false, isInProcess: true, ownNode: { sharesThread: () => false } }
  const driver = nativeDriver({ ...ports, ...way, connect, renewer })
  cluster.roster.site(node).computer.hasPromises = true
  const troupe = createTroupe({ driver, ...ports, entities: [cart], workflows: [order] })
  const peers = { all: [] as Peer[], left: 0, received: [] as number[] }
  driver.peers.join('test', new Uint8Array(), {
    joined: (peer) => void peers.all.push(peer),
    left: () => {
      peers.left++
    },
    received: (_, [number = 0]) => void peers.received.push(number),
    hasRoom: () => {},
  })
  const nodeInUse = async () => (await scene.settled(troupe.cluster.status())).answeredBy
  return { node, troupe, driver, others, peers, nodeInUse }
}

type Program = ReturnType<typeof startProgram>

async function begin(options: SceneOptions) {
  const scene = await Scene.begin({ shards: 2, ...options })
  onTestFinished(() => scene.close())
  return scene
}

/** Opens a watch, a worker and a subscription, which note what they get. */
function listen({ troupe }: Program) {
  const heard = { watch: [] as unknown[], queue: [] as number[], topic: [] as number[] }
  const watch = async () => {
    for await (const change of troupe.map(numbers).watch())
      if (change.key === 'last' && change.type === 'set') heard.watch.push(change.value)
  }
  const subscribe = async () => {
    for await (const batch of troupe.topic(news).subscribe({ group: 'all', from: 'earliest' })) {
      heard.topic.push(...batch.records.map(({ value }) => value))
      await batch.commit()
    }
  }
  for (const stream of [watch, subscribe]) stream().catch((error) => heard.watch.push(error))
  troupe.queue(jobs).work(({ value }) => void heard.queue.push(value))
  return heard
}

/** Makes each kind of call that has a leader. */
function callAll({ troupe, peers }: Program, number: number): Promise<unknown> {
  for (const peer of peers.all) peer.send(Uint8Array.of(number))
  const run = async () => (await troupe.workflow(order).start(undefined, { id: `${number}` })).result()
  return Promise.all([
    troupe.map(numbers).set('last', number),
    troupe.map(numbers).increment('count'),
    troupe.map(numbers).get('count'),
    troupe.queue(jobs).send(number),
    troupe.topic(news).publish(number, { key: 'one' }),
    number % 5 === 0 && troupe.entity(cart, `${number}`).add(),
    number % 5 === 0 && run(),
  ])
}

const FAULTS = {
  thread: ({ cluster }: Scene, node: NodeId, hangs: boolean) => (hangs ? cluster.pause(node) : cluster.resume(node)),
  disk: ({ cluster }: Scene, node: NodeId, hangs: boolean) => cluster.storageOf(node).slowDown(hangs ? 8000 : 0),
}

const CASES = (['thread', 'disk'] as const).flatMap((part, at) => [
  { part, role: 'follower', nodes: 3, seed: at + 1 },
  { part, role: 'leader', nodes: 3 + 2 * at, seed: at + 3 },
])

test.each(CASES)(
  'a program loses, doubles and reorders nothing while the $part of its $role hangs, and then returns: $nodes nodes',
  async ({ part, role, nodes, seed }) => {
    const scene = await begin({ nodes, seed })
    const [follower, healthy] = scene.followers as [NodeId, NodeId]
    const [own, other] = [
      startProgram(scene, role === 'leader' ? scene.leader : follower),
      startProgram(scene, healthy),
    ]
    const heard = listen(own)
    const lock = await scene.settled(own.troupe.lock('door'))
    await scene.pass(3000)
    const [sent, calls, failures] = [[] as number[], [] as Promise<unknown>[], [] as string[]]
    const callFor = async (ms: number) => {
      for (const end = scene.now + ms; scene.now < end; await scene.pass(250)) {
        const number = sent.length
        sent.push(number)
        calls.push(callAll(own, number).catch((error) => failures.push(`${number} ${error}`)))
      }
    }
    await callFor(1000)
    expect(own.others.dialled).toBe(0)
    FAULTS[part](scene, own.node, true)
    await callFor(6000)
    expect(await own.nodeInUse()).not.toBe(own.node)
    expect(await scene.settled(own.troupe.health())).toEqual({ isReady: true, isWritable: true, reasons: [] })
    await scene.settled(Promise.all([own.troupe.map(notes).set('a', 1), own.troupe.map(claims).set('a', 1)]))
    await expect(scene.settled(Promise.resolve(own.driver.measures?.({})))).rejects.toThrow('does not use node')
    FAULTS[part](scene, own.node, false)
    await callFor(8000)
    await scene.settled(Promise.all(calls))
    await scene.until(scene.now + 10_000, () => own.others.open === 0)
    await scene.pass(1000)

    expect(failures).toEqual([])
    expect(await own.nodeInUse()).toBe(own.node)
    expect([own.others.open, other.others.dialled]).toEqual([0, 0])
    expect({ ...heard, queue: heard.queue.toSorted((a, b) => a - b) }).toEqual({
      watch: sent,
      queue: sent,
      topic: sent,
    })
    expect((await scene.settled(own.troupe.map(numbers).get('count')))?.value).toBe(sent.length)
    expect([other.peers.received, other.peers.left, own.peers.left]).toEqual([sent, 0, 0])
    expect(lock.signal.aborted).toBe(false)
  },
)

test('a program that only waits for messages notices that its node hangs, and takes its first entity', async () => {
  const scene = await begin({})
  const own = startProgram(scene, scene.followers[0] as NodeId)
  const heard = listen(own)
  await scene.pass(3000)
  scene.cluster.pause(own.node)
  await scene.pass(2500)
  await scene.settled(scene.application([scene.leader]).troupe.queue(jobs).send(7))
  await scene.pass(100)
  expect(heard.queue).toEqual([7])
  const options = { permits: 1, of: 1, wait: false, value: new Uint8Array(), lockDelay: 0, ttl: 5000, pauseLimit: 9000 }
  await scene.settled(own.driver.locks.acquire('first', options))
})

test('a program reads its eventually consistent writes, and keeps their order, when it returns to its node', async () => {
  const scene = await begin({ delayMs: 40 })
  const own = startProgram(scene, scene.followers[0] as NodeId)
  const map = own.troupe.map(notes)
  await scene.pass(2000)
  scene.cluster.pause(own.node)
  await scene.pass(3000)
  scene.cluster.resume(own.node)
  for (let number = 0, end = scene.now + 4500; scene.now < end; number++, await scene.pass(20)) {
    await scene.settled(map.set('last', number, { context: (await scene.settled(map.get('last')))?.context }))
    expect((await scene.settled(map.get('last')))?.values).toEqual([number])
  }
  expect(await own.nodeInUse()).toBe(own.node)
})

test('a program uses the other nodes while its restarted node cannot catch up', async () => {
  const scene = await begin({})
  const node = scene.followers[0] as NodeId
  scene.cluster.crash(node)
  scene.split([node])
  scene.cluster.restart(node)
  await scene.pass(500)
  const own = startProgram(scene, node)
  await scene.settled(own.troupe.map(numbers).set('last', 1))
  // A platform takes the first success as the signal to stop the next replica.
  expect((await scene.settled(own.troupe.health())).isReady).toBe(false)
  scene.split([node], false)
  await scene.pass(15_000)
  expect(await own.nodeInUse()).toBe(node)
  expect((await scene.settled(own.troupe.health())).isReady).toBe(true)
})

test('a program whose only node has a hanging disk is not ready', async () => {
  const scene = await begin({ nodes: 1 })
  const own = startProgram(scene, scene.leader)
  expect((await scene.settled(own.troupe.health())).isReady).toBe(true)
  FAULTS.disk(scene, own.node, true)
  own.troupe
    .map(numbers)
    .set('last', 1)
    .catch(() => {})
  await scene.pass(2500)
  const reasons = [expect.stringContaining('has a disk that does not answer')]
  expect(await scene.settled(own.troupe.health())).toEqual({ isReady: false, isWritable: false, reasons })
})
