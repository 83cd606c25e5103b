import { afterEach, describe, expect, test, vi } from 'vitest'
import type { NodeId } from '../../src/base/identity.ts'
import { crdt, defineMap } from '../../src/index.ts'
import { backUp, restored, SHARDS } from './backup-scene.ts'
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
