import { afterEach, expect, test, vi } from 'vitest'
import type { NodeId } from '../../src/base/identity.ts'
import { defineMap, type MapDefinition, type Troupe } from '../../src/entry/index.ts'
import { sizeOf } from '../campaign.ts'
import { Scene, type SceneOptions } from './scene.ts'

const KIB = 1024
const texts = defineMap<string>('texts')
const events = defineMap<string>('events', { sharding: 'range' })
let scene: Scene
let troupe: Troupe

afterEach(() => scene.close())

async function begin(options: SceneOptions = {}): Promise<void> {
  scene = await Scene.begin(options)
  troupe = scene.application().troupe
}

/** Writes keys of 10 KiB, each in a log entry of its own. */
async function fill(map: MapDefinition<string>, keys: number): Promise<void> {
  for (let at = 0; at < keys; at++) await scene.settled(troupe.map(map).set(`k${1000 + at}`, 'x'.repeat(10 * KIB)))
}

const plan = (): ReturnType<Troupe['cluster']['moves']> => scene.settled(troupe.cluster.moves())
const change = (options: Parameters<Troupe['cluster']['changeMoves']>[0]): Promise<void> =>
  scene.settled(troupe.cluster.changeMoves(options))

async function places(): Promise<readonly string[]> {
  const { groups } = await scene.settled(troupe.cluster.status())
  return groups.flatMap(({ shard, replicas }) => (shard === 'meta' ? [] : replicas.toSorted().join(' ')))
}

/** Lets time pass until the plan has no moves. Returns how long that took. */
async function untilMoved(): Promise<number> {
  const begun = scene.now
  do await scene.pass(200)
  while ((await plan()).moves.length > 0 && scene.now < begun + 120_000)
  expect((await plan()).moves).toEqual([])
  return scene.now - begun
}

/** Adds a node while moves are paused. */
async function addPaused(): Promise<NodeId> {
  await change({ action: 'pause' })
  const node = scene.cluster.roster.add()
  await scene.pass(5000)
  return node
}

test('the plan for a further node changes nothing, and names the moves that the node then causes', async () => {
  await begin({ shards: 8 })
  const before = await places()
  const { moves } = await scene.settled(troupe.cluster.moves({ adding: ['n4'] }))
  expect(moves.length).toBeGreaterThan(1)
  expect(await addPaused()).toBe('n4')
  expect(await places()).toEqual(before)
  expect(await plan()).toMatchObject({ isPaused: true, moves })
  await change({ action: 'resume' })
  await untilMoved()
  const moved = (await places()).flatMap((nodes, shard) => (nodes === before[shard] ? [] : shard))
  expect(moved).toEqual(moves.map(({ shard }) => shard))
})

test('the plan refuses at once to remove one of three nodes, an unknown one, and to add a member', async () => {
  await begin()
  await expect(scene.settled(troupe.cluster.moves({ removing: ['n3'] }))).rejects.toMatchObject({ code: 'CONFLICT' })
  await expect(scene.settled(troupe.cluster.moves({ removing: ['n9'] }))).rejects.toMatchObject({ code: 'NOT_FOUND' })
  await expect(scene.settled(troupe.cluster.moves({ adding: ['n1'] }))).rejects.toMatchObject({ code: 'CONFLICT' })
})

test.each([{}, { action: 'stop' }, { bytesPerSecond: 1000 }, { concurrency: 0 }, { rate: 1 }])(
  'the change %j of the moves is refused',
  async (options) => {
    await begin()
    await expect(change(options as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  },
)

test.each([
  { from: 'the log', logBytes: 64 * 1024 * KIB },
  { from: 'a snapshot', logBytes: 256 * KIB },
])('a new replica gets its data from $from no faster than the limit', async ({ logBytes }) => {
  await begin({ shards: 2, logBytes })
  await fill(texts, 400)
  await scene.pass(3000)
  await addPaused()
  const { length } = (await plan()).moves
  await change({ action: 'resume', bytesPerSecond: 100 * KIB })
  // Each shard has about 2 MiB, of which a first part may be sent at once.
  const duration = await untilMoved()
  expect(duration).toBeGreaterThan(8000)
  expect(duration).toBeLessThan(length * 30_000)
  expect(await scene.count(texts)).toBe(400)
})

test('with a concurrency of 1, only one shard is copied at a time', async () => {
  await begin({ shards: 8 })
  await fill(texts, 80)
  await addPaused()
  await change({ action: 'resume', concurrency: 1 })
  const copying = (): number =>
    scene.cluster.roster.present
      .flatMap(({ running }) => [...(running?.node.groups.values() ?? [])])
      .filter(({ id, isLeader, core }) => id > 0 && isLeader && core.configuration.learners.length > 0).length
  let most = 0
  await scene.until(scene.now + 20_000, () => {
    most = Math.max(most, copying())
    return false
  })
  expect(most).toBe(1)
  expect((await plan()).moves).toEqual([])
})

test('cancelled moves of replicas leave the old shard map, and begin again when they are resumed', async () => {
  await begin({ shards: 2, logBytes: 64 * 1024 * KIB })
  await fill(texts, 400)
  const before = await places()
  await addPaused()
  await change({ action: 'resume', bytesPerSecond: 64 * KIB })
  await scene.pass(3000)
  expect(await places()).not.toEqual(before)
  await change({ action: 'cancel' })
  await scene.pass(60_000)
  expect(await places()).toEqual(before)
  await change({ action: 'resume', bytesPerSecond: Number.POSITIVE_INFINITY })
  await untilMoved()
  expect(await places()).not.toEqual(before)
  expect(await scene.count(texts)).toBe(400)
})

test('a split keeps to the limit, waits while moves are paused, and ends with a certificate', async () => {
  await begin()
  await fill(events, 200)
  await change({ bytesPerSecond: 100 * KIB })
  const split = troupe.cluster.split(events, 'k1100')
  await scene.pass(5000)
  await change({ action: 'pause' })
  await scene.pass(60_000)
  expect((await plan()).moves).toMatchObject([{ kind: 'keys', first: { key: 'k1100' } }])
  await change({ action: 'resume' })
  await scene.settled(split)
  const digest: unknown = expect.stringMatching(/^[\da-f]{8}$/)
  expect(await plan()).toMatchObject({ moves: [], finished: [{ shard: 1, to: 2, keys: 100, digest }] })
})

test('while one byte of a copy is damaged on its way, the new shard does not open, and the old one serves', async () => {
  await begin()
  const [map, value] = [troupe.map(events), 'a value that moves']
  const { shard } = (await scene.settled(map.set('y', value))).receipt
  const owner = (await scene.settled(troupe.cluster.status())).groups.find((group) => group.shard === shard)?.leader
  await scene.pass(1000)
  const { network } = scene.cluster
  const send = network.send.bind(network)
  let repeated = 0
  scene.cluster.onEvent = (event) => {
    if (event.type !== 'keys-moved' || event.outcome !== 'differs') return
    // The simulation takes a wrong copy for a bug, because its own network damages nothing.
    expect(String(scene.cluster.failure)).toContain('got a wrong copy')
    scene.cluster.failure = undefined
    repeated++
  }
  const damage = vi.spyOn(network, 'send').mockImplementation((from, to, frame) => {
    const at = from === owner ? Buffer.from(frame).indexOf(value) : -1
    return send(from, to, at < 0 ? frame : frame.with(at, 'A'.charCodeAt(0)))
  })
  const split = troupe.cluster.split(events, 'm', { timeout: 60_000 })
  await scene.until(scene.now + 30_000, () => repeated >= 3)
  expect(repeated).toBe(3)
  expect(await scene.settled(map.set('z', 'new'))).toMatchObject({ receipt: { shard } })
  expect(await scene.settled(map.get('y'))).toMatchObject({ value, receipt: { shard } })
  expect(await plan()).toMatchObject({ moves: [{ kind: 'keys' }], finished: [] })
  damage.mockRestore()
  await scene.settled(split)
  const { finished } = await plan()
  expect(finished).toMatchObject([{ shard, keys: 2 }])
  expect(await scene.settled(map.get('y'))).toMatchObject({ value, receipt: { shard: finished[0]?.to } })
})

test('a cancelled split does not begin again, even if the moves are resumed at once', async () => {
  await begin()
  await fill(events, 100)
  await change({ bytesPerSecond: 64 * KIB })
  const split = troupe.cluster.split(events, 'k1010').catch((error: unknown) => error)
  await scene.pass(1010)
  await change({ action: 'cancel' })
  await change({ action: 'resume' })
  expect(await scene.settled(split)).toMatchObject({ code: 'CONFLICT', message: expect.stringContaining('cancelled') })
  expect(await plan()).toMatchObject({ moves: [], finished: [] })
})

test('the pause holds after a restart of all nodes, and changes that need moves are refused meanwhile', async () => {
  await begin({ nodes: 4 })
  await fill(events, 1)
  await change({ action: 'pause' })
  for (const node of scene.cluster.nodes) scene.cluster.crash(node)
  for (const node of scene.cluster.nodes) scene.cluster.restart(node)
  await scene.pass(10_000)
  for (const call of [
    troupe.cluster.split(events, 'm'),
    troupe.cluster.removeNode('n4'),
    troupe.cluster.placeTenant('acme', { on: 'n1' }),
  ].map((one) => one.catch((error: unknown) => error)))
    expect(await scene.settled(call)).toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining('troupe plan --resume'),
    })
})

test('a split or merge that is cancelled at any moment, with or without a crash, loses no write', async () => {
  await begin()
  await fill(events, 60)
  const counts = troupe.map(defineMap<number>('zz-counts', { sharding: 'range' }))
  const outcomes = new Set<string>()
  let [added, isSplit] = [0, false]
  const rounds = sizeOf('cancelled-moves', 18)
  // The moments are random, so further rounds may be needed to see each outcome.
  for (let round = 0; round < (outcomes.size < 4 ? 4 * rounds : rounds); round++) {
    const moved = (isSplit ? troupe.cluster.merge(events, 'k1030') : troupe.cluster.split(events, 'k1030')).catch(
      () => {},
    )
    const adding = (async (): Promise<void> => {
      for (let left = 20; left > 0; left--, added++)
        await counts.update('count', (count = 0) => count + 1, { timeout: 60_000 })
    })()
    // Early moments are more frequent, because a late one rarely finds a move that can still be cancelled.
    await scene.pass(scene.random.below(1 + scene.random.below(400)))
    const cancelled = troupe.cluster.changeMoves({ action: 'cancel' })
    await scene.pass(scene.random.below(20))
    if (round % 3 === 0) await scene.restart(scene.cluster.nodes[scene.random.below(3)] ?? scene.leader, 500)
    await scene.settled(Promise.all([cancelled, moved, adding]))
    await change({ action: 'resume' })
    await scene.pass(2000)
    const { groups } = await scene.settled(troupe.cluster.status())
    const hasBorder = groups.some(({ from }) => from?.key === 'k1030')
    outcomes.add(`${isSplit ? 'merge' : 'split'} ${hasBorder === isSplit ? 'cancelled' : 'done'}`)
    isSplit = hasBorder
    expect((await scene.settled(counts.get('count')))?.value).toBe(added)
    expect(await scene.count(events)).toBe(60)
  }
  expect([...outcomes].toSorted()).toEqual(['merge cancelled', 'merge done', 'split cancelled', 'split done'])
  expect(await scene.settled(troupe.cluster.maps())).toMatchObject([{ keys: 60 }, { keys: 1 }])
})

test('the list of maps has all keys of a range-sharded map while it is split and merged', async () => {
  await begin()
  await fill(events, 20)
  const counts = new Set<number | undefined>()
  let isOver = false
  const list = async (): Promise<void> => {
    const other = scene.application().troupe
    while (!isOver) counts.add((await other.cluster.maps())[0]?.keys)
  }
  const listing = Promise.all([list(), list(), list()])
  for (let round = 0; round < 3; round++) {
    await scene.settled(troupe.cluster.split(events, 'k1005'))
    await scene.settled(troupe.cluster.merge(events, 'k1005'))
  }
  isOver = true
  await scene.settled(listing)
  expect(counts).toContain(20)
  // The 15 keys that move may be counted twice.
  expect([...counts].filter((count) => count !== 20 && count !== 35)).toEqual([])
})
