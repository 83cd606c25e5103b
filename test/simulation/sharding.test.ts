import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import { TroupeError } from '../../src/base/error.ts'
import type { NodeId } from '../../src/base/identity.ts'
import { defineMap, type MissingShard, type Troupe, type TroupeMap } from '../../src/entry/index.ts'
import { Activity } from '../../src/native/engine/cluster/node/serve/activity.ts'
import { OPERATION } from '../../src/native/format/wire/request.ts'
import { allocateMeters, readMeters } from '../../src/telemetry/metric/memory.ts'
import { Meters } from '../../src/telemetry/metric/meters.ts'
import { quantile } from '../../src/tool/cli/command/observe/measure.ts'
import { sizeOf } from '../campaign.ts'
import { type Application, Scene, type SceneOptions } from './scene.ts'

const SHARDINGS = ['hash', 'hash-range', 'range', 'directory'] as const
const MOVES = sizeOf('outdated-map', 10)
const LONG_TIMEOUT = { timeout: 60_000 }
const TENANTS = ['acme', 'bolt', 'core', 'dash', 'echo', 'flux']
const KEYS = TENANTS.flatMap((tenant) => [1, 2, 3, 4].map((cart) => `${tenant}/cart-${cart}`))

let scene: Scene
let troupe: Troupe

afterEach(() => scene.close())

async function begin(options: SceneOptions = {}): Promise<void> {
  scene = await Scene.begin(options)
  troupe = scene.application().troupe
}

/** Writes all keys to a map that has four shards. */
async function filled(sharding: (typeof SHARDINGS)[number]): Promise<TroupeMap<number>> {
  const carts = defineMap<number>('carts', { sharding })
  await scene.settled(Promise.all(KEYS.map((key) => troupe.map(carts).set(key, 1, LONG_TIMEOUT))))
  if (sharding === 'hash-range') await scene.settled(troupe.cluster.resize(carts, 4))
  if (sharding === 'range' || sharding === 'directory')
    for (const key of ['bolt/', 'dash/', 'flux/']) await scene.settled(troupe.cluster.split(carts, key))
  return troupe.map(carts)
}

async function keysOf(entries: AsyncIterable<{ readonly key: string }>): Promise<string[]> {
  const keys: string[] = []
  for await (const { key } of entries) keys.push(key)
  return keys
}

/** Increments keys one after the other, and notes how long each increment takes. */
class Counter {
  readonly counts = new Map<string, number>()
  #durations: number[] = []
  readonly #ended: Promise<void>
  #isOver = false

  constructor({ computer }: Application, map: TroupeMap<number>, keys: readonly string[]) {
    const count = async (): Promise<void> => {
      for (let turn = 0; !this.#isOver; turn++) {
        const [key, begun] = [keys[turn % keys.length] ?? '', scene.now]
        const { value } = await map.update(key, (before = 0) => before + 1, LONG_TIMEOUT)
        expect(value).toBe((this.counts.get(key) ?? 0) + 1)
        this.counts.set(key, value)
        this.#durations.push(scene.now - begun)
        await new Promise<void>((resolve) => computer.at(computer.now() + 10, resolve))
      }
    }
    this.#ended = count()
  }

  /** The p99 of the increments since the last call. */
  takeP99(): number {
    if (this.#durations.length <= 200) throw new Error(`${this.#durations.length} calls are too few for a p99`)
    return quantile(Float64Array.from(this.#durations.splice(0)).sort(), 0.99)
  }

  stop(): Promise<void> {
    this.#isOver = true
    return scene.settled(this.#ended)
  }
}

test.each(SHARDINGS)('the same program gets the same results with each sharding: %s', async (sharding) => {
  await begin({ shards: 4 })
  const map = await filled(sharding)
  const changes = map.watch({ prefix: 'core/' })[Symbol.asyncIterator]()
  const change = changes.next()
  await scene.pass(1000)
  const { revision } = await scene.settled(map.update('core/cart-1', (count = 0) => count + 1))
  expect((await scene.settled(change)).value).toMatchObject({ key: 'core/cart-1', value: 2 })
  const outdated = map.set('core/cart-1', 9, { ifRevision: revision - 1n })
  await expect(scene.settled(outdated)).rejects.toMatchObject({ code: 'CONFLICT' })
  await scene.settled(map.delete('core/cart-2'))
  expect(await scene.settled(keysOf(map.scan()))).toEqual(KEYS.filter((key) => key !== 'core/cart-2'))
  const last = await scene.settled(keysOf(map.scan({ until: 'dash/cart-2', reverse: true, limit: 3 })))
  expect(last).toEqual(['dash/cart-1', 'core/cart-4', 'core/cart-3'])
  await changes.return?.()
})

test.each(['range', 'directory'] as const)('a scan asks only the shards of its range: %s', async (sharding) => {
  await begin()
  const map = await filled(sharding)
  const read = await scene.settled(Promise.all(KEYS.map((key) => map.get(key))))
  const requests = vi.spyOn(Activity.prototype, 'note')
  onTestFinished(() => requests.mockRestore())
  for (const [options, shards] of [
    [{ prefix: 'core/' }, 1],
    [{ from: 'bolt/', until: 'dash/' }, 1],
    [{ from: 'core/', until: 'echo/', reverse: true }, 2],
    [{ from: 'dash/', limit: 2 }, 1],
    [{}, 4],
  ] as const) {
    requests.mockClear()
    const keys = await scene.settled(keysOf(map.scan(options)))
    const asked = requests.mock.calls.flatMap(([{ operation, shard }]) => (operation === OPERATION.query ? shard : []))
    expect(new Set(asked)).toEqual(new Set(keys.map((key) => read[KEYS.indexOf(key)]?.receipt.shard)))
    expect(new Set(asked).size).toBe(shards)
  }
})

test.each(SHARDINGS)('a scan names a shard that has lost its majority, and can go on without it: %s', async (name) => {
  await begin({ nodes: 7, shards: 4 })
  const map = await filled(name)
  await scene.pass(5000)
  const read = await scene.settled(Promise.all(KEYS.map((key) => map.get(key))))
  const shards = read.map((found) => found?.receipt.shard)
  const groups = (await scene.settled(troupe.cluster.status())).groups.filter(({ shard }) =>
    shards.includes(Number(shard)),
  )
  const down = groups[1]?.replicas.slice(0, 2) ?? []
  for (const node of down) scene.cluster.crash(node as NodeId)
  await scene.pass(5000)
  const lost = groups.flatMap(({ shard, replicas }) => (down.every((node) => replicas.includes(node)) ? [shard] : []))
  expect(lost.length).toBeLessThan(groups.length)
  const failure = await scene.settled(keysOf(map.scan({ timeout: 1000 })).catch((error: unknown) => error))
  expect(failure).toMatchObject({ code: 'NO_QUORUM', details: { shard: expect.toBeOneOf(lost) } })
  const [missing, begun] = [[] as MissingShard[], scene.now]
  const keys = await scene.settled(keysOf(map.scan({ timeout: 1000, onMissing: (shard) => missing.push(shard) })))
  expect(scene.now - begun).toBeLessThan(1000 * lost.length + 500)
  expect(new Set(missing.map(({ shard }) => shard))).toEqual(new Set(lost))
  expect(missing).toHaveLength(lost.length)
  expect(keys).toEqual(KEYS.filter((_, at) => !lost.includes(shards[at] ?? -1)))
})

test.each(SHARDINGS)('a scan that is aborted fails, and calls no shard missing: %s', async (name) => {
  await begin()
  const map = await filled(name)
  const [ending, missing] = [new AbortController(), [] as MissingShard[]]
  const scanned = keysOf(map.scan({ signal: ending.signal, onMissing: (shard) => missing.push(shard) }))
  const outcome = scanned.catch((error: unknown) => error)
  const reason = new TroupeError('TIMEOUT', 'the attempt has taken too long')
  ending.abort(reason)
  expect(await scene.settled(outcome)).toBe(reason)
  expect(missing).toEqual([])
})

test('a program whose shard map is outdated by each move gets no wrong answer, and counts its redirects', {
  timeout: 60_000 + 2000 * MOVES,
}, async () => {
  await begin()
  const events = defineMap<number>('events', { sharding: 'range' })
  const memory = allocateMeters()
  scene.cluster.meters = new Meters(memory)
  const program = scene.application()
  const counter = new Counter(program, program.troupe.map(events), KEYS.slice(-4))
  for (let move = 0; move < MOVES; move++) {
    await scene.pass(100)
    await scene.settled(move % 2 === 0 ? troupe.cluster.split(events, 'e') : troupe.cluster.merge(events, 'e'))
  }
  await counter.stop()
  for (const [key, count] of counter.counts)
    expect((await scene.settled(troupe.map(events).get(key)))?.value).toBe(count)
  const redirects = [...readMeters(memory)].filter(({ metric }) => metric.name === 'troupe_shard_redirects_total')
  expect(redirects.reduce((sum, { value }) => sum + value, 0)).toBeGreaterThan(MOVES / 4)
})

test('a fourth node gets only its share of the replicas, and the p99 of calls does not double meanwhile', async () => {
  await begin({ shards: 8, delayMs: 2 })
  const replicas = async (): Promise<string[]> =>
    (await scene.settled(troupe.cluster.status())).groups.flatMap(({ shard, replicas }) =>
      shard === 'meta' ? [] : replicas.map((node) => `${shard} ${node}`),
    )
  const before = await replicas()
  const program = scene.application()
  const counter = new Counter(program, program.troupe.map(defineMap<number>('counts')), KEYS)
  await scene.pass(10_000)
  const usual = counter.takeP99()
  scene.cluster.roster.add()
  await scene.pass(10_000)
  expect(counter.takeP99()).toBeLessThan(2 * usual)
  await counter.stop()
  expect((await scene.settled(troupe.cluster.moves())).moves).toEqual([])
  const moved = (await replicas()).filter((replica) => !before.includes(replica))
  expect(moved.filter((replica) => !replica.endsWith(' n4'))).toEqual([])
  expect(moved.length).toBeGreaterThan(0)
  expect(moved.length).toBeLessThanOrEqual(Math.ceil(before.length / 4) + 1)
})

test('while a tenant moves to a node of its own, the p99 of the other tenants stays as it is', async () => {
  await begin({ nodes: 5, delayMs: 2 })
  const carts = defineMap<number>('carts', { sharding: 'directory' })
  const moving = Array.from({ length: 2000 }, (_, at) => troupe.map(carts).set(`tenant42/${at}`, at, LONG_TIMEOUT))
  await scene.settled(Promise.all(moving))
  const program = scene.application()
  const counter = new Counter(program, program.troupe.map(carts), KEYS)
  await scene.pass(6000)
  const usual = counter.takeP99()
  await Promise.all([troupe.cluster.placeTenant('tenant42', { on: 'n5' }), scene.pass(6000)])
  expect(counter.takeP99()).toBeLessThan(1.25 * usual)
  await counter.stop()
  expect(await scene.settled(troupe.cluster.placements())).toMatchObject([{ tenant: 'tenant42', leader: 'n5' }])
})

test('an old owner that was suspended while its keys moved neither executes nor answers the calls that waited for it', async () => {
  await begin()
  const events = defineMap<string>('events', { sharding: 'range' })
  const { receipt } = await scene.settled(troupe.map(events).set('z', 'old'))
  const { groups } = await scene.settled(troupe.cluster.status())
  const owner = groups.find(({ shard }) => shard === receipt.shard)?.leader as NodeId
  const left = scene.application([owner]).troupe.map(events)
  const { revision = 0n } = (await scene.settled(left.get('z'))) ?? {}
  scene.cluster.pause(owner)
  await scene.pass(5000)
  await scene.settled(troupe.cluster.split(events, 'm', LONG_TIMEOUT))
  const moved = await scene.settled(troupe.map(events).set('z', 'new'))
  expect(moved.receipt.shard).not.toBe(receipt.shard)
  const write = left.set('z', 'late', { ifRevision: revision, ...LONG_TIMEOUT }).catch((error: unknown) => error)
  const read = left.get('z', LONG_TIMEOUT)
  await scene.pass(25_000)
  scene.cluster.resume(owner)
  expect(await scene.settled(write)).toMatchObject({ code: 'CONFLICT' })
  expect(await scene.settled(read)).toMatchObject({ value: 'new', receipt: { shard: moved.receipt.shard } })
})
