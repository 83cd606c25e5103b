import { afterEach, describe, expect, test, vi } from 'vitest'
import type { NodeId } from '../../src/base/identity.ts'
import { crdt, defineMap } from '../../src/entry/index.ts'
import { MemoryBudget } from '../../src/native/engine/cluster/node/shared/memory-budget.ts'
import { backUp, operator, restored, SHARDS } from './backup-scene.ts'
import { Scene } from './scene.ts'

let scene: Scene

afterEach(() => {
  scene.close()
  vi.restoreAllMocks()
})

describe('a set that separated nodes have filled', () => {
  const sets = defineMap('sets', { consistency: 'eventual', merge: crdt.set<string>() })
  /** So many elements have almost the 2 MiB that one node accepts. */
  const ELEMENTS = 200
  const elementsOf = (node: string): string[] =>
    Array.from({ length: ELEMENTS }, (_, at) => `${node}-${at}`.padEnd(10_000, '.'))

  async function fill(nodes: number): Promise<void> {
    scene = await Scene.begin({ nodes, shards: SHARDS })
    for (const node of scene.cluster.nodes) scene.split([node])
    await scene.pass(3000)
    for (const node of scene.cluster.nodes) {
      const map = scene.application([node]).troupe.map(sets)
      await scene.settled(map.change('large', (set) => elementsOf(node).map((element) => set.add(element))))
    }
    for (const node of scene.cluster.nodes) scene.split([node], false)
    await scene.pass(10_000)
  }

  test('a backup has all elements of a set of almost 6 MiB', async () => {
    await fill(3)
    const copy = await restored(await backUp(scene))
    await copy.pass(5000)
    for (const node of copy.cluster.nodes) {
      const found = await copy.settled(copy.application([node]).troupe.map(sets).get('large'))
      expect(found?.value.size).toBe(3 * ELEMENTS)
    }
    copy.close()
  })

  test('a backup fails and names a key of more than 6 MiB, and succeeds after a program has removed elements', async () => {
    await fill(4)
    const refusal = {
      code: 'TOO_LARGE',
      message: expect.stringMatching(/'large'.*`change`/),
      details: { map: 'sets', key: 'large' },
    }
    await expect(backUp(scene).then(() => 'saved')).rejects.toMatchObject(refusal)
    const map = scene.application(['n1' as NodeId]).troupe.map(sets)
    await expect(scene.settled(map.get('large'))).rejects.toMatchObject(refusal)
    await scene.settled(map.change('large', (set) => elementsOf('n2').map((element) => set.delete(element))))
    await scene.pass(1000)
    await backUp(scene)
  })
})

describe('nodes near their memory limit', () => {
  const things = defineMap<number>('things')

  /** Backs up full nodes. After each header, calls `between` and lets the nodes review their memory. */
  async function attemptsOf(between: () => Promise<unknown>): Promise<number> {
    vi.spyOn(MemoryBudget.prototype, 'isFull', 'get').mockReturnValue(true)
    const blocks = operator(scene).driver.backups.blocks({ timeout: 60_000 })
    for (let attempts = 0; ;) {
      const next = await scene.settled(blocks.next())
      if (next.done === true) return attempts
      if (next.value.type !== 'header') continue
      attempts++
      await scene.settled(between())
      await scene.pass(2000)
    }
  }

  test('a backup succeeds at its first attempt if no program writes', async () => {
    scene = await Scene.begin({ shards: SHARDS })
    const { troupe } = scene.application()
    await scene.settled(troupe.map(things).set('key', 1))
    await scene.settled(troupe.map(defineMap<number>('ranged', { sharding: 'range' })).set('key', 1))
    expect(await attemptsOf(() => troupe.map(things).get('key'))).toBe(1)
  })

  test('a backup fails and names the memory if programs keep changing a shard', async () => {
    scene = await Scene.begin({ shards: SHARDS })
    const map = scene.application().troupe.map(things)
    for (let key = 0; key < 20; key++) await scene.settled(map.set(`key-${key}`, key))
    let deleted = 0
    await expect(attemptsOf(() => map.delete(`key-${deleted++}`))).rejects.toThrow('memory limit')
  })
})
