/** Changes the definitions of maps and entities on a simulated cluster: the warnings, and the conversions. */

import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { findNameProblems } from '../../src/api/data/map/namesakes.ts'
import type { Convertible } from '../../src/api/runtime/conversion/convert.ts'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import {
  type CallOptions,
  defineEntity,
  defineMap,
  type MapDefinition,
  type MapOptions,
  type Troupe,
} from '../../src/entry/index.ts'
import type { LogEvent } from '../../src/telemetry/log/event.ts'
import { Log } from '../../src/telemetry/log/log.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { FakeTerminal } from '../unit/tool/cli/fake-terminal.ts'
import { Scene } from './scene.ts'

const plain = defineMap<number>('counts')
const placed = defineMap<number>('counts', { placement: 'shop' })
const ranged = defineMap<number>('counts', { sharding: 'range' })
const eventual = defineMap<number>('counts', { consistency: 'eventual', merge: 'last-writer-wins' })
const KEYS = Array.from({ length: 40 }, (_, at) => `t${at % 4}/${at}`)
let scene: Scene
let troupe: Troupe
let terminal: FakeTerminal
let warnings: LogEvent[]
let programs = 0

beforeEach(async () => {
  scene = await Scene.begin({ shards: 3 })
  warnings = []
  troupe = scene.application().troupe
  terminal = new FakeTerminal()
  terminal.replaced = { map: troupe.map.bind(troupe), ...troupe.cluster }
})
afterEach(() => scene.close())

/** Starts a program that has a log, and so compares its definitions. */
function program(more: Pick<Parameters<typeof createTroupe>[0], 'entities'> = {}): Troupe {
  const computer = new Computer(scene.cluster.queue, `program-${++programs}`)
  const log = new Log({ wallTime: () => 0 }, (event) => event.code === 'HIDDEN_KEYS' && warnings.push(event))
  const driver = scene.cluster.connect(computer, scene.cluster.nodes)
  return createTroupe({ driver, clock: computer, scheduler: computer, random: scene.cluster.fork(), log, ...more })
}

async function fill(map: MapDefinition<number>): Promise<void> {
  await scene.settled(troupe.map(map).setMany(KEYS.map((key) => [key, 100])))
}

async function problems(): Promise<readonly string[]> {
  return (await scene.settled(findNameProblems(troupe, {}))).map(({ code }) => code)
}

async function printed(line: string): Promise<string> {
  expect([await scene.settled(terminal.run(line)), terminal.errors]).toEqual([0, []])
  return terminal.out.join('\n')
}

/** Converts, and stops as a killed program would, when a phase reports for this time. */
async function interrupt(to: Convertible, phase: string, stopped = false): Promise<void> {
  const stop = new AbortController()
  const onProgress = (progress: { readonly phase: string }): void => {
    if (progress.phase === phase) stop.abort()
  }
  await expect(
    scene.settled(troupe.cluster.convert(plain, to, { signal: stop.signal, onProgress, stopped })),
  ).rejects.toThrow('abort')
}

const paxos = defineMap<number>('counts', { consensus: 'paxos' })
const HIDING = { code: 'CONVERTED', message: expect.stringContaining('troupe map convert counts') }

test.each([
  ['a placement', plain, placed],
  ['no placement', placed, plain],
  ['ranges', plain, defineMap<number>('counts', { sharding: 'range' })],
  ['a cache and no ranges', defineMap<number>('counts', { sharding: 'range' }), defineMap('counts', { cache: true })],
  ['eventual consistency', plain, eventual],
  ['strong consistency', eventual, plain],
  ['Paxos', plain, paxos],
  ['no Paxos', paxos, eventual],
] as [string, typeof plain, typeof plain][])(
  'a definition that hides keys by %s is refused',
  async (_, before, after) => {
    await fill(before)
    await scene.pass(1000)
    const map = program().map(after)
    await expect(scene.settled(map.get('a'))).rejects.toMatchObject(HIDING)
    await expect(scene.settled(map.set('a', 1))).rejects.toMatchObject(HIDING)
    expect(await scene.settled(troupe.cluster.maps())).toHaveLength(1)
  },
)

test.each<[string, (troupe: Troupe) => Promise<unknown>]>([
  ['a watch', (troupe) => troupe.map(placed).watch()[Symbol.asyncIterator]().next()],
  ['a scan', (troupe) => troupe.map(placed).scan()[Symbol.asyncIterator]().next()],
  ['`remember`', (troupe) => troupe.map(placed).remember('a', () => 1)],
  ['a read in a transaction', (troupe) => troupe.transaction((t) => t.get(placed, 'a'))],
  ['a scan in a transaction', (troupe) => troupe.transaction((t) => t.scan(placed))],
  ['a write in a transaction', (troupe) => troupe.transaction((t) => t.set(placed, 'a', 1))],
  ['a deletion in a transaction', (troupe) => troupe.transaction((t) => t.delete(placed, 'a'))],
  ['a lease', async (troupe) => (await troupe.lease()).set(placed, 'a', 1)],
])('%s is refused under a definition that hides keys', async (_, call) => {
  await fill(plain)
  await expect(scene.settled(call(program()))).rejects.toMatchObject(HIDING)
})

test('a refused handle waits for a conversion, and then works', async () => {
  await fill(plain)
  const own = program()
  const map = own.map(placed)
  await expect(scene.settled(map.get('a'))).rejects.toMatchObject(HIDING)
  await interrupt(placed, 'copying')
  const sum = map.increment('t0/0', 5, { timeout: 60_000 })
  await scene.pass(5000)
  await scene.settled(own.cluster.convert(plain, placed))
  expect(await scene.settled(sum)).toMatchObject({ value: 105 })
})

test('an empty namesake works once somebody accepts it by its full name', async () => {
  await fill(plain)
  await printed('map accept counts@shop')
  expect(await scene.settled(program().map(placed).increment('a'))).toMatchObject({ value: 1 })
})

test('the first writes of a map keep their order, and a drain waits for them', async () => {
  const own = program()
  for (let n = 1; n <= 20; n++)
    for (const map of [plain, { ...eventual, name: 'other' }]) void own.map(map as typeof plain).set('a', n)
  await scene.settled(own.drain().then(() => own.close()))
  await scene.pass(1000)
  expect(await scene.settled(troupe.map(plain).get('a'))).toMatchObject({ value: 20 })
  expect(await scene.settled(troupe.map({ ...eventual, name: 'other' }).get('a'))).toMatchObject({ value: 20 })
})

test('without a majority, new maps answer as ever, and a definition that hides keys is still refused', async () => {
  await fill(plain)
  await scene.pass(2000)
  for (const node of scene.cluster.nodes.slice(1)) scene.cluster.crash(node)
  await scene.pass(5000)
  const own = program()
  await scene.settled(own.map({ ...eventual, name: 'other' }).set('a', 1, { timeout: 500 }))
  expect(await scene.settled(own.map(defineMap('third')).get('a', { read: 'local' }))).toBeUndefined()
  await expect(scene.settled(own.map(eventual).get('a'))).rejects.toMatchObject(HIDING)
})

test('two maps with one name that both have keys work, and are a problem until somebody accepts them', async () => {
  for (const map of [plain, placed]) await fill(map)
  expect(await scene.settled(program().map(placed).get('t0/0'))).toMatchObject({ value: 100 })
  await scene.pass(2000)
  expect(warnings.splice(0)).toHaveLength(1)
  expect(await problems()).toEqual(['HIDDEN_KEYS'])
  await printed('map accept counts')
  program().map(placed)
  await scene.pass(2000)
  expect([await problems(), warnings]).toEqual([[], []])
})

test('tools apply the `ttl` of a definition, which an empty cluster does not store, and a later program removes', async () => {
  const sessions = program().map(defineMap('sessions', { ttl: 600_000 }))
  await scene.pass(1000)
  expect(await scene.count(defineMap('troupe/catalogue'))).toBe(0)
  await scene.settled(sessions.set('a', 1))
  await scene.pass(3000)
  expect(await scene.settled(troupe.cluster.maps())).toEqual([
    { name: 'sessions', kind: 'strong', keys: 1, ttl: 600_000 },
  ])
  expect(await printed('maps')).toContain('ttl=600000')
  await printed('map set sessions b 2')
  expect((await scene.settled(sessions.get('b')))?.ttl).toBeGreaterThan(590_000)
  program().map(defineMap('sessions'))
  await scene.pass(1000)
  expect(await scene.settled(troupe.cluster.maps())).toEqual([{ name: 'sessions', kind: 'strong', keys: 2 }])
})

test.each<[MapOptions, MapOptions]>([
  [{}, { placement: 'shop' }],
  [{ placement: 'shop' }, { sharding: 'hash-range' }],
  [{ sharding: 'range' }, {}],
  [{ sharding: 'hash-range' }, { sharding: 'directory' }],
])('a conversion from %j to %j keeps each acknowledged write, deletion and ttl', async (before, after) => {
  const [from, to] = [defineMap<number>('counts', before), defineMap<number>('counts', after)]
  await fill(from)
  await scene.settled(troupe.map(from).set('t0/timed', 1, { ttl: 500_000 }))
  const [old, next] = [scene.application().troupe, scene.application().troupe]
  const added = new Map<string, number>()
  const work = async (key: string, other: string): Promise<unknown> => {
    for (;;) {
      await old.transaction(async (t) => {
        for (const each of [key, other]) t.set(from, each, ((await t.get(from, each)) ?? 0) + 1)
      })
      for (const each of [key, other]) added.set(each, (added.get(each) ?? 0) + 1)
    }
  }
  const ends = [work('t0/0', 't1/1'), work('t2/2', 't3/3')].map((loop) => loop.catch((error: unknown) => error))
  await scene.pass(200)
  const late: Promise<unknown>[] = []
  const onProgress = ({ phase }: { readonly phase: string }): void => {
    const map = next.map(to)
    if (phase === 'copying' && late.length === 0)
      late.push(map.increment('t0/4'), map.delete('t1/5'), map.set('t2/6', 1), map.set('t2/6', 2), map.get('t3/7'))
  }
  expect(await scene.settled(troupe.cluster.convert(from, to, { onProgress }))).toEqual({ keys: 41 })
  expect(await scene.settled(Promise.all(ends))).toMatchObject([{ code: 'CONVERTED' }, { code: 'CONVERTED' }])
  expect(await scene.settled(Promise.all(late))).toMatchObject([
    { value: 101 },
    { existed: true },
    {},
    {},
    { value: 100 },
  ])
  const found = await scene.settled(next.map(to).getMany([...added.keys(), 't1/5', 't2/6']))
  expect(added.size).toBe(4)
  expect(found.map((entry) => entry?.value)).toEqual([
    ...Array.from(added.values(), (count) => 100 + count),
    undefined,
    2,
  ])
  expect((await scene.settled(next.map(to).get('t0/timed')))?.ttl).toBeGreaterThan(400_000)
  await expect(scene.settled(old.map(from).get('t0/0'))).rejects.toMatchObject({ code: 'CONVERTED' })
  await expect(scene.settled(old.map(from).set('t0/0', 1, { ack: 'leader' }))).rejects.toMatchObject({
    code: 'CONVERTED',
  })
  expect(await scene.settled(troupe.cluster.maps())).toMatchObject([{ name: to.name, keys: 40 }])
})

test("a conversion keeps the writes with `ack: 'leader'` that race with its marks", async () => {
  await fill(plain)
  const old = scene.application().troupe.map(plain)
  const written: string[] = []
  const write = async (writer: string): Promise<never> => {
    for (let at = 0; ; at++) {
      await old.set(`${writer}/${at}`, 1, { ack: 'leader' })
      written.push(`${writer}/${at}`)
    }
  }
  const ends = Promise.allSettled(['a', 'b', 'c', 'd', 'e', 'f'].map(write))
  await scene.settled(troupe.cluster.convert(plain, placed))
  await scene.settled(ends)
  const found = await scene.settled(troupe.map(placed).getMany(written))
  expect(found.length).toBeGreaterThan(0)
  expect(written.filter((_, at) => found[at] === undefined)).toEqual([])
})

test('of two equal values, the later write decides when the key expires', async () => {
  await scene.settled(
    troupe.map(placed).setMany(
      [
        ['a', 1],
        ['b', 1],
      ],
      { ttl: 100_000 },
    ),
  )
  await scene.pass(20_000)
  await scene.settled(troupe.map(plain).set('a', 1))
  await scene.settled(troupe.map(plain).set('b', 1, { ttl: 500_000 }))
  expect(await scene.settled(troupe.cluster.convert(plain, placed))).toEqual({ keys: 2 })
  const [a, b] = await scene.settled(troupe.map(placed).getMany(['a', 'b']))
  expect([a?.value, a?.ttl]).toEqual([1, undefined])
  expect(b?.ttl).toBeGreaterThan(400_000)
})

test('a program can repeat a conversion that has ended, but not to another definition', async () => {
  await fill(plain)
  await scene.settled(troupe.cluster.convert(plain, placed))
  expect(await scene.settled(troupe.cluster.convert(plain, placed))).toEqual({ keys: 0 })
  await expect(scene.settled(troupe.cluster.convert(plain, ranged))).rejects.toMatchObject({ code: 'CONVERTED' })
})

test('a value that cannot be decoded ends a change of the kind before the map is barred', async () => {
  const driver = scene.cluster.connect(new Computer(scene.cluster.queue, 'foreign'), scene.cluster.nodes)
  await scene.settled(driver.maps.set('counts', 'a', Uint8Array.of(0xfe, 0xfe), {}))
  const converted = troupe.cluster.convert(plain, defineMap('counts', { consensus: 'paxos' }), { stopped: true })
  await expect(scene.settled(converted)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  await scene.settled(troupe.map(plain).set('a', 1))
})

test('an accepted name means the plain map even while that is empty, until it is converted', async () => {
  for (const map of [plain, placed]) await fill(map)
  await printed('map accept counts')
  for (const _ of [1, 2]) {
    expect(await scene.settled(terminal.run('map clear counts --yes'))).toBe(0)
    await scene.pass(500)
  }
  expect(await scene.count(placed)).toBe(40)
  await scene.settled(troupe.cluster.convert(plain, placed))
  await scene.pass(500)
  expect(await printed('map get counts t0/0')).toBe('100')
})

test('an interrupted conversion is a problem, outlasts restarts, and ends when the command runs again', async () => {
  await fill(plain)
  await interrupt(placed, 'copying')
  expect(await problems()).toEqual(['CONVERTING'])
  for (const node of scene.cluster.nodes) await scene.restart(node, 100)
  await expect(scene.settled(troupe.map(plain).set('a', 1))).rejects.toMatchObject({ code: 'CONVERTED' })
  await expect(scene.settled(troupe.cluster.convert(plain, ranged))).rejects.toMatchObject({ code: 'CONFLICT' })
  expect(await printed('map convert counts --placement shop')).toContain('moved 40 keys from counts to counts@shop')
  expect(await printed('map convert counts --placement shop')).toContain('has all keys already')
  expect(await printed('map convert counts --sharding hash')).toContain('moved 40 keys from counts@shop to counts')
  expect([await scene.count(plain), await problems()]).toEqual([40, []])
})

test('a cancelled conversion opens the old map and deletes the copies, also while most disks are full', {
  tags: 'long',
}, async () => {
  scene.close()
  scene = await Scene.begin({ diskBytes: 2 ** 20 })
  troupe = scene.application().troupe
  terminal.replaced = { map: troupe.map.bind(troupe), ...troupe.cluster }
  await fill(plain)
  await interrupt(placed, 'copying')
  const disks = scene.followers.map((node) => scene.cluster.storageOf(node))
  for (const disk of disks) disk.crowd()
  await scene.pass(2000)
  await expect(scene.settled(troupe.cluster.convert(plain, placed))).rejects.toMatchObject({ code: 'OVERLOADED' })
  expect(await printed('map convert counts --cancel')).toBe('cancelled: counts has all keys, and takes writes again')
  await scene.settled(troupe.map(plain).delete('t0/0'))
  expect(await scene.settled(troupe.cluster.maps())).toEqual([{ name: 'counts', kind: 'strong', keys: 39 }])
  await expect(scene.settled(troupe.map(placed).get('t0/0'))).rejects.toMatchObject({ code: 'CONVERTED' })
  expect([await problems(), await scene.settled(terminal.run('map convert counts --cancel'))]).toEqual([[], 1])
  for (const disk of disks) disk.repair()
  await scene.pass(2000)
  await scene.settled(troupe.cluster.convert(plain, placed))
  expect(await scene.count(placed)).toBe(39)
})

test.each([1, 2, 3, 4])(
  'a cancellation at report %i of a running conversion loses no key',
  { tags: 'long' },
  async (report) => {
    await fill(plain)
    let reports = 0
    let cancelled: Promise<unknown> | undefined
    const ignoreLoser = ({ code }: { readonly code: string }): void => {
      expect(['NOT_FOUND', 'CONFLICT', 'FENCED']).toContain(code)
    }
    const onProgress = (): void => {
      if (++reports === report) cancelled = troupe.cluster.convert(plain, ranged, { cancel: true }).catch(ignoreLoser)
    }
    await scene.settled(troupe.cluster.convert(plain, ranged, { onProgress }).catch(ignoreLoser))
    const map = (await scene.settled(cancelled ?? Promise.reject())) === undefined ? ranged : plain
    await scene.settled(troupe.map(map).set('t0/0', 1))
    expect(await scene.settled(troupe.cluster.maps())).toMatchObject([{ name: map.name, keys: 40 }])
  },
)

test.each([
  { kind: 'eventual', to: eventual },
  { kind: 'paxos', to: defineMap('counts', { consensus: 'paxos' }) },
])('a cancellation deletes the copies in a map of the kind $kind', { tags: 'long' }, async ({ to }) => {
  await fill(plain)
  await interrupt(to, 'copying', true)
  await printed('map convert counts --cancel --stopped')
  await scene.settled(troupe.map(plain).delete('t0/0'))
  await scene.pass(3000)
  expect(await scene.settled(troupe.cluster.maps())).toEqual([{ name: 'counts', kind: 'strong', keys: 39 }])
})

test('a slow cancellation deletes no eventual keys after another run has finished the conversion', {
  tags: 'long',
}, async () => {
  await fill(plain)
  await interrupt(eventual, 'copying', true)
  const computer = new Computer(scene.cluster.queue, 'slow')
  const driver = scene.cluster.connect(computer, scene.cluster.nodes)
  const { eventualMaps } = driver
  const scan = eventualMaps.scan.bind(eventualMaps)
  let resume = (): void => {}
  const resumed = new Promise<void>((resolve) => {
    resume = resolve
  })
  vi.spyOn(eventualMaps, 'scan').mockImplementation(async function* (...given) {
    await resumed
    yield* scan(...given)
  })
  const slow = createTroupe({ driver, clock: computer, scheduler: computer, random: scene.cluster.fork() })
  const cancelled = slow.cluster.convert(plain, eventual, { stopped: true, cancel: true })
  await scene.pass(500)
  await scene.settled(troupe.cluster.convert(plain, eventual, { stopped: true }))
  resume()
  const [outcome] = await scene.settled(Promise.allSettled([cancelled]))
  await scene.pass(3000)
  expect(await scene.settled(troupe.cluster.maps())).toEqual([{ name: 'counts', kind: 'eventual', keys: 40 }])
  expect(outcome).toMatchObject({ reason: { code: 'FENCED' } })
})

test('a conversion that has mixed its copies with other keys cannot be cancelled', async () => {
  await fill(plain)
  await scene.settled(troupe.map(placed).set('own', 1))
  await interrupt(placed, 'copying')
  const cancelled = troupe.cluster.convert(plain, placed, { cancel: true })
  await expect(scene.settled(cancelled)).rejects.toMatchObject({ code: 'CONFLICT' })
  await scene.settled(troupe.cluster.convert(plain, placed))
  expect(await scene.count(placed)).toBe(41)
})

test('on a slow machine, the command prints its progress apart from its errors', async () => {
  await fill(plain)
  let now = 0
  const slow = vi.spyOn(Date, 'now').mockImplementation(() => (now += 1000))
  onTestFinished(() => slow.mockRestore())
  // A file would get only a few of the lines.
  terminal.drawsProgress = true
  await printed('map convert counts --placement shop')
  expect(terminal.progress).toContain('[####################] 100%  verifying: 40 of 40 keys')
})

test('a converted map stays barred on nodes that start from a snapshot', async () => {
  scene.close()
  scene = await Scene.begin({ logBytes: 64 * 1024 })
  troupe = scene.application().troupe
  await fill(plain)
  await scene.settled(troupe.cluster.convert(plain, placed))
  for (let round = 0; round < 100; round++)
    await scene.settled(troupe.map(defineMap('other')).set('a', 'x'.repeat(8000)))
  for (const node of scene.cluster.nodes) await scene.restart(node, 100)
  await expect(scene.settled(troupe.map(plain).set('a', 1))).rejects.toMatchObject({ code: 'CONVERTED' })
})

test('of two runs of one conversion, the later one fences the earlier one', async () => {
  await fill(plain)
  const runs: Promise<unknown>[] = []
  const convert = (onProgress: () => void): void =>
    void runs.push(troupe.cluster.convert(plain, placed, { onProgress }).catch((error: unknown) => error))
  let reports = 0
  convert(() => ++reports === 2 && convert(() => {}))
  await scene.until(scene.now + 10_000, () => runs.length === 2)
  expect(await scene.settled(Promise.all(runs))).toEqual(
    expect.arrayContaining([expect.objectContaining({ code: 'FENCED' }), { keys: 40 }]),
  )
  expect([await scene.count(placed), await problems()]).toEqual([40, []])
})

test('a converted map stays barred in a shard that a split creates', async () => {
  await fill(ranged)
  await scene.settled(troupe.cluster.convert(ranged, plain))
  await scene.settled(troupe.cluster.split(ranged, 'm'))
  await expect(scene.settled(troupe.map(ranged).set('z', 1))).rejects.toMatchObject({ code: 'CONVERTED' })
})

test('the later of two values of a key stays, and another map keeps the earlier one', async () => {
  const writes = [
    [plain, 'a', 1],
    [placed, 'a', 2],
    [placed, 'b', 3],
    [plain, 'b', 4],
  ] as const
  for (const [map, key, value] of writes) {
    await scene.settled(troupe.map(map).set(key, value))
    await scene.pass(60_000)
  }
  const replaced = { map: 'troupe/replaced/counts', keys: 2 }
  expect(await scene.settled(troupe.cluster.convert(plain, placed))).toEqual({ keys: 2, replaced })
  expect(await printed('map scan counts')).toBe('a\t2\nb\t4')
  expect(await printed(`map scan ${replaced.map}`)).toBe('a\t1\nb\t3')
})

test('a key that the new definition cannot have, or that has a lease, leaves both maps open', async () => {
  await fill(plain)
  const lease = await scene.settled(troupe.lease())
  await scene.settled(lease.set(plain, 'no-tenant', 1))
  for (const to of [defineMap('counts', { sharding: 'directory' }), placed]) {
    await expect(scene.settled(troupe.cluster.convert(plain, to))).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    expect(await scene.settled(troupe.map(to).get('t0/0'))).toBeUndefined()
  }
  await scene.settled(troupe.map(plain).set('a', 1))
  expect(await problems()).toEqual([])
})

test('a range map is converted only after the lease of its key has ended', { tags: 'long' }, async () => {
  await fill(ranged)
  const lease = await scene.settled(troupe.lease())
  await scene.settled(lease.set(ranged, 'leased', 1))
  await scene.pass(500)
  await expect(scene.settled(troupe.cluster.convert(ranged, plain))).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringContaining('end the lease'),
  })
  await scene.settled(lease.end())
  await scene.pass(500)
  expect(await scene.settled(troupe.cluster.convert(ranged, plain))).toEqual({ keys: KEYS.length })
})

test.each(['eventual', 'paxos'])(
  'a map becomes a %s map and a strong one again, once its programs are stopped',
  async (kind) => {
    await fill(plain)
    expect(await scene.settled(terminal.run(`map convert counts --to-kind ${kind}`))).not.toBe(0)
    for (const next of [kind, 'strong']) {
      await printed(`map convert counts --to-kind ${next} --stopped`)
      await scene.pass(3000)
      expect(await scene.settled(troupe.cluster.maps())).toEqual([{ name: 'counts', kind: next, keys: 40 }])
    }
  },
)

test('entities with a new placement are refused until they are converted', async () => {
  const define = (more: { readonly placement?: string }) =>
    defineEntity('wallet', {
      ...more,
      state: () => ({ coins: 0 }),
      handlers: { add: (self, coins: number) => (self.state.coins += coins) },
    })
  const [before, after] = [define({}), define({ placement: 'shop' })]
  const old = program({ entities: [before] })
  await scene.settled(old.entity(before, 'ann').add(500))
  await scene.settled(old.drain())
  const wallet = program({ entities: [after] }).entity(after, 'ann')
  await expect(scene.settled(wallet.add(1))).rejects.toMatchObject({ code: 'CONVERTED' })
  await scene.settled(troupe.cluster.convert(before, after))
  expect(await scene.settled(wallet.add(1))).toBe(501)
})

test('scans and transactions wait up to their timeout while a conversion fills a hash map', async () => {
  await fill(plain)
  await interrupt(placed, 'copying')
  const next = scene.application().troupe
  const count = async (entries: AsyncIterable<unknown>): Promise<number> => {
    let keys = 0
    for await (const _ of entries) keys++
    return keys
  }
  const write = (keys: readonly string[], options: CallOptions): Promise<void> =>
    next.transaction((t) => {
      for (const key of keys) t.set(placed, key, 1)
    }, options)
  const calls = (options: CallOptions): Promise<unknown[]> =>
    Promise.all(
      [
        count(next.map(placed).scan(options)),
        next.transaction(async (t) => (await t.scan(placed, { prefix: 't0/' })).length, options),
        write(KEYS.slice(0, 1), options),
        write(KEYS.slice(1, 9), options),
      ].map((call) => call.catch((error) => error.code ?? error)),
    )
  const began = scene.now
  expect(await scene.settled(calls({ timeout: 2000 }))).toEqual(Array(4).fill('TIMEOUT'))
  expect(scene.now - began).toBeLessThan(2100)
  const stop = new AbortController()
  const [aborted, waiting] = [calls({ signal: stop.signal }), calls({})]
  await scene.pass(1000)
  stop.abort('stop')
  expect(await scene.settled(aborted)).not.toContain('TIMEOUT')
  await scene.settled(troupe.cluster.convert(plain, placed))
  expect(await scene.settled(waiting)).toEqual([40, 10, undefined, undefined])
  const found = await scene.settled(next.map(placed).getMany(KEYS))
  expect(found.filter((entry) => entry?.value === 1)).toHaveLength(9)
})
