import { describe, expect, test } from 'vitest'
import { placementsIn } from '../../../../../src/api/runtime/shards.ts'
import { KEY_LIMIT_BYTES } from '../../../../../src/base/limit.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { type CompleteDriver, completeDriver } from '../../../../../src/contract/middleware/complete.ts'
import type { PlaceChange } from '../../../../../src/contract/model/member.ts'
import { MemorySnapshots } from '../../../../../src/native/engine/host/snapshot/memory-snapshots.ts'
import { memoryDriver } from '../../../../../src/testing/memory/memory.ts'
import { TestCluster } from './cluster.ts'

const MAPS = ['carts@+directory', 'orders@+directory']
const TENANTS = ['acme', 'acme-2', 'acme0', 'bert', 'zoe']
const NODES = ['n1', 'n2', 'n3', 'n4', 'n5']
const bytes = (text: string) => new TextEncoder().encode(text)
const textOf = (value: Uint8Array | undefined) => value && new TextDecoder().decode(value)

/** Waits for a promise while the cluster runs. */
async function during<Result>(cluster: TestCluster, promise: Promise<Result>, ms = 60_000): Promise<Result> {
  let isOver = false
  const ended = promise.finally(() => {
    isOver = true
  })
  ended.catch(() => undefined)
  for (let left = ms; left > 0 && !isOver; left -= 50) await cluster.run(50)
  return ended
}

interface Scene {
  readonly cluster: TestCluster
  readonly driver: CompleteDriver
}

async function sceneOf(names = NODES): Promise<Scene> {
  const cluster = new TestCluster(names, 4, { snapshots: () => new MemorySnapshots() })
  await cluster.run(1000)
  return { cluster, driver: cluster.application(true) }
}

async function place({ cluster, driver }: Scene, change: Omit<PlaceChange, 'type'>): Promise<void> {
  for (let left = 200; left > 0; left--) {
    const { isDone } = await during(cluster, driver.nodes.change({ type: 'place', ...change }, {}))
    if (isDone) return
    await cluster.run(100)
  }
  throw new Error(`${change.tenant} did not get its place`)
}

/** Counts up the keys of all tenants in turn, and checks before each write that the last one is there. */
function count({ cluster, driver }: Scene): { readonly counts: Map<string, number>; stop(): Promise<void> } {
  const counts = new Map<string, number>()
  const computer = cluster.computerOf(driver)
  let isOver = false
  const write = async (map: string): Promise<void> => {
    for (let turn = 0; !isOver; turn++) {
      const key = `${TENANTS[turn % TENANTS.length]}/${turn % 7}`
      const known = counts.get(`${map} ${key}`) ?? 0
      expect(Number(textOf((await driver.maps.get(map, key, {})).value) ?? 0)).toBe(known)
      await driver.maps.set(map, key, bytes(`${known + 1}`), {})
      counts.set(`${map} ${key}`, known + 1)
      await new Promise<void>((resolve) => computer.at(computer.now() + 10, resolve))
    }
  }
  const writers = Promise.all(MAPS.map(write))
  return {
    counts,
    async stop() {
      isOver = true
      await during(cluster, writers)
    },
  }
}

async function stored({ cluster, driver }: Scene): Promise<Map<string, number>> {
  const found = new Map<string, number>()
  const scan = async (map: string): Promise<void> => {
    const whole = { from: '', until: '' }
    for await (const { key, value } of driver.maps.scan(map, whole, {
      reverse: false,
      limit: Number.POSITIVE_INFINITY,
    }))
      found.set(`${map} ${key}`, Number(textOf(value)))
  }
  for (const map of MAPS) await during(cluster, scan(map))
  return found
}

async function shardsOf({ cluster, driver }: Scene): Promise<readonly (number | undefined)[]> {
  const written = TENANTS.flatMap((tenant) => MAPS.map((map) => driver.maps.get(map, `${tenant}/1`, {})))
  return (await during(cluster, Promise.all(written))).map(({ receipt }) => receipt.shard)
}

const placements = async ({ cluster, driver }: Scene) => placementsIn(await during(cluster, driver.status({})))

describe('maps that are sharded by the directory of tenants', () => {
  test('a tenant moves to a node and on to another one with its keys of all maps, while programs write; no other tenant moves', {
    tags: 'long',
  }, async () => {
    const scene = await sceneOf()
    const counter = count(scene)
    await scene.cluster.run(1000)
    const [before] = await shardsOf(scene)
    await place(scene, { tenant: 'acme', node: 'n5' })
    const [one, other, ...others] = await shardsOf(scene)
    expect(one).toBe(other)
    expect(one).not.toBe(before)
    expect(others).toEqual(others.map(() => before))
    expect(await placements(scene)).toMatchObject([{ tenant: 'acme', node: 'n5', leader: 'n5', shard: one }])
    await place(scene, { tenant: 'acme', node: 'n2' })
    expect(await placements(scene)).toMatchObject([{ tenant: 'acme', node: 'n2', leader: 'n2', shard: one }])
    await counter.stop()
    expect(await stored(scene)).toEqual(counter.counts)
  })

  test('an operator can choose the leader of a shard with tenants', async () => {
    const scene = await sceneOf(['n1', 'n2', 'n3'])
    const { cluster, driver } = scene
    const [shard = 0] = await shardsOf(scene)
    for (const to of ['n1', 'n2']) {
      while (!(await during(cluster, driver.nodes.change({ type: 'lead', shard, to }, {}))).isDone)
        await cluster.run(100)
      const { groups } = await during(cluster, driver.status({}))
      expect(groups.find((group) => group.shard === shard)?.leader).toBe(to)
    }
  })

  test('a watch of all tenants sees each change of a key once and in order, while tenants move', {
    tags: 'long',
  }, async () => {
    const scene = await sceneOf(['n1', 'n2', 'n3'])
    const { cluster, driver } = scene
    const [map = ''] = MAPS
    const seen = new Map<string, number>()
    const watch = async (): Promise<void> => {
      for await (const change of driver.watches.watch(map, { from: '', until: '' }, {})) {
        const count = Number(textOf(change.type === 'set' ? change.value : undefined))
        expect([change.key, count]).toEqual([change.key, (seen.get(change.key) ?? 0) + 1])
        seen.set(change.key, count)
      }
    }
    let failure: unknown
    watch().catch((error: unknown) => {
      failure = error
    })
    await cluster.run(2000)
    const counter = count(scene)
    await place(scene, { tenant: 'acme', node: 'n2' })
    await place(scene, { tenant: 'bert', node: 'n3' })
    await place(scene, { tenant: 'acme', node: 'n1' })
    await counter.stop()
    await cluster.run(2000)
    const written = [...counter.counts].flatMap(([name, last]) => {
      const [of, key = ''] = name.split(' ')
      return of === map ? [[key, last] as const] : []
    })
    expect(failure).toBeUndefined()
    expect(seen).toEqual(new Map(written))
  })

  test('a tenant is available while its node is lost, and can be placed on another one', async () => {
    const scene = await sceneOf()
    const { cluster, driver } = scene
    const key = 'zoe/1'
    await place(scene, { tenant: 'zoe', node: 'n5' })
    await during(cluster, driver.maps.set('carts@+directory', key, bytes('7'), {}))
    cluster.crash('n5')
    expect(textOf((await during(cluster, driver.maps.get('carts@+directory', key, {}))).value)).toBe('7')
    const again = place(scene, { tenant: 'zoe', node: 'n5' })
    await expect(again).rejects.toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining('choose another node'),
    })
    await place(scene, { tenant: 'zoe', node: 'n1' })
    expect(textOf((await during(cluster, driver.maps.get('carts@+directory', key, {}))).value)).toBe('7')
  })

  test('a tenant that may be on any node again is no longer listed, and keeps its data', async () => {
    const scene = await sceneOf(['n1', 'n2', 'n3'])
    await place(scene, { tenant: 'bert', node: 'n3' })
    await during(scene.cluster, scene.driver.maps.set('carts@+directory', 'bert/1', bytes('1'), {}))
    await place(scene, { tenant: 'bert' })
    expect(await placements(scene)).toEqual([])
    expect(await stored(scene)).toEqual(new Map([['carts@+directory bert/1', 1]]))
  })

  test('a cluster with placed tenants gives the same answers as the memory driver', { tags: 'long' }, async () => {
    const scene = await sceneOf(['n1', 'n2', 'n3'])
    for (const [tenant, node] of [['acme', 'n2'] as const, ['bert', 'n3'] as const])
      await place(scene, { tenant, node })
    const memory = completeDriver(memoryDriver())
    const random = new SeededRandom(5)
    const drawn = <Item>(items: readonly Item[]) => items[random.below(items.length)] as Item
    const bounds = ['', 'a', 'acme/', 'acme/3', 'acme0', 'bert0', 'c']
    const draw = (): ((driver: CompleteDriver) => Promise<unknown>) => {
      const [map, key] = [drawn(MAPS), `${drawn(TENANTS)}/${random.below(5)}`]
      const [from, until, reverse, limit] = [drawn(bounds), drawn(bounds), random.next() < 0.5, 1 + random.below(20)]
      return drawn([
        async ({ maps }) => {
          await maps.set(map, key, bytes(`${from} ${limit}`), {})
        },
        async ({ maps }) => (await maps.delete(map, key, {})).existed,
        async ({ maps }) => textOf((await maps.get(map, key, {})).value),
        async ({ maps }) => {
          const found: unknown[] = []
          for await (const { key: one, value } of maps.scan(map, { from, until }, { reverse, limit }))
            found.push([one, textOf(value)])
          return found
        },
      ])
    }
    for (let left = 300; left > 0; left--) {
      const call = draw()
      expect(await during(scene.cluster, call(scene.driver))).toEqual(await call(memory))
    }
    expect(await during(scene.cluster, Promise.resolve(scene.driver.maps.list?.({})))).toEqual(
      await memory.maps.list?.({}),
    )
    for (const map of MAPS)
      expect(await during(scene.cluster, Promise.resolve(scene.driver.maps.clear?.(map, {})))).toBe(
        await memory.maps.clear?.(map, {}),
      )
  })

  test('an unknown node, and a name that is no tenant, are refused before anything changes', async () => {
    const scene = await sceneOf(['n1', 'n2', 'n3'])
    await expect(place(scene, { tenant: 'bert', node: 'n9' })).rejects.toMatchObject({ code: 'NOT_FOUND' })
    await expect(place(scene, { tenant: 'bert/1', node: 'n1' })).rejects.toThrow(
      'must have a known type and all its fields',
    )
    expect(await placements(scene)).toEqual([])
  })

  test('a tenant or a split point that the shard map cannot store is refused, and the longest tenant gets its place', async () => {
    const scene = await sceneOf(['n1', 'n2', 'n3'])
    const split = (map: string, key: string) =>
      during(scene.cluster, scene.driver.nodes.change({ type: 'split', map, key }, {}))
    const longest = 'x'.repeat(KEY_LIMIT_BYTES - 1)
    const tooLarge = { code: 'TOO_LARGE' }
    await place(scene, { tenant: longest, node: 'n1' })
    await expect(place(scene, { tenant: `${longest}x`, node: 'n1' })).rejects.toMatchObject(tooLarge)
    await expect(split(`${longest}@+range`, 'a')).rejects.toMatchObject(tooLarge)
    await expect(split('events@+range', `${longest}ä`)).rejects.toMatchObject(tooLarge)
    await expect(split('events@+range', '\ud800')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    expect(await placements(scene)).toMatchObject([{ tenant: longest, leader: 'n1' }])
  })

  test('a request that waits for its place fails when another one has chosen a different node', async () => {
    const scene = await sceneOf(['n1', 'n2', 'n3'])
    await place(scene, { tenant: 'bert', node: 'n3' })
    const late = place(scene, { tenant: 'bert', node: 'n1', isWaiting: true })
    await expect(late).rejects.toThrow('another request has placed bert on n3')
  })
})
