import { describe, expect, test } from 'vitest'
import type { NodeId } from '../../../../../src/base/identity.ts'
import { isTroupeError } from '../../../../../src/entry/index.ts'
import { TestCluster } from './cluster.ts'

const NAMES = ['n1', 'n2', 'n3', 'n4', 'n5'] as NodeId[]
const KEYS = Array.from({ length: 64 }, (_, at) => `key-${at}`)
const VALUE = new Uint8Array(1)

/** Cuts everything that a node sends to the others, or everything that they send to it. */
function cut({ network }: TestCluster, node: NodeId, direction: 'sends' | 'receives'): void {
  for (const other of NAMES) {
    if (other === node) continue
    if (direction === 'sends') network.cut(node, other)
    else network.cut(other, node)
  }
}

test('writes through another node go on within 3 s when a leader can send but not receive', {
  tags: 'long',
}, async () => {
  const cluster = new TestCluster(NAMES, 16)
  const { maps } = cluster.application(false)
  await cluster.run(10_000)
  const deaf = 'n2' as NodeId
  const led = cluster.nodes[0]?.status().groups.filter(({ leader }) => leader === deaf) ?? []
  expect(led.length).toBeGreaterThan(0)
  cut(cluster, deaf, 'receives')
  let written = 0
  for (const key of KEYS) void maps.set('m', key, VALUE, { timeout: 60_000 }).then(() => written++)
  await cluster.run(3000)
  expect(written).toBe(KEYS.length)
})

describe.each(['sends', 'receives'] as const)('when nothing arrives of what a node %s', (direction) => {
  test('the node refuses the calls of its program with NO_QUORUM, and leaves no outcome unknown', {
    tags: 'long',
  }, async () => {
    const cluster = new TestCluster(NAMES, 16)
    const { maps } = cluster.application(false)
    await cluster.run(10_000)
    cut(cluster, 'n1' as NodeId, direction)
    await cluster.run(2000)
    const codes = new Set<string>()
    const failed = (error: unknown) => codes.add(isTroupeError(error) ? error.code : String(error))
    for (const key of KEYS) maps.set('m', key, VALUE, { timeout: 1000 }).catch(failed)
    await cluster.run(1500)
    expect([...codes]).toEqual(['NO_QUORUM'])
  })

  test('clients that have sent their writes to this node get answers from others within 3 s', {
    tags: 'long',
  }, async () => {
    const cluster = new TestCluster(NAMES, 16)
    const { maps } = cluster.application(true)
    await cluster.run(10_000)
    cut(cluster, 'n1' as NodeId, direction)
    // The client asks other nodes while the leaders do not answer. One of them is the node that is cut off.
    const busy = cluster.computers.slice(1, 4)
    for (const computer of busy) computer.pause()
    let written = 0
    for (const key of KEYS) void maps.set('m', key, VALUE, { timeout: 60_000 }).then(() => written++)
    await cluster.run(1700)
    for (const computer of busy) computer.resume()
    await cluster.run(3000)
    expect(written).toBe(KEYS.length)
  })
})

test('when one link carries nothing in one direction for five minutes, all nodes serve within 30 s, and their views of members and leaders do not change after that', {
  tags: 'long',
}, async () => {
  const names = NAMES.slice(0, 3)
  const cluster = new TestCluster(names, 6)
  const programs = names.map((node) => cluster.applicationAt(node).maps)
  await cluster.run(10_000)
  cluster.network.cut('n1' as NodeId, 'n2' as NodeId)
  await cluster.run(30_000)
  const views = () =>
    cluster.nodes.map((node) => {
      const { members, groups } = node.status()
      return {
        members: members.map(({ node, state }) => `${node} ${state}`),
        groups: groups.map(({ leader, term }) => `${leader} ${term}`),
      }
    })
  const settled = views()
  const [one, two, three] = settled
  expect(three?.members).toEqual(['n1 up', 'n2 up', 'n3 up'])
  expect([one?.members, two?.members]).toEqual([
    ['n1 up', 'n2 down', 'n3 up'],
    ['n1 down', 'n2 up', 'n3 up'],
  ])
  // A node does not know the leaders that it cannot hear, but no two nodes name different ones.
  for (const [at, leader] of three?.groups.entries() ?? []) {
    expect(leader).toMatch(/^n\d /)
    for (const view of [one, two]) expect(view?.groups[at]).toBeOneOf([leader, leader.replace(/^n\d/, 'undefined')])
  }
  const reported = cluster.events.length
  let written = 0
  for (let round = 0; round < 27; round++) {
    for (const maps of programs)
      for (const key of KEYS.slice(0, 12)) void maps.set('m', key, VALUE, { timeout: 1000 }).then(() => written++)
    await cluster.run(10_000)
    expect(views()).toEqual(settled)
  }
  expect(written).toBe(27 * 3 * 12)
  expect(cluster.events.slice(reported).filter(({ type }) => type !== 'raft')).toEqual([])
})
