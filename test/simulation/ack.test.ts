import { afterEach, expect, expectTypeOf, test } from 'vitest'
import { type Accepted, defineMap, type TroupeError, type Written } from '../../src/entry/index.ts'
import { Scene, type SceneOptions } from './scene.ts'

const values = defineMap<number | Uint8Array>('values')
const LEADER = { ack: 'leader' } as const
const ALL = { ack: 'all' } as const

const scenes: Scene[] = []
afterEach(() => {
  for (const scene of scenes.splice(0)) scene.close()
})

/** Starts a cluster, and an application that is connected and has written nothing. */
async function begin(options: SceneOptions = {}) {
  const scene = await Scene.begin(options)
  scenes.push(scene)
  const { troupe, computer } = scene.application()
  const map = troupe.map(values)
  const read = async (key: string) => (await scene.settled(map.get(key)))?.value
  await read('a')
  return { scene, troupe, computer, map, read }
}

function failureOf(scene: Scene, call: Promise<unknown>): Promise<TroupeError | undefined> {
  return scene.settled(call).then(
    () => undefined,
    (error: TroupeError) => error,
  )
}

/** How long five writes take, one after the other. A slow disk delays each by a random time. */
async function durationOf(scene: Scene, write: () => Promise<unknown>): Promise<number> {
  const begun = scene.now
  for (let count = 0; count < 5; count++) await scene.settled(write())
  return scene.now - begun
}

test('with the followers cut off, a write for a quorum has an unknown outcome, and a write for the leader returns with one copy', async () => {
  const { scene, map } = await begin()
  scene.split([scene.leader])
  const accepted = { receipt: { guarantee: 'leader', copies: 1, durability: 'disk', shard: 0, ageMs: 0 } }
  expect(await scene.settled(map.set('b', 2, LEADER))).toEqual(accepted)
  expect(await scene.settled(map.delete('a', LEADER))).toEqual(accepted)
  expect(await failureOf(scene, map.set('a', 1, { ack: 'quorum', timeout: 50 }))).toMatchObject({
    code: 'OUTCOME_UNKNOWN',
  })
})

test('writes for the leader that follow each other need no commit, and keep their order', async () => {
  const { scene, map, read } = await begin()
  const { leader } = scene
  scene.split([leader])
  const writes = [1, 2, 3].map((value) => map.set('a', value, LEADER))
  await scene.pass(1)
  writes.push(map.set('a', 4, LEADER))
  const ends = await scene.settled(Promise.all(writes))
  expect(ends.map(({ receipt }) => receipt.guarantee)).toEqual(['leader', 'leader', 'leader', 'leader'])
  scene.split([leader], false)
  await scene.pass(3000)
  expect(await read('a')).toBe(4)
})

test('a write for the leader takes effect if the followers return in time, and is lost if they elect another leader', async () => {
  const { scene, map, read } = await begin()
  const { leader } = scene
  scene.split([leader])
  await scene.settled(map.set('a', 1, LEADER))
  scene.split([leader], false)
  await scene.pass(3000)
  expect(await read('a')).toBe(1)
  scene.split([leader])
  await scene.settled(map.set('a', 2, LEADER))
  await scene.pass(5000)
  scene.split([leader], false)
  await scene.pass(3000)
  expect(await read('a')).toBe(1)
  await scene.settled(map.set('a', 3))
  expect(await read('a')).toBe(3)
})

test("a write for the leader waits for the leader's disk", async () => {
  const { scene, map, computer } = await begin()
  scene.cluster.storageOf(scene.leader).slowDown(100)
  scene.split([scene.leader])
  // Reads keep the leader busy, so that it has many chances to answer too early.
  for (let ms = 1; ms < 100; ms++) computer.at(computer.now() + ms, () => void map.get('a').catch(() => undefined))
  expect(await durationOf(scene, () => map.set('a', 1, LEADER))).toBeGreaterThan(100)
})

test('a leader without followers refuses writes for the leader once its uncommitted log is full', async () => {
  const { scene, map } = await begin()
  scene.split([scene.leader])
  const large = new Uint8Array(1_000_000)
  const codes: unknown[] = []
  while (codes.length < 40) codes.push((await failureOf(scene, map.set('a', large, LEADER)))?.code)
  expect(codes[0]).toBeUndefined()
  expect(codes.at(-1)).toBe('OVERLOADED')
})

test('a write for the leader that the shard would refuse for its session waits for its commit, and is not lost', async () => {
  const { scene, map, computer, read } = await begin({ delayMs: 5 })
  // The session counts from this time, which the shard refuses as too far ahead.
  computer.stepWall(2 * 3_600_000)
  await scene.settled(map.set('a', 1, LEADER))
  await scene.pass(100)
  expect(await read('a')).toBe(1)
})

test.each([
  { what: 'a single node', options: { nodes: 1 }, definition: values },
  { what: 'a map with ranges', options: {}, definition: defineMap<number>('ranged', { sharding: 'range' }) },
])('$what commits a write for the leader, says so in the receipt, and still tells no revision', async (given) => {
  const { scene, troupe } = await begin(given.options)
  const map = troupe.map(given.definition as typeof values)
  expect(await scene.settled(map.set('a', 1, LEADER))).toEqual({
    receipt: expect.objectContaining({ guarantee: 'linearizable' }),
  })
  expect(await scene.settled(map.set('a', 2, ALL))).toMatchObject({ receipt: { copies: scene.cluster.nodes.length } })
})

test.each(['leader', 'follower'])('a write for all replicas waits for the slow disk of the %s', async (slow) => {
  const { scene, map } = await begin()
  await scene.settled(map.set('a', 0))
  for (const node of slow === 'leader' ? [scene.leader] : scene.followers.slice(1))
    scene.cluster.storageOf(node).slowDown(200)
  expect(await durationOf(scene, () => map.set('a', 1, ALL))).toBeGreaterThan(100)
})

test('a write for all replicas returns only when the slowest disk has it, and its receipt counts them', async () => {
  const { scene, troupe, map } = await begin()
  const lock = await scene.settled(troupe.lock('l'))
  const away = scene.followers.slice(1)
  scene.split(away)
  const writes = [
    map.set('a', 1, { ...ALL, ifRevision: 0n }),
    map.set('b', 1, { ...ALL, fence: lock }),
    map.delete('c', ALL),
  ]
  let returned = 0
  for (const write of writes) void write.then(() => returned++)
  expect((await scene.settled(map.set('d', 1))).receipt.copies).toBe(2)
  expect(await failureOf(scene, map.set('d', 2, { ...ALL, ifRevision: 0n }))).toMatchObject({ code: 'CONFLICT' })
  await scene.pass(2000)
  expect(returned).toBe(0)
  scene.split(away, false)
  const written = {
    revision: expect.any(BigInt),
    receipt: { guarantee: 'linearizable', copies: 3, durability: 'disk', shard: 0, ageMs: 0 },
  }
  expect(await scene.settled(Promise.all(writes))).toEqual([written, written, { ...written, existed: false }])
})

test('while a replica is down, a write for all replicas has an unknown outcome, which turns out to be committed', async () => {
  const { scene, troupe, map } = await begin()
  scene.split(scene.followers.slice(1))
  const error = await failureOf(scene, map.set('a', 1, { ...ALL, timeout: 500 }))
  expect(error).toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  expect(await scene.settled(troupe.outcome(String(error?.details.operationId)))).toBe('committed')
})

test('a write for all replicas takes effect once, although its leader is replaced while it waits', async () => {
  const { scene, map } = await begin()
  const { leader } = scene
  const away = scene.followers.slice(1)
  scene.split(away)
  const write = map.set('a', 1, { ...ALL, ifRevision: 0n, timeout: 60_000 })
  await scene.pass(100)
  const found = await scene.settled(map.get('a'))
  scene.split([leader])
  await scene.pass(3000)
  scene.split([leader], false)
  scene.split(away, false)
  expect(await scene.settled(write)).toMatchObject({ revision: found?.revision, receipt: { copies: 3 } })
})

test('a shard refuses writes for all replicas while too many wait for one that is down, and takes other writes', async () => {
  const { scene, map, read } = await begin()
  const away = scene.followers.slice(1)
  scene.split(away)
  for (let round = 0; round < 16; round++) {
    const writes = Array.from({ length: 1024 }, () => map.set('a', 1, { ...ALL, timeout: 100 }))
    await scene.settled(Promise.allSettled(writes))
  }
  expect(await failureOf(scene, map.set('b', 1, ALL))).toMatchObject({ code: 'OVERLOADED' })
  expect(await read('b')).toBeUndefined()
  await scene.settled(map.set('b', 2))
  scene.split(away, false)
  await scene.pass(5000)
  expect((await scene.settled(map.set('b', 3, ALL))).receipt.copies).toBe(3)
})

test('a node forwards both levels to the leader, and the types say which result has a revision', async () => {
  const { scene } = await begin({ delayMs: 5 })
  const map = scene.application(scene.followers.slice(1)).troupe.map(values)
  const accepted = await scene.settled(map.set('a', 1, LEADER))
  const written = await scene.settled(map.set('a', 2, ALL))
  expect([accepted.receipt.copies, written.receipt.copies]).toEqual([1, 3])
  expectTypeOf(accepted).toEqualTypeOf<Accepted>()
  expectTypeOf(written).toEqualTypeOf<Written>()
})
