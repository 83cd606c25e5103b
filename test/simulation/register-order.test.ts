/** Checks that a program's writes to a Paxos register apply in the order of its calls. */

import { afterEach, describe, expect, test, vi } from 'vitest'
import type { NodeId } from '../../src/base/identity.ts'
import { defineMap, type PaxosMap } from '../../src/entry/index.ts'
import { Paxos } from '../../src/native/engine/protocol/paxos/paxos.ts'
import { Scene } from './scene.ts'

const flags = defineMap<number>('flags', { consensus: 'paxos' })
const NODES = ['n1', 'n2', 'n3'] as NodeId[]
let scene: Scene

afterEach(() => {
  scene.close()
  vi.restoreAllMocks()
})

function endOf(call: Promise<unknown>): Promise<unknown> {
  return call.then(
    () => 'ok',
    (error) => error.code,
  )
}

/** The node through which a program has written its registers. */
function usedNode(): NodeId {
  const used = NODES.filter((node) => scene.leaderless(node).registers.isUsed)
  expect(used).toHaveLength(1)
  return used[0] as NodeId
}

/** A read goes to another node when its own is silent. The next calls follow it. */
function leaveSilentNode(map: PaxosMap<number>): Promise<unknown> {
  return scene.settled(map.get('other', { timeout: 30_000 }))
}

type Write = (map: PaxosMap<number>) => Promise<unknown>

const LATER: readonly { readonly name: string; readonly write: Write; readonly value: number | undefined }[] = [
  { name: 'set', write: (map) => map.set('a', 2), value: 2 },
  { name: 'update', write: (map) => map.update('a', () => 2), value: 2 },
  { name: 'delete', write: (map) => map.delete('a'), value: undefined },
]

describe.each(LATER)('a write in a suspended node does not undo a later $name', ({ write, value }) => {
  test.each(['timeout', 'abort', 'silence'])('after its %s', async (end) => {
    scene = await Scene.begin()
    const map = scene.application().troupe.map(flags)
    await scene.settled(map.set('other', 0))
    const node = usedNode()
    scene.cluster.pause(node)
    const stop = new AbortController()
    const first = endOf(map.set('a', 1, { timeout: end === 'timeout' ? 100 : 60_000, signal: stop.signal }))
    await scene.pass(10)
    if (end === 'abort') stop.abort()
    await leaveSilentNode(map)
    await scene.settled(write(map))
    expect(await scene.settled(first)).toBe('OUTCOME_UNKNOWN')
    scene.cluster.resume(node)
    await scene.pass(3000)
    expect((await scene.settled(map.get('a')))?.value).toBe(value)
  })
})

test('a write in a node that is cut off does not undo a later deletion', async () => {
  scene = await Scene.begin()
  const map = scene.application().troupe.map(flags)
  await scene.settled(map.set('other', 0))
  const node = usedNode()
  scene.split([node])
  const first = endOf(map.set('a', 1, { timeout: 60_000 }))
  await scene.pass(10)
  // The program leaves the node, which goes on with the write afterwards.
  scene.cluster.pause(node)
  await leaveSilentNode(map)
  await scene.settled(map.delete('a'))
  scene.cluster.resume(node)
  expect(await scene.settled(first)).toBe('OUTCOME_UNKNOWN')
  await scene.pass(1000)
  scene.split([node], false)
  await scene.pass(20_000)
  expect(await scene.settled(map.get('a'))).toBeUndefined()
})

test('a write does not return after the acceptors have erased the register that a later write has deleted', async () => {
  scene = await Scene.begin({ nodes: 6 })
  await scene.settled(scene.application().troupe.map(flags).set('other', 0))
  const { present = [] } = scene.leaderless('n1').registers.acceptors ?? {}
  const spare = scene.cluster.nodes.find((node) => !present.some((one) => one.node === node)) as NodeId
  const others = scene.cluster.nodes.filter((node) => node !== spare)
  // The program reaches only the node that stores no registers, until that node is suspended.
  for (const node of others) scene.cluster.pause(node)
  const map = scene.application().troupe.map(flags)
  await scene.pass(3000)
  const used = map.set('other', 1)
  await scene.pass(10)
  for (const node of others) scene.cluster.resume(node)
  await scene.settled(used)
  expect(scene.leaderless(spare).registers.isUsed).toBe(true)
  scene.cluster.pause(spare)
  const first = endOf(map.set('a', 1, { timeout: 600_000 }))
  await leaveSilentNode(map)
  await scene.settled(map.delete('a'))
  expect(await scene.settled(first)).toBe('OUTCOME_UNKNOWN')
  await scene.pass(5000)
  for (const node of others) expect(scene.leaderless(node).registers.uncollected).toBe(0)
  scene.cluster.resume(spare)
  await scene.pass(3000)
  expect(await scene.settled(map.get('a'))).toBeUndefined()
})

test('writes that follow each other keep their order while other programs write the key through other nodes', async () => {
  scene = await Scene.begin({ syncMs: [0.1, 0.2] })
  const [own, ...others] = NODES.map((node) => scene.application([node]))
  const map = own?.troupe.map(flags) as PaxosMap<number>
  await scene.settled(map.set('a', 0))
  let isOver = false
  const rivals = others.map(async ({ troupe }) => {
    while (!isOver) await endOf(troupe.map(flags).set('a', -1))
  })
  // The register passes the rounds of many writes while they are under way.
  if (own !== undefined) own.computer.lagMs = 1000
  const submitted = vi.spyOn(Paxos.prototype, 'submit')
  const calls: Promise<bigint>[] = []
  for (let value = 1; value <= 100; value++) {
    calls.push(map.set('a', value, { timeout: 120_000 }).then(({ revision }) => revision))
    await scene.pass(20)
  }
  await scene.pass(3000)
  isOver = true
  const revisions = await scene.settled(Promise.all(calls))
  expect(revisions).toEqual(revisions.toSorted((a, b) => Number(a - b)))
  await scene.settled(Promise.all(rivals))
  const proposer = submitted.mock.contexts.filter(
    (core) => (core as Paxos).life === scene.leaderless('n1').registers.report?.life,
  )
  expect(proposer.length, 'late writes were sent again').toBeGreaterThan(calls.length)
})

test('a write names its rounds even if it is called before the node has told the level', async () => {
  scene = await Scene.begin()
  const submitted = vi.spyOn(Paxos.prototype, 'submit')
  // One of these programs writes when it is connected, and has not got the topology.
  for (let waitMs = 0; waitMs <= 500; waitMs += 50) {
    const { troupe, computer } = scene.application()
    computer.lagMs = 50
    await scene.pass(waitMs)
    await scene.settled(troupe.map(flags).set('a', 1))
  }
  expect(submitted).toHaveBeenCalled()
  for (const [{ change }] of submitted.mock.calls) expect(change).toMatchObject({ rounds: { after: 0 } })
})
