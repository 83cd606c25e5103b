import { afterEach, describe, expect, test } from 'vitest'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { NodeId } from '../../src/base/identity.ts'
import { crdt, defineMap } from '../../src/entry/index.ts'
import { Scene } from './scene.ts'

const online = defineMap<string>('online', { consistency: 'eventual', merge: 'last-writer-wins' })
const visits = defineMap('visits', { consistency: 'eventual', merge: crdt.counter() })
let scene: Scene

afterEach(() => scene.close())

function at(node: string): Troupe {
  return scene.application([node as NodeId]).troupe
}

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

describe('an eventually consistent map on three nodes', () => {
  test('the other nodes see a write to an eventually consistent map at once', async () => {
    scene = await Scene.begin()
    await scene.settled(at('n1').map(online).set('ann', 'here'))
    await scene.pass(50)
    for (const node of ['n1', 'n2', 'n3'])
      expect((await scene.settled(at(node).map(online).get('ann')))?.value).toBe('here')
  })

  test('both sides of a partition accept writes to eventually consistent maps; after it, all nodes agree and show which writes were lost', async () => {
    scene = await Scene.begin()
    const [one, three] = [at('n1'), at('n3')]
    await scene.settled(one.map(online).set('ann', 'before'))
    await scene.pass(50)
    scene.split(['n3'])
    await scene.pass(5000)
    await scene.settled(one.map(online).set('ann', 'majority'))
    await scene.settled(three.map(online).set('bob', 'minority'))
    await scene.settled(three.map(online).delete('gone'))
    await scene.pass(10)
    await scene.settled(three.map(online).set('ann', 'minority'))
    await scene.settled(one.map(visits).change('page', (count) => count.add(2)))
    await scene.settled(three.map(visits).change('page', (count) => count.add(3)))
    expect((await scene.settled(one.map(online).get('ann')))?.value).toBe('majority')
    scene.split(['n3'], false)
    await scene.pass(5000)
    for (const troupe of [one, three]) {
      expect((await scene.settled(troupe.map(online).get('ann')))?.value).toBe('minority')
      expect((await scene.settled(troupe.map(online).get('bob')))?.value).toBe('minority')
      expect((await scene.settled(troupe.map(visits).get('page')))?.value).toBe(5)
      const conflicts = await scene.settled(all(troupe.map(online).conflicts()))
      expect(conflicts.map(({ key, values }) => [key, values.map(({ value }) => value)])).toEqual([
        ['ann', ['minority', 'majority']],
      ])
    }
    const [conflict] = await scene.settled(all(one.map(online).conflicts()))
    await scene.settled(one.map(online).set('ann', 'settled', { context: conflict?.context ?? '' }))
    await scene.pass(100)
    expect(await scene.settled(all(three.map(online).conflicts()))).toEqual([])
  })

  test('an isolated node that crashes still has all acknowledged writes to eventually consistent maps', async () => {
    scene = await Scene.begin()
    scene.split(['n3'])
    await scene.pass(3000)
    const three = at('n3')
    for (let at = 0; at < 20; at++) await scene.settled(three.map(online).set(`key-${at}`, `value-${at}`))
    await scene.settled(three.map(online).delete('key-0'))
    await scene.restart('n3' as NodeId, 1000)
    const again = at('n3')
    expect(await scene.settled(again.map(online).get('key-0'))).toBeUndefined()
    expect(await scene.settled(all(again.map(online).scan()))).toHaveLength(19)
    scene.split(['n3'], false)
    await scene.pass(5000)
    expect(await scene.settled(all(at('n1').map(online).scan()))).toHaveLength(19)
  })

  test('with a session token, a read of an eventually consistent map at another node waits until that node has the writes of the session', async () => {
    scene = await Scene.begin()
    const { token } = await scene.settled(at('n1').map(online).set('ann', 'here'))
    expect((await scene.settled(at('n2').map(online).get('ann', { after: token })))?.value).toBe('here')
    scene.split(['n3'])
    await scene.pass(3000)
    const { token: later } = await scene.settled(at('n1').map(online).set('ann', 'away', { after: token }))
    const late = at('n3').map(online).get('ann', { after: later, timeout: 1000 })
    await expect(scene.settled(late)).rejects.toMatchObject({ code: 'TIMEOUT' })
    const waiting = at('n3').map(online).get('ann', { after: later, timeout: 60_000 })
    scene.split(['n3'], false)
    expect((await scene.settled(waiting))?.value).toBe('away')
  })

  test('the token of a read includes removals, so that another node does not return what was removed', async () => {
    scene = await Scene.begin()
    const rooms = defineMap('rooms', { consistency: 'eventual', merge: crdt.set<string>() })
    const [one, three] = [at('n1'), at('n3')]
    await scene.settled(one.map(rooms).change('lobby', (names) => names.add('ann', 'bob')))
    await scene.settled(one.map(online).set('bob', 'here'))
    await scene.pass(100)
    scene.split(['n3'])
    await scene.settled(one.map(rooms).change('lobby', (names) => names.delete('bob')))
    await scene.settled(one.map(online).delete('bob'))
    const room = await scene.settled(one.map(rooms).get('lobby'))
    const bob = await scene.settled(one.map(online).get('bob', { receipt: true }))
    const reads = Promise.all([
      three.map(rooms).get('lobby', { after: room?.token, timeout: 60_000 }),
      three.map(online).get('bob', { after: bob.token, timeout: 60_000 }),
    ])
    await scene.pass(3000)
    scene.split(['n3'], false)
    expect((await scene.settled(reads)).map((found) => found?.value)).toEqual([new Set(['ann']), undefined])
  })

  test('a suspended node does not execute an old write, even if its caller has replaced a value from a fast clock', async () => {
    scene = await Scene.begin()
    scene.cluster.stepClock('n2' as NodeId, 9000)
    await scene.settled(at('n2').map(online).set('bob', 'early'))
    await scene.pass(100)
    const one = at('n1').map(online)
    await scene.settled(one.set('bob', 'replaced'))
    scene.cluster.pause('n1' as NodeId)
    await expect(scene.settled(one.set('ann', 'old', { timeout: 1000 }))).rejects.toMatchObject({
      code: 'OUTCOME_UNKNOWN',
    })
    await scene.settled(at('n3').map(online).set('ann', 'new'))
    scene.cluster.resume('n1' as NodeId)
    await scene.pass(5000)
    expect((await scene.settled(at('n3').map(online).get('ann')))?.value).toBe('new')
  })

  test('a node that was suspended gets each write to an eventually consistent map that waited for it', async () => {
    scene = await Scene.begin()
    const keys = Array.from({ length: 240 }, (_, at) => `key-${1000 + at}`)
    const one = at('n1').map(online)
    const textOf = (key: string): string => key.padEnd(15_000 - 100 * (keys.indexOf(key) % 7))
    await scene.pass(2000)
    scene.cluster.pause('n3' as NodeId)
    // The writes need more than the 2 MiB that may be unconfirmed.
    for (const key of keys) await scene.settled(one.set(key, textOf(key)))
    scene.cluster.resume('n3' as NodeId)
    await scene.pass(10_000)
    for (const node of ['n1', 'n2', 'n3']) {
      const entries = await scene.settled(all(at(node).map(online).scan()))
      expect(entries.filter(({ key, value }) => value === textOf(key)).map(({ key }) => key)).toEqual(keys)
    }
  })

  test('a merge function gives the same bytes on five nodes, and if it differs between nodes, the conflict stays visible', async () => {
    scene = await Scene.begin({ nodes: 5 })
    const nodes = ['n1', 'n2', 'n3', 'n4', 'n5']
    const joined = (node: string, glue: string) =>
      at(node).map(defineMap<string>('joined', { consistency: 'eventual', merge: (values) => values.join(glue) }))
    for (const node of nodes) scene.split([node])
    for (const node of nodes) await scene.settled(joined(node, ' ').set('key', node))
    // The nodes meet one after the other, so each gets the values in another order.
    for (const node of ['n4', 'n1', 'n5', 'n2']) {
      scene.split([node], false)
      await scene.pass(1500)
    }
    await scene.pass(5000)
    for (const node of nodes) expect((await scene.settled(joined(node, ' ').get('key')))?.value).toBe(nodes.join(' '))
    const odd = joined('n5', '+')
    expect((await scene.settled(odd.get('key')))?.value).toBe(nodes.join('+'))
    expect((await scene.settled(all(odd.conflicts()))).map(({ values }) => values.length)).toEqual([5])
  })

  test('while five nodes are divided in two parts, both accept writes to eventually consistent maps, and five seconds after the network is back all nodes have the same values', async () => {
    scene = await Scene.begin({ nodes: 5 })
    const [some, others] = [
      ['n1', 'n2'],
      ['n3', 'n4', 'n5'],
    ] as [NodeId[], NodeId[]]
    const links = some.flatMap((one) => others.flatMap((other) => [[one, other] as const, [other, one] as const]))
    for (const [from, to] of links) scene.cluster.network.cut(from, to)
    await scene.pass(5000)
    for (const node of [...some, ...others]) {
      const troupe = at(node)
      for (let round = 0; round < 20; round++)
        await scene.settled(troupe.map(visits).change(`page-${round % 3}`, (count) => count.add(round)))
      await scene.settled(troupe.map(online).set(`own-${node}`, node))
    }
    for (const key of ['a', 'b', 'c']) {
      for (const node of ['n1', 'n5']) {
        await scene.settled(at(node).map(online).set(key, `${key} of ${node}`))
        await scene.pass(10)
      }
    }
    for (const [from, to] of links) scene.cluster.network.heal(from, to)
    await scene.pass(5000)
    scene.cluster.checkDigests()
    expect(scene.cluster.failure).toBeUndefined()
    for (const node of ['n2', 'n4']) {
      const troupe = at(node)
      const sums = [0, 1, 2].map(async (page) => (await troupe.map(visits).get(`page-${page}`))?.value)
      expect(await scene.settled(Promise.all(sums))).toEqual([5 * 63, 5 * 70, 5 * 57])
      const conflicts = await scene.settled(all(troupe.map(online).conflicts()))
      expect(conflicts.map(({ key }) => key)).toEqual(['a', 'b', 'c'])
    }
  })

  test('a read that waits for changes of a session token ends with an error, not a timeout, if they were lost with their node', async () => {
    scene = await Scene.begin({ nodes: 4 })
    const one = at('n1')
    scene.split(['n4'])
    await scene.pass(3000)
    const { token } = await scene.settled(at('n4').map(online).set('ann', 'lost'))
    scene.cluster.crash('n4' as NodeId)
    const away = one.map(online).get('ann', { after: token, timeout: 1000 })
    await expect(scene.settled(away)).rejects.toMatchObject({ code: 'TIMEOUT', message: expect.stringContaining('n4') })
    await scene.settled(one.cluster.removeNode('n4', { timeout: 60_000 }))
    const lost = one.map(online).get('ann', { after: token, timeout: 60_000 })
    await expect(scene.settled(lost)).rejects.toMatchObject({ code: 'CONFLICT' })
  })

  test('restarts of a node do not add to the stored size of a counter, and its sum stays exact', async () => {
    scene = await Scene.begin()
    for (let round = 1; round <= 8; round++) {
      await scene.settled(
        at('n3')
          .map(visits)
          .change('page', (count) => count.add(1)),
      )
      await scene.restart('n3' as NodeId, 100)
    }
    await scene.pass(5000)
    const read = await scene.settled(at('n1').map(visits).get('page'))
    expect(read?.value).toBe(8)
    // The context of a counter names each of its parts twice.
    expect(read?.context.split('.')).toHaveLength(2)
  })

  test('a counter of an eventually consistent map stays exact when a node starts from an older copy of its data directory', async () => {
    scene = await Scene.begin()
    const node = 'n3' as NodeId
    const count = async (by: number): Promise<void> => {
      const change = at('n3')
        .map(visits)
        .change('page', (page) => page.add(by))
      await scene.settled(change)
    }
    await count(1)
    scene.cluster.backUp(node)
    await count(10)
    await scene.pass(5000)
    scene.cluster.crash(node)
    scene.cluster.restore(node)
    await count(100)
    await scene.pass(5000)
    for (const one of ['n1', 'n3']) expect((await scene.settled(at(one).map(visits).get('page')))?.value).toBe(111)
  })

  test('a scan continues after a key whose conflicting values are too large to be read together, and a write can settle the conflict', async () => {
    scene = await Scene.begin({ nodes: 4 })
    const files = defineMap<string>('files', { consistency: 'eventual', merge: 'keep-both' })
    const nodes = ['n1', 'n2', 'n3', 'n4']
    for (const node of nodes) scene.split([node])
    await scene.pass(3000)
    for (const node of nodes) {
      for (let part = 0; part < 3; part++)
        await scene.settled(at(node).map(files).set('large', `${node}${part}`.padEnd(690_000, '.')))
    }
    for (const node of nodes) scene.split([node], false)
    await scene.pass(10_000)
    const map = at('n1').map(files)
    await scene.settled(map.set('small', 'text'))
    const entries = await scene.settled(all(map.scan()))
    expect(entries.map(({ key }) => key)).toEqual(['large', 'small'])
    expect(entries[1]?.values).toEqual(['text'])
    expect(() => entries[0]?.values).toThrow('too large to be read together')
    await expect(scene.settled(map.get('large'))).rejects.toMatchObject({ code: 'TOO_LARGE' })
    const [conflict] = await scene.settled(all(map.conflicts()))
    expect(conflict?.values.length).toBeGreaterThan(5)
    await scene.settled(map.set('large', 'settled', { context: conflict?.context ?? '' }))
    expect((await scene.settled(map.get('large')))?.values).toEqual(['settled'])
  })

  test('a value that is merged field by field shows the conflicting values of its registers, besides its counters and sets', async () => {
    scene = await Scene.begin()
    const type = crdt.object({ title: crdt.register<string>(), likes: crdt.counter(), tags: crdt.set<string>() })
    const posts = defineMap('posts', { consistency: 'eventual', merge: type })
    scene.split(['n3'])
    await scene.pass(3000)
    for (const node of ['n1', 'n3']) {
      const change = at(node)
        .map(posts)
        .change('post', ({ title, likes, tags }) => {
          title.set(node)
          likes.add(1)
          tags.add(node)
        })
      await scene.settled(change)
      await scene.pass(10)
    }
    scene.split(['n3'], false)
    await scene.pass(5000)
    const one = at('n1')
    const [conflict] = await scene.settled(all(one.map(posts).conflicts()))
    expect(conflict?.values.map(({ value }) => value)).toEqual(['n3', 'n1'])
    await scene.settled(one.map(posts).change('post', ({ title }) => title.set('settled')))
    expect(await scene.settled(all(one.map(posts).conflicts()))).toEqual([])
    expect((await scene.settled(one.map(posts).get('post')))?.value).toMatchObject({ title: 'settled', likes: 2 })
  })

  test('a node that was removed from the cluster refuses writes to eventually consistent maps, because it can send them to nobody', async () => {
    scene = await Scene.begin({ nodes: 4 })
    const [one, four] = [at('n1'), at('n4')]
    await scene.settled(four.map(online).set('ann', 'member'))
    await scene.settled(one.cluster.removeNode('n4', { timeout: 60_000 }))
    await scene.pass(5000)
    await expect(scene.settled(four.map(online).set('ann', 'removed'))).rejects.toMatchObject({ code: 'CLOSED' })
    expect((await scene.settled(one.map(online).get('ann')))?.value).toBe('member')
  })

  test.each(['n1', 'n2', 'n3', 'n4'])(
    'the node %s refuses writes soon after its removal, however it has learned of it',
    async (node) => {
      // With slow disks, the log of the meta group brings the news before another node has stored it.
      scene = await Scene.begin({ nodes: 4, syncMs: [20, 40] })
      const [own, other] = [at(node), at(node === 'n1' ? 'n2' : 'n1')]
      await scene.settled(own.map(online).set('ann', 'member'))
      await scene.settled(other.cluster.removeNode(node, { timeout: 60_000 }))
      await scene.pass(2000)
      await expect(scene.settled(own.map(online).set('ann', 'removed'))).rejects.toMatchObject({ code: 'CLOSED' })
    },
  )

  test('a node that leaves takes no writes while it reaches no other node, because the others remove it without them', async () => {
    scene = await Scene.begin({ nodes: 4, shards: 8 })
    const [one, four] = [at('n1'), at('n4')]
    const removed = four.cluster.removeNode('n1', { timeout: 120_000 })
    await scene.pass(10)
    await scene.settled(four.cluster.changeMoves({ action: 'pause' }))
    await scene.pass(1500)
    scene.split(['n1'])
    await scene.pass(5000)
    await expect(scene.settled(one.map(online).set('ann', 'alone'))).rejects.toMatchObject({
      message: expect.stringContaining('this node is leaving'),
    })
    await scene.settled(four.cluster.changeMoves({ action: 'resume' }))
    await scene.settled(removed)
  })

  test('after a partition, all nodes list the elements of a set in the same order, and a counter beyond its limit can fall', async () => {
    scene = await Scene.begin()
    const merge = crdt.object({ tags: crdt.set<string>(), likes: crdt.counter() })
    const maps = ['n1', 'n3'].map((node) => at(node).map(defineMap('posts', { consistency: 'eventual', merge })))
    scene.split(['n3'])
    for (const [place, map] of maps.entries()) {
      await scene.settled(map.change('post', ({ tags }) => tags.add(`tag ${place}`)))
      await scene.settled(map.change('post', ({ likes }) => likes.add(2 ** 47)))
    }
    scene.split(['n3'], false)
    await scene.pass(10_000)
    for (const map of maps) {
      expect([...((await scene.settled(map.get('post')))?.value.tags ?? [])]).toEqual(['tag 0', 'tag 1'])
      await scene.settled(map.change('post', ({ likes }) => likes.add(-1)))
      await expect(scene.settled(map.change('post', ({ likes }) => likes.add(1)))).rejects.toMatchObject({
        code: 'TOO_LARGE',
      })
    }
  })
})
