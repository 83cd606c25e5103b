import { describe, expect, test } from 'vitest'
import type { NodeId } from '../../src/base/identity.ts'
import { defineMap, type PaxosMap } from '../../src/entry/index.ts'
import { sizeOf } from '../campaign.ts'
import { simulate } from '../workload/runner/simulate.ts'
import { Scene } from './scene.ts'

const flags = defineMap<number>('flags', { consensus: 'paxos' })
/** How many registers a test makes and deletes. A campaign sets a million. */
const ERASED = sizeOf('deleted-registers', 600)
const AT_ONCE = 500
/** The size from which on a node shortens its log. */
const LOG_BYTES = ERASED > 10_000 ? 2 ** 22 : 2 ** 15

/** Calls a register again and again for a second, and returns the longest duration of a call. */
async function slowest(scene: Scene, map: PaxosMap<number>, key: string): Promise<number> {
  let longest = 0
  for (const end = scene.now + 1000; scene.now < end;) {
    const begun = scene.now
    await scene.settled(map.set(key, begun))
    expect((await scene.settled(map.get(key)))?.value).toBe(begun)
    longest = Math.max(longest, scene.now - begun)
  }
  return longest
}

describe('Paxos registers in a cluster', () => {
  const nodes = ['n1', 'n2', 'n3'] as NodeId[]

  test.each(nodes)(
    'while %s is suspended, calls on Paxos registers through the other nodes take no longer than before',
    async (lost) => {
      const scene = await Scene.begin()
      const others = nodes.filter((node) => node !== lost)
      const maps = others.map((node) => ({ node, map: scene.application([node]).troupe.map(flags) }))
      const usual = new Map<string, number>()
      for (const { node, map } of maps) usual.set(node, await slowest(scene, map, node))
      scene.cluster.pause(lost)
      for (const { node, map } of maps) expect(await slowest(scene, map, node)).toBeLessThan(2 * (usual.get(node) ?? 0))
      scene.close()
    },
  )

  test('with a round trip of 50 ms between nodes, a repeated write or update of a Paxos register takes less than 60 ms', async () => {
    const scene = await Scene.begin({ delayMs: 25 })
    for (const node of nodes) {
      const { troupe, computer } = scene.application([node])
      // The application runs beside its node.
      computer.lagMs = -24.9
      const map = troupe.map(flags)
      const key = `of-${node}`
      for (const call of [() => map.set(key, 0), () => map.update(key, (count = 0) => count + 1)]) {
        const times: number[] = []
        for (let count = 0; count < 20; count++) {
          const begun = scene.now
          await scene.settled(call())
          times.push(scene.now - begun)
        }
        expect(times.toSorted((a, b) => a - b)[10]).toBeLessThan(60)
      }
      expect((await scene.settled(map.get(key)))?.value).toBe(20)
    }
    scene.close()
  })

  test('an update of a Paxos register returns no result and no error that comes from an outdated value', async () => {
    const scene = await Scene.begin()
    const [own, other] = [scene.application().troupe.map(flags), scene.application().troupe.map(flags)]
    const takeOne = (left = 1): number => {
      if (left === 0) throw new Error('sold out')
      return left - 1
    }
    await scene.settled(own.update('seats', takeOne))
    await scene.settled(other.set('seats', 5))
    expect((await scene.settled(own.update('seats', takeOne))).value).toBe(4)
    await scene.settled(other.set('seats', 0))
    await expect(scene.settled(own.update('seats', takeOne))).rejects.toThrow('sold out')
    const texts = scene.application().troupe.map(defineMap<string>('texts', { consensus: 'paxos' }))
    const append = (): Promise<unknown> => scene.settled(texts.update('log', (text = '') => text + 'x'.repeat(40_000)))
    await append()
    await scene.settled(texts.delete('log'))
    await append()
    scene.close()
  })

  test('while a cluster grows from three nodes to five and shrinks to three, no update of a Paxos register is lost', async () => {
    const scene = await Scene.begin()
    const { troupe } = scene.application(['n1' as NodeId])
    const map = troupe.map(flags)
    await scene.settled(Promise.all(Array.from({ length: 100 }, (_, at) => map.set(`idle-${at}`, at))))
    let updates = 0
    const updateUntilOn = async (wanted: readonly NodeId[]): Promise<void> => {
      const isOn = (): boolean => {
        const { present = [], next = [] } = scene.leaderless('n1').registers.acceptors ?? {}
        return (
          next.length === 0 && present.length === wanted.length && present.every((one) => wanted.includes(one.node))
        )
      }
      for (const end = scene.now + 60_000; !isOn() && scene.now < end; await scene.pass(20))
        expect((await scene.settled(map.update('busy', (count = 0) => count + 1))).value).toBe(++updates)
      expect(isOn()).toBe(true)
    }
    const added = [scene.cluster.roster.add(), scene.cluster.roster.add()]
    await updateUntilOn([...nodes, ...added])
    const left = troupe.cluster
      .removeNode('n2', { timeout: 60_000 })
      .then(() => troupe.cluster.removeNode('n3', { timeout: 60_000 }))
    await updateUntilOn(['n1' as NodeId, ...added])
    await scene.settled(left)
    expect(scene.events).toContainEqual({ type: 'registers-copied', registers: 101, duration: expect.any(Number) })
    // Only the two new nodes are left to answer.
    for (const node of nodes) scene.cluster.crash(node)
    const last = scene.application(added).troupe.map(flags)
    expect((await scene.settled(last.get('busy')))?.value).toBe(updates)
    for (let at = 0; at < 100; at++) expect((await scene.settled(last.get(`idle-${at}`)))?.value).toBe(at)
    scene.close()
  })

  test(
    `after ${ERASED} Paxos registers were made and deleted, half of them while a node was down, the nodes store none of them`,
    async () => {
      const scene = await Scene.begin({ logBytes: LOG_BYTES })
      const map = scene.application(['n1' as NodeId]).troupe.map(flags)
      const churn = async (from: number, until: number): Promise<void> => {
        for (let first = from; first < until; first += AT_ONCE) {
          const keys = Array.from({ length: Math.min(AT_ONCE, until - first) }, (_, at) => `key-${first + at}`)
          await scene.settled(Promise.all(keys.map((key) => map.set(key, 1).then(() => map.delete(key)))))
        }
      }
      await churn(0, ERASED / 2)
      await scene.settled(map.set('old', 1))
      await scene.pass(100)
      scene.cluster.crash('n3' as NodeId)
      await scene.settled(map.delete('old'))
      await churn(ERASED / 2, ERASED)
      const storing = (): NodeId[] => nodes.filter((node) => scene.leaderless(node).registers.hasRegisters)
      expect(scene.leaderless('n1').registers.hasRegisters).toBe(true)
      scene.cluster.restart('n3' as NodeId)
      await scene.pass(1000)
      await scene.until(scene.now + 3_600_000, () => storing().length === 0)
      await scene.pass(10_000)
      expect(storing()).toEqual([])
      for (const node of nodes) expect(scene.cluster.roster.site(node).storage.bytes).toBeLessThan(4 * LOG_BYTES)
      scene.cluster.crash('n1' as NodeId)
      expect(
        await scene.settled(
          scene
            .application(['n3' as NodeId])
            .troupe.map(flags)
            .get('old'),
        ),
      ).toBeUndefined()
      scene.close()
    },
    Math.max(900_000, 4 * ERASED),
  )

  test('without a majority, each call on a Paxos register ends in time and says that nothing has changed', async () => {
    const scene = await Scene.begin()
    const { leader, followers } = scene
    const map = scene.application([leader]).troupe.map(flags)
    await scene.settled(map.set('a', 1))
    for (const node of followers) scene.cluster.crash(node)
    const calls = Array.from({ length: 100 }, (_, at) => map.set(`key ${at}`, 1, { timeout: 1000 + at }))
    const ends = await scene.settled(Promise.allSettled(calls))
    const codes = ends.map((end) => (end.status === 'rejected' ? end.reason.code : end.status))
    expect(new Set(codes)).toEqual(new Set(['NO_QUORUM']))
    scene.close()
  })

  test('sending large values of Paxos registers to a follower on a slow link does not delay the replication of the log', async () => {
    const scene = await Scene.begin()
    const { leader } = scene
    const [slow = leader] = scene.followers
    const { troupe } = scene.application([leader])
    const map = troupe.map(defineMap<string>('texts', { consensus: 'paxos' }))
    scene.cluster.network.slowDown(leader, slow, 500)
    for (let at = 0; at < 200; at++) await scene.settled(map.set(String(at % 10), 'x'.repeat(60_000)))
    await scene.settled(troupe.map(defineMap<number>('numbers')).set('a', 1))
    await scene.pass(10_000)
    const applied = (node: NodeId) => scene.cluster.status(node)?.groups.find(({ shard }) => shard === 0)?.appliedIndex
    expect(applied(slow)).toBe(applied(leader))
    scene.close()
  })

  test('a node that replaces a lost one gets all Paxos registers', async () => {
    const scene = await Scene.begin()
    const map = scene.application().troupe.map(flags)
    for (let key = 0; key < 30; key++) await scene.settled(map.set(String(key), key))
    scene.cluster.replace('n2' as NodeId)
    scene.cluster.restart('n2' as NodeId)
    await scene.pass(60_000)
    // The registers that n3 has must be on the new node as well, because n1 and n2 are a majority.
    scene.cluster.crash('n3' as NodeId)
    for (let key = 0; key < 30; key++) expect((await scene.settled(map.get(String(key))))?.value).toBe(key)
    scene.close()
  })

  const seeds = [1, 4, 7, 10, 12, 18]
  test.each(seeds)('registers are linearizable under the faults of seed %i', async (seed) => {
    const { failure, history } = await simulate({ seed, consensus: 'paxos', duration: '10s' })
    expect(failure).toBeUndefined()
    expect(history.operations.some(({ outcome }) => outcome === 'ok')).toBe(true)
  })
})

test('a node with an older copy of its directory does not count its own answer to a read that began before it noticed', async () => {
  const scene = await Scene.begin()
  const { cluster } = scene
  const [one, two] = ['n1', 'n2'] as [NodeId, NodeId]
  const map = scene.application([one]).troupe.map(flags)
  await scene.settled(map.set('k', 1))
  await scene.pass(500)
  cluster.backUp(one)
  await scene.restart(one, 100)
  await scene.pass(3000)
  // Only n1 and n2 get the second value. Then n2 stops, and n1 forgets it.
  scene.split(['n3'])
  await scene.settled(map.set('k', 2))
  await scene.pass(3000)
  cluster.crash(two)
  cluster.crash(one)
  cluster.restore(one)
  await scene.pass(2000)
  const answer = map.get('k', { timeout: 60_000 })
  await scene.pass(500)
  scene.split(['n3'], false)
  await scene.pass(3000)
  cluster.restart(two)
  expect((await scene.settled(answer))?.value).toBe(2)
  scene.close()
})
