import { afterEach, expect, test } from 'vitest'
import type { GroupStatus } from '../../src/contract/model/status.ts'
import { defineMap, type TroupeMap } from '../../src/entry/index.ts'
import { BALANCE_LIMITS, type BalanceLimits } from '../../src/native/engine/cluster/member/balancer.ts'
import type { NodeEvent } from '../../src/native/engine/cluster/node/shared/ports.ts'
import { Scene, SPREAD } from './scene.ts'

const events = defineMap<string>('events', { sharding: 'range' })
let scene: Scene
let map: TroupeMap<string>

afterEach(() => scene.close())

async function begin(limits: Partial<BalanceLimits> = {}): Promise<void> {
  scene = await Scene.begin({ ...SPREAD, balance: { ...BALANCE_LIMITS, ...limits } })
  map = scene.application().troupe.map(events)
  await scene.settled(map.set('first', ''))
}

function ranges(): readonly GroupStatus[] {
  const { groups = [] } = scene.cluster.status(scene.leader) ?? {}
  return groups.filter(({ from, copies }) => from !== undefined && copies === undefined)
}

/** Makes 400 writes a second. */
async function load(seconds: number, keyOf: (number: number) => string): Promise<void> {
  for (let second = 0; second < seconds; second++) {
    const end = scene.now + 1000
    await scene.settled(Promise.all(Array.from({ length: 400 }, (_, at) => map.set(keyOf(400 * second + at), 'value'))))
    await scene.pass(end - scene.now)
  }
}

const obstacles = (): readonly NodeEvent[] => scene.events.filter(({ type }) => type === 'unsplit')

test('a range with 90 % of the load is split within a minute, with leaders on two nodes, and merged after ten idle minutes', async () => {
  await begin()
  await load(30, (number) => (number % 10 === 0 ? `cold-${number % 200}` : `hot-${100 + scene.random.below(500)}`))
  const [left, right] = ranges()
  expect(ranges()).toHaveLength(2)
  expect(right?.from?.key).toMatch(/^hot-[23]/)
  expect(right?.leader).not.toBe(left?.leader)
  const keys = await scene.count(events)
  await scene.pass(240_000)
  expect(ranges()).toHaveLength(2)
  await scene.pass(120_000)
  expect(ranges()).toHaveLength(1)
  expect(await scene.count(events)).toBe(keys)
  const outcomes = scene.events.flatMap((event) => (event.type === 'keys-moved' ? [event.outcome] : []))
  expect(outcomes).toMatchObject([{ keys: expect.any(Number) }, { keys: expect.any(Number) }])
})

test.each([
  { obstacle: 'hot-key', keyOf: (number: number) => (number % 4 === 0 ? `other-${number % 100}` : 'hot') },
  { obstacle: 'growing-keys', keyOf: (number: number) => `time-${100_000 + number}` },
])('a busy shard with $obstacle is reported once, and not split', async ({ obstacle, keyOf }) => {
  await begin({ periodMs: 2000 })
  await load(10, keyOf)
  expect(ranges()).toHaveLength(1)
  expect(obstacles()).toMatchObject([{ obstacle }])
})

test('a key that one program sets each millisecond is reported as hot', async () => {
  await begin({ periodMs: 500 })
  const calls: Promise<unknown>[] = []
  for (let at = 0; at < 2500; at++) {
    calls.push(map.set('hot', 'value'))
    await scene.pass(1)
  }
  await scene.settled(Promise.all(calls))
  expect(obstacles()).toMatchObject([{ obstacle: 'hot-key' }])
})

test('a large shard is split in halves, which stay apart although they are idle', async () => {
  await begin({ largeBytes: 1_000_000, idleMs: 1000 })
  await scene.settled(Promise.all(Array.from({ length: 100 }, (_, at) => map.set(`k${100 + at}`, 'x'.repeat(12_000)))))
  await scene.pass(60_000)
  expect(ranges().map(({ from }) => from?.key)).toEqual(['', expect.stringMatching(/^k1(49|50)$/)])
})

test.each(['split', 'merge'] as const)('`clear` leaves no keys while `%s` moves them', async (call) => {
  await begin()
  const { troupe } = scene.application()
  if (call === 'merge') await scene.settled(troupe.cluster.split(events, 'm'))
  await scene.settled(Promise.all(Array.from({ length: 100 }, (_, at) => map.set(`x${at}`, 'x'.repeat(10_000)))))
  scene.events.length = 0
  const moved = troupe.cluster[call](events, 'm')
  await scene.until(scene.now + 20_000, () => scene.events.some(({ type }) => type === 'keys-moved'))
  await scene.settled(Promise.all([map.clear(), moved]))
  expect(await scene.count(events)).toBe(0)
})

test('a cursor from after a split resumes a watch, although the keys that have moved have not changed since', async () => {
  await begin()
  const { troupe } = scene.application()
  const changes = map.watch()[Symbol.asyncIterator]()
  const first = changes.next()
  await scene.pass(1000)
  await scene.settled(Promise.all([map.set('z', ''), first]))
  await scene.settled(troupe.map(defineMap('other', { sharding: 'range' })).set('key', ''))
  await scene.settled(troupe.cluster.split(events, 'm'))
  await scene.pass(1000)
  const [, { value }] = await scene.settled(Promise.all([map.set('a', ''), changes.next()]))
  const resumed = map.watch({ from: value?.cursor })[Symbol.asyncIterator]().next()
  await scene.settled(map.set('y', ''))
  expect((await scene.settled(resumed)).value?.key).toBe('y')
})

test('the cluster does not undo the split of an operator, who can merge the shards again', async () => {
  await begin({ periodMs: 1000, idleMs: 1000 })
  const { troupe } = scene.application()
  await scene.settled(troupe.cluster.split(events, 'f'))
  await load(5, () => `hot-${100 + scene.random.below(100)}`)
  expect(ranges()).toHaveLength(3)
  await scene.pass(20_000)
  expect(ranges().map(({ from }) => from?.key)).toEqual(['', 'f'])
  await scene.settled(troupe.cluster.merge(events, 'f'))
  await scene.pass(100)
  expect(ranges()).toHaveLength(1)
  expect(await scene.settled(scene.application().troupe.cluster.maps())).toMatchObject([{ keys: 101 }])
})
