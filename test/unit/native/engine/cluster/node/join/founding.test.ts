import { describe, expect, test } from 'vitest'
import {
  type Expectation,
  Founding,
  type Membership,
  type Verdict,
} from '../../../../../../../src/native/engine/cluster/node/join/founding.ts'

const NOBODY: Membership = { founders: [], founded: false }
const member = (node: string, directory = `directory of ${node}`) => ({ node, directory, address: `${node}:7400` })
const founding = (node: string, expected: number, stored: Membership = NOBODY, directory?: string) =>
  new Founding(member(node, directory), { nodes: expected, shards: 16 }, stored)

/** All nodes exchange introductions until none learns anything new. */
function talk(nodes: readonly Founding[]): Verdict[] {
  const verdicts: Verdict[] = []
  for (let round = 0; round < 4; round++) {
    for (const one of nodes) for (const other of nodes) if (one !== other) verdicts.push(one.meet(other.introduction))
  }
  return verdicts
}

describe('founding', () => {
  test('a node whose settings name no other node creates a cluster by itself', () => {
    const alone = founding('a', 1)
    expect(alone.begin()).toEqual({ type: 'agreed', membership: { founders: [member('a')], founded: true } })
  })

  test('three nodes agree on the list of founders, who create the cluster together, only once all three have met', () => {
    const [a, b, c] = [founding('a', 3), founding('b', 3), founding('c', 3)] as const
    talk([a, b])
    expect(a.membership).toEqual(NOBODY)
    talk([a, b, c])
    const founded = { founders: [member('a'), member('b'), member('c')], founded: true }
    for (const node of [a, b, c]) expect(node.membership).toEqual(founded)
  })

  test('founders create the cluster only after each of them has agreed to the same list', () => {
    const [a, b, c] = [founding('a', 3), founding('b', 3), founding('c', 3)] as const
    a.meet(b.introduction)
    a.meet(c.introduction)
    expect(a.membership.founders).toHaveLength(3)
    expect(a.membership.founded).toBe(false)
    a.meet(b.introduction)
    expect(a.membership.founded).toBe(false)
  })

  test('of the nodes that create a cluster together, one can learn from another that all have agreed, even if the rest is down', () => {
    const founders = [member('a'), member('b'), member('c')]
    const a = founding('a', 3, { founders, founded: false })
    a.meet(founding('b', 3, { founders, founded: false }).introduction)
    expect(a.membership.founded).toBe(false)
    expect(a.meet(founding('b', 3, { founders, founded: true }).introduction)).toMatchObject({ type: 'agreed' })
    expect(a.membership).toEqual({ founders, founded: true })
  })

  test('founders that have lost their manifest files create no new cluster, and learn the members from another founder', () => {
    const founders = [member('a'), member('b'), member('c')]
    const withoutManifest = (node: string) => new Founding(member(node), { nodes: 3, shards: 16 }, 'forgotten')
    const [a, b, c] = [withoutManifest('a'), withoutManifest('b'), withoutManifest('c')] as const
    expect(talk([a, b, c]).every(({ type }) => type === 'wait')).toBe(true)
    a.meet(founding('b', 3, { founders, founded: true }).introduction)
    expect(a.membership).toEqual({ founders, founded: true })
  })

  test('if a node that has helped to create the cluster returns with an empty directory, the others reject it and tell it what to do', () => {
    const nodes = [founding('a', 3), founding('b', 3), founding('c', 3)] as const
    talk(nodes)
    const emptied = founding('c', 3, NOBODY, 'a new directory')
    expect(nodes[0].meet(emptied.introduction)).toMatchObject({ type: 'stranger' })
    expect(emptied.meet(nodes[0].introduction)).toMatchObject({
      type: 'excluded',
      reason: expect.stringContaining('run `troupe replace c`'),
    })
  })

  test('a new node asks an existing cluster to take it in, whatever its settings say about founders and shards', () => {
    const founders = [member('a'), member('b'), member('c')]
    const a = founding('a', 3, { founders, founded: true })
    for (const expected of [0, 1, 3, 5]) {
      const d = founding('d', expected)
      expect(d.meet(a.introduction)).toEqual({ type: 'joining' })
      expect(a.meet(d.introduction)).toEqual({ type: 'candidate' })
    }
  })

  test('a new node takes part in a cluster as soon as a member tells it a list of members that contains the new node', () => {
    const founders = [member('a')]
    const a = founding('a', 1, { founders, founded: true })
    const d = founding('d', 0)
    a.members = {
      version: 1,
      members: [member('a'), member('d')].map((one) => ({ ...one, state: 'voter' as const })),
      removed: [],
      copies: 3,
    }
    expect(d.meet(a.introduction)).toEqual({ type: 'agreed', membership: { founders, founded: true } })
    expect(d.members).toEqual(a.members)
    expect(a.meet(d.introduction)).toEqual({ type: 'wait' })
  })

  test('nodes that are told to join an existing cluster never create one', () => {
    const [a, b, c] = [founding('a', 3), founding('b', 3), founding('c', 0)] as const
    talk([a, b, c])
    for (const node of [a, b, c]) expect(node.membership).toEqual(NOBODY)
  })

  test('a node that was removed stays out, also with an empty directory, until it is replaced', () => {
    const a = founding('a', 1, { founders: [member('a')], founded: true })
    a.members = { ...a.members, version: 3, removed: ['d'] }
    const d = founding('d', 0)
    expect(a.meet(d.introduction)).toMatchObject({
      type: 'stranger',
      reason: expect.stringContaining('troupe replace d'),
    })
    expect(d.meet(a.introduction)).toMatchObject({
      type: 'stranger',
      reason: expect.stringContaining('troupe replace d'),
    })
  })

  test('a node that has agreed to a list of founders never agrees to a different list, even if one of the founders is replaced', () => {
    const [a, b, c] = [founding('a', 3), founding('b', 3), founding('c', 3)] as const
    a.meet(b.introduction)
    a.meet(c.introduction)
    const successor = founding('c', 3, NOBODY, 'a new directory')
    b.meet(successor.introduction)
    talk([a, b, successor])
    expect([a, b, successor].some(({ membership }) => membership.founded)).toBe(false)
  })

  test('nodes with different settings create no cluster together, and report which settings differ', () => {
    expect(founding('a', 3).meet(founding('b', 5).introduction)).toMatchObject({
      reason: expect.stringContaining('expects 5'),
    })
    expect(founding('a', 3).meet(founding('a', 3).introduction)).toMatchObject({
      reason: expect.stringContaining('calls itself a'),
    })
  })

  test('a node that has helped to create the cluster takes part at once after a restart', () => {
    const founders = [member('a'), member('b'), member('c')]
    const restarted = founding('a', 3, { founders, founded: true })
    expect(restarted.meet(founding('b', 3, { founders, founded: true }).introduction)).toEqual({ type: 'wait' })
    expect(restarted.membership.founded).toBe(true)
  })
})

describe('founding with more nodes than it needs', () => {
  const pod = (node: string, more: Partial<Expectation> = {}) =>
    new Founding(member(node), { nodes: 3, shards: 16, unanswered: () => [], ...more }, NOBODY)
  const old = () => founding('a', 3, { founders: ['a', 'b', 'c'].map((node) => member(node)), founded: true })
  const lists = (nodes: readonly Founding[]) =>
    nodes.map(({ membership }) => membership.founders.map(({ node }) => node).join(''))

  test('a node that has met a cluster founds none, even after that cluster has become silent', () => {
    const nodes = [founding('d', 3), founding('e', 3), founding('f', 3)]
    for (const node of nodes) expect(node.meet(old().introduction)).toEqual({ type: 'joining' })
    for (const node of nodes) node.leave('a')
    talk(nodes)
    expect(lists(nodes)).toEqual(['', '', ''])
    expect(nodes[0]?.obstacle).toContain('it has met one')
  })

  test('new nodes found no cluster while one of their peers has met one', () => {
    const nodes = [pod('d'), pod('e'), pod('f')]
    const witness = pod('g', { hasMetCluster: true })
    for (const node of nodes) node.meet(witness.introduction)
    talk(nodes)
    expect(lists(nodes)).toEqual(['', '', ''])
    expect(nodes[0]?.obstacle).toContain('g has met one')
  })

  test('new nodes found no cluster while a node in their `join` may run, but does not answer', () => {
    const unanswered = ['a:7400']
    const nodes = ['d', 'e', 'f'].map((node) => pod(node, { unanswered: () => unanswered }))
    talk(nodes)
    expect(lists(nodes)).toEqual(['', '', ''])
    expect(nodes[0]?.obstacle).toContain('may run at a:7400')
    unanswered.pop()
    talk(nodes)
    expect(lists(nodes)).toEqual(['def', 'def', 'def'])
  })

  test('if two lists of founders compete for a node, one is completed, and the other nodes join its cluster', () => {
    const [a, b, c, d, e] = [pod('a'), pod('b'), pod('c'), pod('d'), pod('e')] as const
    for (const other of [c, d]) a.meet(other.introduction)
    for (const other of [d, e]) b.meet(other.introduction)
    expect(lists([a, b])).toEqual(['acd', 'bde'])
    talk([e, d, c, b, a])
    const founded = [a, b, c, d, e].filter(({ membership }) => membership.founded)
    expect(lists(founded)).toEqual(['bde', 'bde', 'bde'])
    for (const loser of [a, c]) {
      expect(loser.meet(d.introduction)).toEqual({ type: 'joining' })
      expect(d.meet(loser.introduction)).toEqual({ type: 'candidate' })
    }
  })
})
