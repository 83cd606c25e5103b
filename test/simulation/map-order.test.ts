/** Checks for all kinds of maps that writes keep their order, and that new nodes and cursors tell the truth. */

import { afterEach, assert, expect, test, vi } from 'vitest'
import type { NodeId } from '../../src/base/identity.ts'
import { crdt, defineMap, type TroupeMap } from '../../src/entry/index.ts'
import { Router } from '../../src/native/client/route/router.ts'
import { Scene } from './scene.ts'

const EVENTUAL = { consistency: 'eventual', merge: 'last-writer-wins' } as const
const online = defineMap<number>('online', EVENTUAL)
const flags = defineMap<number>('flags', { consensus: 'paxos' })
const events = defineMap<number>('events', { sharding: 'range' })
const NODES = ['n1', 'n2', 'n3'] as NodeId[]
let scene: Scene

afterEach(() => {
  scene.close()
  vi.restoreAllMocks()
})

async function keysOf(
  map: { scan(options: object): AsyncIterable<{ readonly key: string }> },
  options = {},
): Promise<string[]> {
  const keys: string[] = []
  for await (const { key } of map.scan(options)) keys.push(key)
  return keys
}

test('a late write of an eventually consistent map is repeated before the later writes of its key', async () => {
  scene = await Scene.begin({ nodes: 1 })
  const { troupe } = scene.application()
  const [map, visits] = [troupe.map(online), troupe.map(defineMap('visits', { ...EVENTUAL, merge: crdt.counter() }))]
  await scene.settled(map.set('a', 0))
  scene.cluster.pause(scene.leader)
  const calls: Promise<unknown>[] = []
  for (let value = 1; value <= 30; value++) {
    calls.push(
      map.set('a', value),
      visits.change('a', (count) => count.add()),
    )
    await scene.pass(30)
  }
  scene.cluster.resume(NODES[0] as NodeId)
  await scene.settled(Promise.all(calls))
  expect(await scene.settled(Promise.all([map.get('a'), visits.get('a')]))).toMatchObject([
    { value: 30 },
    { value: 30 },
  ])
})

test('a write does not overtake an earlier one that waits for the changes of another node', async () => {
  scene = await Scene.begin()
  scene.split(['n3'])
  const [far, near] = ['n1', 'n3'].map((node) => scene.application([node as NodeId]).troupe.map(online))
  assert(far && near)
  const { token } = await scene.settled(far.set('b', 0))
  await scene.settled(near.set('a', 0))
  const calls = Promise.all([near.set('a', 1, { after: token }), near.set('a', 2)])
  await scene.pass(1000)
  scene.split(['n3'], false)
  await scene.settled(calls)
  expect((await scene.settled(near.get('a')))?.value).toBe(2)
})

test.each([online, flags])(
  'no confirmed write of $name lands after a later one through another node',
  async (definition) => {
    scene = await Scene.begin()
    const map = scene.application().troupe.map(definition as typeof flags)
    for (const node of NODES) {
      await scene.settled(map.set('a', 0))
      scene.cluster.pause(node)
      const first = map.set('a', 1).then(
        () => true,
        () => false,
      )
      await scene.pass(4000)
      const second = map.set('a', 2)
      await scene.pass(1000)
      // The suspended node delays no later write.
      await expect(Promise.race([second, Promise.resolve('waits')])).resolves.not.toBe('waits')
      scene.cluster.resume(node)
      await scene.pass(3000)
      const [isConfirmed, found] = await scene.settled(Promise.all([first, map.get('a')]))
      expect(isConfirmed && found?.value !== 2).toBe(false)
    }
  },
)

test('a write with a fence and a `clear` keep their places among the writes of a program', async () => {
  scene = await Scene.begin({ nodes: 1 })
  const { troupe } = scene.application()
  const plain = troupe.map(defineMap<number>('plain'))
  const fence = await scene.settled(troupe.lock('lock'))
  await scene.settled(Promise.all([plain.set('a', 1, { fence }), plain.delete('a')]))
  expect(await scene.settled(keysOf(plain))).toEqual([])
  for (const map of [plain, troupe.map(events)]) {
    await scene.settled(Promise.all([map.set('a', 1), map.clear(), map.set('b', 2)]))
    expect(await scene.settled(keysOf(map))).toEqual(['b'])
  }
})

test('`clear` of a range-sharded map deletes no key that is written again after its deletion', async () => {
  scene = await Scene.begin({ nodes: 1 })
  const map = scene.application().troupe.map(events)
  await scene.settled(map.set('a', 0))
  let refills = 0
  const refill = async (): Promise<void> => {
    for await (const { type } of map.watch({ prefix: 'a' })) if (type === 'delete') await map.set('a', ++refills)
  }
  void refill()
  const cleared = scene.application().troupe.map(events).clear()
  for (let left = 200; left > 0; left--) {
    void map.set('z', left)
    await scene.pass(0.2)
  }
  await scene.settled(cleared)
  await scene.pass(100)
  expect(refills).toBe(1)
})

// The shard refuses the whole command. The write to `y` then comes before any deletion, so `clear` deletes it.
test('`clear` deletes the keys that move to another shard just before its command arrives', async () => {
  scene = await Scene.begin({ nodes: 1 })
  const [{ troupe }, other] = [scene.application(), scene.application().troupe]
  for (const key of ['a', 'x', 'y']) await scene.settled(troupe.map(events).set(key, 0))
  const submit = Reflect.get(Router.prototype, 'submit')
  const held = vi.spyOn(Router.prototype, 'submit').mockImplementation(async function (
    this: Router,
    operation,
    options,
  ) {
    if (operation.verb.isWrite) {
      held.mockRestore()
      await other.cluster.split(events, 'm')
      await other.map(events).set('y', 1)
    }
    return submit.call(this, operation, options)
  })
  expect(await scene.settled(troupe.map(events).clear())).toBe(3)
  expect(await scene.settled(keysOf(troupe.map(events)))).toEqual([])
})

/** Resolves with the keys and cursors of a watch up to this key. */
async function watchUntil(map: TroupeMap<number>, last: string, options: Parameters<TroupeMap<number>['watch']>[0]) {
  const seen: { readonly key: string; readonly cursor: string }[] = []
  for await (const change of map.watch(options)) if (seen.push(change) > 0 && change.key === last) break
  return seen
}

test.each(['range', 'directory', 'hash-range'] as const)(
  'a watch of all keys begins right after the cursor of a watch of one key: %s',
  async (sharding) => {
    scene = await Scene.begin({ nodes: 1 })
    const { troupe } = scene.application()
    const definition = defineMap<number>('events', { sharding })
    const map = troupe.map(definition)
    await scene.settled(map.set('a/first', 0))
    await scene.settled<unknown>(
      sharding === 'hash-range' ? troupe.cluster.resize(definition, 2) : troupe.cluster.split(definition, 'm/'),
    )
    const write = async (name: string): Promise<void> => {
      for (const tenant of 'abxy') await map.set(`${tenant}/${name}`, 0)
    }
    await scene.settled(write('before'))
    const options = { range: { from: 'b/own', until: 'b/own\0' }, onStanding: () => map.set('b/own', 0) }
    const [first] = await scene.settled(watchUntil(map, 'b/own', options))
    await scene.settled(write('after'))
    const seen = watchUntil(map, 'z/last', { from: first?.cursor ?? '' })
    await scene.pass(100)
    await scene.settled(map.set('z/last', 0))
    expect((await scene.settled(seen)).map(({ key }) => key).sort()).toEqual([
      'a/after',
      'b/after',
      'x/after',
      'y/after',
      'z/last',
    ])
  },
)

test('a node that takes the place of a lost one answers no read with "empty" before it has the data', async () => {
  scene = await Scene.begin({ delayMs: 20 })
  const plain = defineMap<number>('plain')
  const { troupe } = scene.application()
  await scene.settled(
    Promise.all([troupe.map(online).set('a', 1), troupe.map(flags).set('a', 1), troupe.map(plain).set('a', 1)]),
  )
  await scene.pass(1000)
  const node = 'n3' as NodeId
  scene.cluster.replace(node)
  scene.cluster.restart(node)
  const { troupe: own, computer } = scene.application([node])
  computer.lagMs = -19.9
  const timeout = 60_000
  const found = await scene.settled(
    Promise.all([
      keysOf(own.map(online), { timeout }),
      keysOf(own.map(flags), { timeout }),
      keysOf(own.map(plain), { timeout, read: 'local' }),
    ]),
  )
  expect(found).toEqual([['a'], ['a'], ['a']])
})

test('a node that was cut off when the first register was written does not list the registers as none', async () => {
  scene = await Scene.begin()
  scene.split(['n3'])
  await scene.settled(
    scene
      .application(['n1' as NodeId])
      .troupe.map(flags)
      .set('a', 1, { timeout: 60_000 }),
  )
  const alone = scene.application(['n3' as NodeId]).troupe.map(flags)
  await expect(scene.settled(keysOf(alone, { timeout: 500 }))).rejects.toMatchObject({ code: 'NO_QUORUM' })
})

test('a read of an eventually consistent map succeeds after a request that could not be encoded', async () => {
  scene = await Scene.begin({ nodes: 1 })
  const { eventualMaps } = scene.cluster.connect(scene.application().computer, scene.cluster.nodes)
  const read = (after: never[]) => eventualMaps.read('online', 'a', { isNewest: true, after })
  await expect(scene.settled(read([null as never]))).rejects.toThrow(TypeError)
  expect((await scene.settled(read([]))).items).toEqual([])
})
