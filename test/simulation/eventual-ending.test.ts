import { afterEach, describe, expect, test } from 'vitest'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { NodeId } from '../../src/base/identity.ts'
import { crdt, defineMap } from '../../src/entry/index.ts'
import { backUp, restored, SHARDS } from './backup-scene.ts'
import { Scene } from './scene.ts'

const online = defineMap<string>('online', { consistency: 'eventual', merge: 'last-writer-wins' })
const visits = defineMap('visits', { consistency: 'eventual', merge: crdt.counter() })
let scene: Scene

afterEach(() => scene.close())

function at(node: string): Troupe {
  return scene.application([node as NodeId]).troupe
}

/** Watches the map `online`. The list gets a text for the start, for each change, and for an error. */
function follow(troupe: Troupe): readonly string[] {
  const seen: string[] = []
  const run = async (): Promise<void> => {
    for await (const change of troupe.map(online).watch({ onStanding: () => seen.push('standing') }))
      seen.push(`${change.key} ${change.type === 'set' ? change.value : change.type}`)
  }
  run().catch(({ code }: { code: string }) => seen.push(code))
  return seen
}

describe('expiry in eventually consistent maps on three nodes', () => {
  test('an eventually consistent key keeps its time through restarts, and all nodes then drop it', async () => {
    scene = await Scene.begin()
    const empty = scene.leaderless('n1').eventual.digest
    await scene.settled(at('n1').map(online).set('ann', 'here', { ttl: 20_000 }))
    await scene.pass(100)
    for (const node of scene.cluster.nodes) await scene.restart(node, 500)
    const { ttl } = (await scene.settled(at('n3').map(online).get('ann'))) ?? {}
    expect(ttl).toBeGreaterThan(13_000)
    expect(ttl).toBeLessThan(14_000)
    await scene.restart('n3' as NodeId, 20_000)
    expect(await scene.settled(at('n3').map(online).get('ann'))).toBeUndefined()
    await scene.pass(10_000)
    expect(scene.cluster.nodes.map((node) => scene.leaderless(node).eventual.digest)).toEqual([empty, empty, empty])
  })

  test('a backup keeps the times of eventually consistent keys', async () => {
    scene = await Scene.begin({ shards: SHARDS })
    const troupe = at('n1')
    await scene.settled(troupe.map(online).set('bob', 'here'))
    await scene.settled(troupe.map(online).set('ann', 'here', { ttl: 60_000 }))
    await scene.settled(troupe.map(visits).change('page', (count) => count.add(2), { ttl: 60_000 }))
    const copy = await restored(await backUp(scene))
    const read = async (): Promise<readonly unknown[]> => {
      const { troupe: reader } = copy.application()
      const found = [...(await reader.map(online).getMany(['ann', 'bob'])), await reader.map(visits).get('page')]
      return found.map((entry) => entry?.value)
    }
    await copy.pass(1000)
    expect(await copy.settled(read())).toEqual(['here', 'here', 2])
    await copy.pass(70_000)
    expect(await copy.settled(read())).toEqual([undefined, 'here', undefined])
    copy.close()
  })

  test('a new cluster takes a `ttl` for an eventually consistent key at once, and keeps the order of writes', async () => {
    scene = Scene.unfounded()
    const map = at('n1').map(online)
    const writes = [map.set('ann', 'one', { ttl: 60_000 }), map.set('ann', 'two'), map.touch('ann', 30_000)]
    await scene.settled(Promise.all(writes))
    expect(await scene.settled(map.get('ann'))).toMatchObject({ value: 'two', ttl: expect.closeTo(30_000, -3) })
  })
})

describe('watches and `clear` of eventually consistent maps on three nodes', () => {
  test('a watch yields the changes of other nodes, also after a partition, but no value that has lost', async () => {
    scene = await Scene.begin()
    const [one, three] = [at('n1').map(online), at('n3')]
    const seen = follow(three)
    await scene.pass(100)
    await scene.settled(one.set('ann', 'here', { ttl: 500 }))
    await scene.settled(one.set('bob', 'here'))
    await scene.pass(1000)
    scene.split(['n3'])
    await scene.pass(3000)
    await scene.settled(one.delete('bob'))
    await scene.settled(one.set('eve', 'older'))
    await scene.settled(three.map(online).set('eve', 'newer'))
    scene.split(['n3'], false)
    await scene.pass(10_000)
    expect(seen).toEqual(['standing', 'ann here', 'bob here', 'ann expired', 'eve newer', 'bob delete'])
  })

  test.each(['crash', 'pause'] as const)('a watch ends with COMPACTED after the %s of its node', async (fault) => {
    scene = await Scene.begin()
    const seen = follow(scene.application().troupe)
    await scene.pass(100)
    for (const node of scene.cluster.nodes) scene.cluster[fault](node)
    await scene.pass(15_000)
    expect(seen).toEqual(['standing', 'COMPACTED'])
  })

  test('`clear` removes what its node has seen, and the simultaneous writes of other nodes stay', async () => {
    scene = await Scene.begin()
    const [one, three] = [at('n1'), at('n3')]
    await scene.settled(three.map(online).setMany(Object.entries({ ann: 'old', bob: 'old' })))
    await scene.settled(three.map(visits).change('page', (count) => count.add(5)))
    await scene.pass(100)
    scene.split(['n3'])
    await scene.settled(three.map(online).setMany(Object.entries({ bob: 'new', eve: 'new' })))
    await scene.settled(three.map(visits).change('page', (count) => count.add(2)))
    await scene.pass(3000)
    expect(await scene.settled(Promise.all([one.map(online).clear(), one.map(visits).clear()]))).toEqual([2, 1])
    scene.split(['n3'], false)
    await scene.pass(10_000)
    for (const troupe of [one, three]) {
      const found = await scene.settled(troupe.map(online).getMany(['ann', 'bob', 'eve']))
      expect(found.map((entry) => entry?.value)).toEqual([undefined, 'new', 'new'])
      expect((await scene.settled(troupe.map(visits).get('page')))?.value).toBe(2)
    }
  })
})
