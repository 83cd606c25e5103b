import { expect, onTestFinished, test } from 'vitest'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import type { NodeId } from '../../src/base/identity.ts'
import type { Peer } from '../../src/contract/contract.ts'
import { defineEntity, defineMap, defineQueue, defineTopic, defineWorkflow } from '../../src/entry/index.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { Scene } from './scene.ts'

/** A node misses its peer after a second, and takes a detour within two more. The connection may close much later. */
const DETOUR_MS = 4000
/** The simulated network takes up to 18 s to close both ends of a silent connection. */
const CLOSED_MS = 20_000
const IDS = Array.from({ length: 12 }, (_, at) => at)

const cart = defineEntity('cart', { state: () => 0, handlers: { add: (self) => ++self.state } })
const order = defineWorkflow('order', (run) => run.step('pack', () => 'packed'))
const [prices, jobs, news] = [defineMap<number>('prices'), defineQueue<string>('jobs'), defineTopic<string>('news')]

/** Starts a program that can use only one node, as an application with an embedded node does. */
function startProgram(scene: Scene, node: NodeId) {
  const computer = new Computer(scene.cluster.queue, `program-${node}`)
  const ports = { clock: computer, scheduler: computer, random: scene.cluster.fork() }
  const driver = scene.cluster.connect(computer, [node])
  const troupe = createTroupe({ driver, ...ports, entities: [cart], workflows: [order] })
  const heard: string[] = []
  const left: string[] = []
  const peers = new Map<string, Peer>()
  const received: number[] = []
  driver.peers.join('test', new TextEncoder().encode(node), {
    joined: (peer) => void peers.set(new TextDecoder().decode(peer.info), peer),
    left: (peer) => void left.push(new TextDecoder().decode(peer.info)),
    received: (_, bytes) => void received.push(new DataView(bytes.buffer, bytes.byteOffset).getUint32(0)),
    hasRoom: () => {},
  })
  return { node, troupe, heard, left, peers, received }
}

type Program = ReturnType<typeof startProgram>

/** Opens a watch, a worker and a subscription, which note what they get. */
function listen({ troupe, heard, node }: Program): void {
  const watch = async () => {
    for await (const { key } of troupe.map(prices).watch()) heard.push(`watch ${key}`)
  }
  const subscribe = async () => {
    for await (const batch of troupe.topic(news).subscribe({ group: node, from: 'earliest' })) {
      for (const { value } of batch.records) heard.push(`topic ${value}`)
      await batch.commit().catch(() => {})
    }
  }
  for (const stream of [watch, subscribe]) stream().catch(() => {})
  troupe.queue(jobs).work(({ value }) => void heard.push(`queue ${value}`))
}

/** Makes each kind of call, with enough names to reach every program. */
async function callAll({ troupe }: Program, name: string): Promise<void> {
  const each = async (id: string) => [
    await troupe.entity(cart, id).add(),
    await (await troupe.workflow(order).start(undefined, { id })).result({ timeout: 10_000 }),
  ]
  expect(await Promise.all(IDS.map((at) => each(`${name}-${at}`)))).toEqual(IDS.map(() => [1, 'packed']))
  await Promise.all([troupe.map(prices).set(name, 1), troupe.queue(jobs).send(name), troupe.topic(news).publish(name)])
}

async function begin(nodes: number, seed = 5) {
  const scene = await Scene.begin({ nodes, shards: 3, seed })
  onTestFinished(() => scene.close())
  const programs = [scene.leader, ...scene.followers].map((node) => startProgram(scene, node))
  await scene.pass(5000)
  return { scene, programs: programs as [Program, Program, Program, ...Program[]] }
}

const CASES = [3, 5].flatMap((nodes) =>
  [
    { nodes, link: 'between two followers', cuts: ['12', '21'] },
    { nodes, link: 'from a follower to another', cuts: ['12'] },
    { nodes, link: 'between the leader and a follower', cuts: ['01', '10'] },
    { nodes, link: 'from the leader to a follower', cuts: ['01'] },
    { nodes, link: 'from a follower to the leader', cuts: ['10'] },
  ].map((each, at) => ({ ...each, seed: 10 * nodes + at })),
)

test.each(CASES)(
  'every kind of call works while the link $link is broken: $nodes nodes',
  async ({ nodes, cuts, seed }) => {
    const { scene, programs } = await begin(nodes, seed)
    const nodeAt = (digit = '') => programs[Number(digit)]?.node as NodeId
    listen(programs[1])
    await scene.pass(2000)
    for (const [from, to] of cuts) scene.cluster.network.cut(nodeAt(from), nodeAt(to))
    await scene.pass(DETOUR_MS)
    await scene.settled(Promise.all(programs.map((program) => callAll(program, program.node))))
    await scene.pass(1000)
    const expected = programs.flatMap(({ node }) => ['watch', 'queue', 'topic'].map((kind) => `${kind} ${node}`))
    expect(programs[1].heard.toSorted()).toEqual(expected.toSorted())
  },
)

test('programs lose no message and no contact when their link breaks, and when it works again', async () => {
  const { scene, programs } = await begin(3)
  const [, one, other] = programs
  const { network } = scene.cluster
  network.cut(one.node, other.node)
  network.cut(other.node, one.node)
  await scene.pass(CLOSED_MS)
  const peer = one.peers.get(other.node)
  let direct = 0
  network.onSend((from, to) => {
    if (from === one.node && to === other.node) direct++
  })
  network.heal(one.node, other.node)
  network.heal(other.node, one.node)
  const numbers = Array.from({ length: 5000 }, (_, at) => at)
  for (const number of numbers) {
    expect(peer?.send(Uint8Array.of(0, 0, number >> 8, number))).toBe(true)
    await scene.pass(1)
  }
  await scene.pass(100)
  expect(other.received).toHaveLength(numbers.length)
  expect(other.received).toEqual(numbers)
  expect([one.left, other.left]).toEqual([[], []])
  expect(direct).toBeGreaterThan(1000)
})

test('when the node of a detour dies, another one takes its place', async () => {
  const { scene, programs } = await begin(5)
  const [one, other, ...rest] = programs.toSorted((a, b) => (a.node < b.node ? 1 : -1)) as [
    Program,
    Program,
    ...Program[],
  ]
  scene.cluster.network.cut(one.node, other.node)
  await scene.pass(DETOUR_MS)
  scene.cluster.crash(rest.at(-1)?.node as NodeId)
  await scene.pass(DETOUR_MS)
  // The end of the detour may have cost messages, so the programs must learn of it.
  expect(one.left.filter((node) => node === other.node)).toHaveLength(1)
  await scene.settled(Promise.all([one, other].map((program) => callAll(program, program.node))))
})
