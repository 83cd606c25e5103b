import { afterEach, expect, test } from 'vitest'
import { defineMap, type MapDefinition, type MapOptions, type Troupe, type TroupeMap } from '../../src/entry/index.ts'
import { backUp, operator, reading, SHARDS } from './backup-scene.ts'
import { Scene } from './scene.ts'

const LONG_TIMEOUT = { timeout: 60_000 }
const KINDS = ['hash', 'range', 'hash-range', 'directory'] as const
const scenes: Scene[] = []

async function begin(options: Parameters<typeof Scene.begin>[0] = {}): Promise<Scene> {
  const scene = await Scene.begin(options)
  scenes.push(scene)
  return scene
}

afterEach(() => {
  for (const scene of scenes.splice(0)) scene.close()
})

const plain = (options: MapOptions = {}) => defineMap<number>('prices', options)
const cached = (options: MapOptions = {}) => plain({ cache: true, ...options })

/** Reads a key, and returns its value with the guarantee. */
async function read(scene: Scene, map: TroupeMap<number>, key = 't/a'): Promise<unknown[]> {
  const { value, receipt } = await scene.settled(map.get(key, { receipt: true, ...LONG_TIMEOUT }))
  return [value, receipt.guarantee]
}

test.each(KINDS)('the leader invalidates a cached key of a %s map within milliseconds', async (sharding) => {
  const scene = await begin({ shards: 2 })
  const writer = scene.application().troupe.map(plain({ sharding }))
  const map = scene.application([scene.cluster.nodes[0] ?? scene.leader]).troupe.map(cached({ sharding }))
  await scene.settled(writer.setMany(Object.entries({ 't/a': 1, 't/b': 1 }), LONG_TIMEOUT))
  await scene.settled(map.getMany(['t/a', 't/b']))
  expect(await read(scene, map)).toEqual([1, 'cached'])
  await scene.pass(3100)
  await scene.settled(writer.increment('t/a'))
  await scene.pass(15)
  expect([await read(scene, map), await read(scene, map, 't/b')]).toEqual([
    [2, 'linearizable'],
    [1, 'cached'],
  ])
  await scene.settled(writer.clear())
  await scene.pass(15)
  expect(await read(scene, map, 't/b')).toEqual([undefined, 'linearizable'])
})

test('a program at a leader that is cut off gets no cached answer after the bound', async () => {
  const scene = await begin()
  const { leader, followers } = scene
  const map = scene.application([leader]).troupe.map(cached())
  await scene.settled(map.set('t/a', 1))
  await read(scene, map)
  await scene.pass(2000)
  scene.split([leader])
  await scene.pass(400)
  const early = await map.get('t/a')
  expect([early?.receipt.guarantee, (early?.receipt.ageMs ?? 0) >= 400]).toEqual(['cached', true])
  await scene.pass(601)
  await expect(scene.settled(map.get('t/a', { timeout: 5000 }))).rejects.toMatchObject({ code: 'NO_QUORUM' })
  await scene.settled(scene.application(followers).troupe.map(plain()).set('t/a', 2, LONG_TIMEOUT))
  scene.split([leader], false)
  expect(await read(scene, map)).toEqual([2, 'linearizable'])
  // The leadership returns to its first node meanwhile.
  await scene.pass(8000)
  await read(scene, map)
  await scene.pass(3000)
  expect(await read(scene, map)).toEqual([2, 'cached'])
})

test('a stale answer of a node that is cut off is not kept', async () => {
  const scene = await begin()
  const [follower = scene.leader] = scene.followers
  const map = scene.application([follower]).troupe.map(cached({ onPartition: 'read-stale' }))
  await scene.settled(map.set('t/a', 1))
  await read(scene, map)
  await scene.pass(1000)
  scene.split([follower])
  await scene.pass(5000)
  for (let round = 0; round < 2; round++) expect(await read(scene, map)).toEqual([1, 'local'])
})

test('a program whose event loop was blocked does not trust its cache', async () => {
  const scene = await begin()
  const { troupe, computer } = scene.application()
  const map = troupe.map(cached())
  const writer = scene.application().troupe.map(plain())
  await read(scene, map)
  const after = computer.block(1500).then(() => map.get('t/a'))
  await scene.settled(writer.set('t/a', 2))
  expect(await scene.settled(after)).toMatchObject({ value: 2, receipt: { guarantee: 'linearizable' } })
})

test("a program reads its write with ack: 'leader'", async () => {
  const scene = await begin({ delayMs: 5 })
  const map = scene.application().troupe.map(cached())
  for (let value = 0; value < 5; value++) {
    const found = await scene.settled(map.set('t/a', value, { ack: 'leader' }).then(() => map.get('t/a')))
    expect(found?.value).toBe(value)
  }
})

test('a program reads a write that was under way when it first used the cache', async () => {
  const scene = await begin({ syncMs: [50, 50] })
  const { troupe } = scene.application()
  await scene.settled(troupe.map(plain()).set('t/a', 1))
  const written = troupe.map(plain()).set('t/a', 2)
  const map = troupe.map(cached())
  const [, found] = await scene.settled(Promise.all([map.get('t/a'), written.then(() => map.get('t/a'))]))
  expect(found?.value).toBe(2)
})

test('a program reads its transaction over several shards, and others do soon after', async () => {
  const scene = await begin({ shards: 4, delayMs: 5 })
  const { troupe } = scene.application()
  const [own, other] = [troupe.map(cached()), scene.application().troupe.map(cached())]
  const keys = Array.from({ length: 8 }, (_, at) => `k${at}`)
  const valuesOf = async (map: TroupeMap<number>) => (await map.getMany(keys)).map((found) => found?.value)
  for (let value = 0; value < 3; value++) {
    const done = troupe.transaction(async (t) => {
      for (const key of keys) t.set(plain(), key, value)
    })
    expect(await scene.settled(done.then(() => valuesOf(own)))).toEqual(keys.map(() => value))
    await scene.pass(100)
    expect(await scene.settled(valuesOf(other))).toEqual(keys.map(() => value))
  }
})

test('a clear of many keys, and a burst of changes, invalidate all keys of the shard', async () => {
  const scene = await begin()
  const writer = scene.application().troupe.map(plain())
  const { troupe, computer } = scene.application()
  const map = troupe.map(cached({ cache: { maxStaleness: 60_000 } }))
  const keys = Array.from({ length: 1100 }, (_, at) => `${at}`.padEnd(200, '.'))
  await scene.settled(map.getMany(['t/a', 't/b']))
  void computer.block(500)
  await scene.settled(writer.set('t/c', 0))
  await scene.settled(writer.setMany([...keys, 't/a'].map((key) => [key, 1])))
  await scene.pass(600)
  expect([await read(scene, map), await read(scene, map, 't/b')]).toEqual([
    [1, 'linearizable'],
    [undefined, 'linearizable'],
  ])
  await scene.settled(writer.clear())
  await scene.pass(15)
  expect(await read(scene, map)).toEqual([undefined, 'linearizable'])
})

test('a restoration ends the cached absences of an empty cluster', async () => {
  const source = await begin({ shards: SHARDS })
  await source.settled(source.application().troupe.map(plain()).set('t/a', 1))
  const backup = await backUp(source)
  const scene = await begin({ shards: SHARDS, seed: 77 })
  const map = scene.application().troupe.map(cached({ cache: { maxStaleness: 600_000 } }))
  await read(scene, map)
  expect(await read(scene, map)).toEqual([undefined, 'cached'])
  await scene.settled(operator(scene).driver.backups.restore(reading(backup), LONG_TIMEOUT))
  await scene.pass(3000)
  expect(await read(scene, map)).toEqual([1, 'linearizable'])
})

const BOUND_MS = 200
const KEYS = ['t/a', 't/m', 't/z']

type Counts = readonly (readonly [key: string, count: number])[]

/** Counters that one program increments, with the time at which it has learnt each count. */
class Counters {
  readonly faults: string[] = []
  hits = 0
  isOver = false
  readonly #scene: Scene
  readonly #known = new Map(KEYS.map((key) => [key, [] as { at: number; count: number }[]]))

  constructor(scene: Scene) {
    this.#scene = scene
  }

  /** Increments one key, or all of them in a transaction. */
  async write(troupe: Troupe, map: MapDefinition<number>): Promise<void> {
    const one = async (key: string): Promise<Counts> => [[key, (await troupe.map(map).increment(key)).value]]
    const all = (): Promise<Counts> =>
      troupe.transaction(async (t) => {
        const counts: Counts = await Promise.all(KEYS.map(async (key) => [key, ((await t.get(map, key)) ?? 0) + 1]))
        for (const [key, count] of counts) t.set(map, key, count)
        return counts
      })
    while (!this.isOver) {
      const chosen = KEYS[Math.floor(this.#scene.random.next() * (KEYS.length + 1))]
      const counts = await (chosen === undefined ? all() : one(chosen)).catch(() => [])
      for (const [key, count] of counts) this.#known.get(key)?.push({ at: this.#scene.now, count })
      await this.#sleep(150)
    }
  }

  /** Checks that each answer is as new as its receipt says, and no older than the one before. */
  async read(map: TroupeMap<number>, key: string): Promise<void> {
    for (let last = 0; !this.isOver; await this.#sleep(30)) {
      const calledAt = this.#scene.now
      const found = await map.get(key, { receipt: true, timeout: 500 }).catch(() => undefined)
      if (found === undefined) continue
      const { value = 0, receipt } = found
      const due = this.#known.get(key)?.findLast(({ at }) => at < calledAt - receipt.ageMs)?.count ?? 0
      if (value < Math.max(due, last) || receipt.ageMs > BOUND_MS)
        this.faults.push(`${key} was ${value} at ${calledAt}, ${receipt.ageMs} ms old; due ${due}, before ${last}`)
      if (receipt.guarantee === 'cached') this.hits++
      last = value
    }
  }

  #sleep(mostMs: number): Promise<void> {
    const scene = this.#scene
    return new Promise((resolve) => scene.cluster.queue.at(scene.now + scene.random.next() * mostMs, resolve))
  }
}

test.each([
  ['hash', 1],
  ['range', 2],
] as const)(
  'cached reads of a %s map keep their bound and their order through faults and splits (seed %i)',
  async (sharding, seed) => {
    const scene = await begin({ shards: 2, seed, delayMs: 3 })
    const { nodes } = scene.cluster
    const { troupe } = scene.application()
    await scene.settled(troupe.map(plain({ sharding })).set('t/', 0, LONG_TIMEOUT))
    const counters = new Counters(scene)
    const definition = cached({ sharding, cache: { maxStaleness: BOUND_MS } })
    const readers = [nodes, ...nodes.map((node) => [node])].map((seeds) =>
      scene.application(seeds).troupe.map(definition),
    )
    const loops = readers.flatMap((map) => KEYS.map((key) => counters.read(map, key)))
    loops.push(counters.write(troupe, plain({ sharding })))
    for (const [at, node] of nodes.entries()) {
      await scene.pass(1000)
      if (sharding === 'range') await scene.settled(troupe.cluster.split(definition, `t/${'zmb'[at]}`, LONG_TIMEOUT))
      await scene.pass(500)
      scene.split([node])
      await scene.pass(2500)
      scene.split([node], false)
      await scene.pass(1000)
      scene.cluster.pause(node)
      await scene.pass(1500)
      scene.cluster.resume(node)
    }
    counters.isOver = true
    await scene.settled(Promise.all(loops))
    expect(counters.faults).toEqual([])
    expect(counters.hits).toBeGreaterThan(3000)
  },
)
