import { afterEach, expect, test, vi } from 'vitest'
import { required } from '../../src/base/assert.ts'
import type { NodeId } from '../../src/base/identity.ts'
import { defineMap, type MapDefinition, type Troupe } from '../../src/entry/index.ts'
import { RetryTimer } from '../../src/native/client/route/retry-timer.ts'
import { ClientConnections } from '../../src/testing/simulation/cluster/client-connections.ts'
import type { Computer } from '../../src/testing/simulation/world/computer.ts'
import { Scene } from './scene.ts'
import { serializeWrites } from './serial-writes.ts'

const events = defineMap<number>('events', { sharding: 'range' })
const carts = defineMap<number>('carts', { sharding: 'directory' })
const counts = defineMap<number>('counts', { sharding: 'hash-range' })
const LONG_TIMEOUT = { timeout: 120_000 }
let scene: Scene
let troupe: Troupe
let computer: Computer
/** Another program, which asks for the moves. */
let operator: Troupe

afterEach(() => {
  scene.close()
  vi.restoreAllMocks()
})

async function begin({ hasRanges = true, hasOneNode = false } = {}): Promise<void> {
  scene = await Scene.begin({ delayMs: 2 })
  ;({ troupe, computer } = scene.application(scene.cluster.nodes.slice(hasOneNode ? -1 : 0)))
  operator = scene.application().troupe
  if (hasRanges) await scene.settled(troupe.map(events).set('a', 0))
}

/** Sets one of the keys each millisecond until `work` ends, without waiting for answers. Returns what is out of order. */
async function disorder(
  map: MapDefinition<number>,
  keys: readonly string[],
  work: Promise<unknown>,
): Promise<string[]> {
  let isOver = false
  const ended = work.finally(() => {
    isOver = true
  })
  const writes = keys.map((key) => ({ key, calls: [] as Promise<{ readonly revision: bigint }>[] }))
  while (!isOver) {
    for (const { key, calls } of writes) {
      calls.push(troupe.map(map).set(key, calls.length, LONG_TIMEOUT))
      await scene.pass(1)
    }
  }
  await ended
  const faults: string[] = []
  for (const { key, calls } of writes) {
    const revisions = (await scene.settled(Promise.all(calls))).map(({ revision }) => revision)
    for (const [at, revision] of revisions.entries())
      if (revision <= (revisions[at - 1] ?? 0n)) faults.push(`write ${at} to ${key} has overtaken the one before`)
    const last = (await scene.settled(troupe.map(map).get(key)))?.value
    if (last !== calls.length - 1) faults.push(`${key} has the value of write ${last} of ${calls.length}`)
  }
  return faults
}

/** Resolves after this time, while the test lets time pass. */
function after(duration: number): Promise<void> {
  return new Promise((resolve) => computer.at(computer.now() + duration, resolve))
}

/** Resolves with the leader of a shard as soon as it has sealed the keys that it hands over. */
async function whenSealed(): Promise<NodeId> {
  for (; ; await after(1)) {
    for (const { id, running } of scene.cluster.roster.present) {
      const shards = [...(running?.node.groups.values() ?? [])].flatMap(({ isLeader, machine }) =>
        isLeader ? [...machine.shards.values()] : [],
      )
      if (shards.some(({ view }) => view.intervals.sealed !== undefined)) return id
    }
  }
}

const splitOrMerge = (round: number): Promise<unknown> =>
  round % 2 === 0
    ? operator.cluster.split(events, 'm', LONG_TIMEOUT)
    : operator.cluster.merge(events, 'm', LONG_TIMEOUT)

test.each([
  { program: 'a client', hasOneNode: false },
  { program: 'a program with one node', hasOneNode: true },
])('writes of $program to one key keep their order during splits and merges', async ({ hasOneNode }) => {
  await begin({ hasOneNode })
  for (let round = 0; round < 6; round++) expect(await disorder(events, ['z'], splitOrMerge(round))).toEqual([])
})

test('writes to one key keep their order while its tenant moves', async () => {
  await begin()
  for (const node of scene.cluster.nodes) {
    expect(await disorder(carts, ['acme/a'], operator.cluster.placeTenant('acme', { on: node }))).toEqual([])
    await scene.settled(operator.cluster.placeTenant('acme'))
    expect(await disorder(carts, ['acme/a'], operator.cluster.merge(carts, 'acme/'))).toEqual([])
  }
})

test('writes to one key keep their order while its map is resized', async () => {
  await begin()
  for (const shards of [4, 1])
    expect(await disorder(counts, ['a', 'b', 'c'], operator.cluster.resize(counts, shards))).toEqual([])
})

test.each([
  { move: 'goes on', isCancelled: false },
  { move: 'is cancelled', isCancelled: true },
])('writes keep their order if a new leader reopens their sealed key, and the move $move', async ({ isCancelled }) => {
  await begin()
  const move = async (): Promise<void> => {
    const split = splitOrMerge(0).then(
      () => 'done',
      () => 'cancelled',
    )
    const leader = await whenSealed()
    const changed = operator.cluster.changeMoves({ action: isCancelled ? 'cancel' : 'pause' })
    await after(5)
    scene.cluster.crash(leader)
    scene.cluster.restart(leader)
    await changed
    await after(2000)
    await operator.cluster.changeMoves({ action: 'resume' })
    expect(await split).toBe(isCancelled ? 'cancelled' : 'done')
  }
  expect(await disorder(events, ['z'], move())).toEqual([])
})

test('writes to one key keep their order if their connections break while the key moves', async () => {
  const dial = vi.spyOn(ClientConnections.prototype, 'dial')
  await begin()
  const connections = required(dial.mock.contexts[0], 'the connections') as ClientConnections
  for (let round = 0; round < 8; round++) {
    const broken = whenSealed()
      .then(() => after(5 * round))
      .then(() => connections.breakFrom(computer))
    expect(await disorder(events, ['z'], Promise.all([splitOrMerge(round), broken]))).toEqual([])
  }
})

test('writes to one key keep their order while the cluster creates its first range shard', async () => {
  await begin({ hasRanges: false })
  expect(await disorder(events, ['z'], after(300))).toEqual([])
})

test('the transaction of a tenant does not overtake earlier writes to its keys', async () => {
  await begin()
  const keys: string[] = []
  const calls: Promise<unknown>[] = []
  let isOver = false
  const moved = operator.cluster.placeTenant('acme', { on: 'n2' }).finally(() => {
    isOver = true
  })
  while (!isOver) {
    const key = `acme/${keys.length}`
    keys.push(key)
    calls.push(troupe.map(carts).set(key, 1), troupe.map(carts).set(key, 2))
    await scene.pass(1)
    calls.push(
      troupe.tenantTransaction('acme', ({ set }) => {
        set(carts, `${key}-other`, 3)
        set(carts, key, 3)
      }),
    )
  }
  await scene.settled(Promise.all([moved, ...calls]))
  const found = await scene.settled(Promise.all(keys.map((key) => troupe.map(carts).get(key))))
  expect(keys.filter((_, at) => found[at]?.value !== 3)).toEqual([])
})

test('`clear` deletes what earlier calls write, even if they wait for each other', async () => {
  await begin()
  const writes = Array.from({ length: 100 }, (_, at) => troupe.map(events).set('z', at))
  await scene.settled(Promise.all([...writes, troupe.map(events).clear()]))
  expect(await scene.count(events)).toBe(0)
})

test('writes to different keys, and to one key of a map that is sharded by hash, do not wait for each other', async () => {
  await begin()
  const hashed = troupe.map(defineMap<number>('hashed'))
  const begun = scene.now
  const writes = Array.from({ length: 100 }, (_, at) => [troupe.map(events).set(`${at}`, at), hashed.set('z', at)])
  await scene.settled(Promise.all(writes.flat()))
  expect(scene.now - begun).toBeLessThan(50)
})

test('a write that ends while it waits for an earlier one has no effect, and holds up no later one', async () => {
  await begin()
  serializeWrites()
  const map = troupe.map(events)
  const abort = new AbortController()
  const calls = [
    map.set('z', 1, { signal: abort.signal }),
    map.set('z', 2, { signal: abort.signal }),
    map.delete('z'),
    map.set('z', 4, { timeout: 1 }),
    map.set('z', 5),
  ].map((call) => call.catch((error: unknown) => error))
  abort.abort('enough')
  const written = { revision: expect.any(BigInt) as unknown }
  expect(await scene.settled(Promise.all(calls))).toMatchObject([
    { code: 'OUTCOME_UNKNOWN' },
    'enough',
    written,
    { code: 'TIMEOUT', message: expect.stringContaining('an earlier write') },
    written,
  ])
  expect((await scene.settled(map.get('z')))?.value).toBe(5)
})

test('after many moves, a refused write is sent again as soon as after the first one', async () => {
  await begin()
  const retry = vi.spyOn(RetryTimer.prototype, 'retry')
  const timers = vi.spyOn(computer, 'at')
  const firstPauses: number[] = []
  for (let round = 0; round < 6; round++) {
    const moved = splitOrMerge(round)
    await scene.settled(whenSealed())
    retry.mockClear()
    const written = troupe.map(events).set('z', round)
    await scene.until(scene.now + 100, () => retry.mock.calls.length > 0)
    expect(retry).toHaveBeenCalled()
    firstPauses.push((timers.mock.lastCall?.[0] ?? Number.NaN) - computer.now())
    await scene.settled(Promise.all([moved, written]))
    await scene.pass(200)
  }
  expect(Math.max(...firstPauses)).toBeLessThanOrEqual(10)
})
