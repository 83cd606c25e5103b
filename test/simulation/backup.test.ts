import { describe, expect, test } from 'vitest'
import type { NodeId } from '../../src/base/identity.ts'
import { crdt, defineMap, defineQueue, defineTopic, type Troupe, type TroupeMap } from '../../src/entry/index.ts'
import { backUp, operator, reading, restored, SHARDS } from './backup-scene.ts'
import { Scene } from './scene.ts'

const TOKENS = 40
const tokens = defineQueue<number>('tokens')

/** Lets a worker pass each token on to another key, which mostly lies in another shard. */
function passTokensOn(scene: Scene): void {
  let passed = 0
  scene
    .application()
    .troupe.queue(tokens)
    .work(({ value }, context) => context.emit(tokens, value, { key: `key-${passed++}` }), { concurrency: 8 })
}

/** Suspends a leader, so that its shards are copied later than the others. */
function hangFor(scene: Scene, duration: number): void {
  const { leader, cluster } = scene
  cluster.pause(leader)
  cluster.queue.at(scene.now + duration, () => cluster.resume(leader))
}

async function sendTokens(scene: Scene): Promise<void> {
  const { troupe } = scene.application()
  const all = Array.from({ length: TOKENS }, (_, at) => troupe.queue(tokens).send(at, { key: `first-${at}` }))
  await scene.settled(Promise.all(all))
}

async function tokensIn(troupe: Troupe): Promise<readonly number[]> {
  const found: number[] = []
  for await (const { value } of troupe.queue(tokens).peek({ limit: 1000 })) found.push(value as number)
  return found.sort((a, b) => a - b)
}

const KEYS = 60
const REFUSED: unknown = expect.stringContaining('restored from a backup')

/** The values of all keys, in their order. */
async function readAll(map: TroupeMap<string>, timeout = 60_000): Promise<readonly unknown[]> {
  const reads = Array.from({ length: KEYS }, (_, at) => map.get(`key-${at}`, { timeout }))
  return (await Promise.all(reads)).map((found) => found?.value)
}

const EACH_ONCE = Array.from({ length: TOKENS }, (_, at) => at)

test('a backup has Paxos registers and eventually consistent maps, with their conflicts and exact counters', async () => {
  const scene = await Scene.begin({ shards: SHARDS })
  const flags = defineMap<number>('flags', { consensus: 'paxos' })
  const visits = defineMap('visits', { consistency: 'eventual', merge: crdt.counter() })
  const notes = defineMap<string>('notes', { consistency: 'eventual', merge: 'keep-both' })
  const [one, two] = [scene.application().troupe, scene.application(['n2' as NodeId]).troupe]
  for (let key = 0; key < 250; key++) await scene.settled(one.map(flags).set(`key-${key}`, key))
  await scene.settled(one.map(flags).delete('key-7'))
  for (const troupe of [one, two]) {
    await scene.settled(troupe.map(visits).change('page', (count) => count.add(5)))
    await scene.settled(troupe.map(notes).set('todo', troupe === one ? 'milk' : 'bread'))
  }
  await scene.pass(1000)
  const copy = await restored(await backUp(scene))
  const { troupe } = copy.application(['n3' as NodeId])
  await copy.pass(1000)
  expect((await copy.settled(troupe.map(visits).get('page')))?.value).toBe(10)
  expect((await copy.settled(troupe.map(notes).get('todo')))?.values.toSorted()).toEqual(['bread', 'milk'])
  const found: number[] = []
  const scan = async (): Promise<void> => {
    for await (const { value } of troupe.map(flags).scan()) found.push(value)
  }
  await copy.settled(scan())
  expect(found.toSorted((a, b) => a - b)).toEqual(Array.from({ length: 250 }, (_, key) => key).toSpliced(7, 1))
  copy.close()
  scene.close()
})

describe('a backup that is made under load', () => {
  test('a backup under load has each message that is on its way between two shards exactly once', async () => {
    const scene = await Scene.begin({ shards: SHARDS, seed: 3 })
    await sendTokens(scene)
    passTokensOn(scene)
    for (let round = 0; round < 2; round++) {
      await scene.pass(scene.random.below(50))
      hangFor(scene, 30)
      const copy = await restored(await backUp(scene))
      // The outboxes of the restored shards deliver what was on its way.
      await copy.pass(5000)
      expect(await copy.settled(tokensIn(copy.application().troupe))).toEqual(EACH_ONCE)
      copy.close()
    }
    scene.close()
  })

  test('if a backup that is made under load contains a write, it also contains all earlier writes of the same client, even those to other shards', async () => {
    const scene = await Scene.begin({ shards: SHARDS, seed: 4 })
    const steps = defineMap<number>('steps')
    const map = scene.application().troupe.map(steps)
    let isOver = false
    const write = async (): Promise<void> => {
      for (let step = 1; !isOver; step++) for (let key = 0; key < 6; key++) await map.set(`key-${key}`, step)
    }
    const writing = write()
    for (let round = 0; round < 3; round++) {
      await scene.pass(50 + scene.random.below(50))
      hangFor(scene, 30)
      const copy = await restored(await backUp(scene))
      const read = copy.application().troupe.map(steps)
      const keys = Array.from({ length: 6 }, (_, key) => read.get(`key-${key}`))
      const values = (await copy.settled(Promise.all(keys))).map((found) => found?.value ?? 0)
      expect(values).toEqual([...values].sort((a, b) => b - a))
      expect((values[0] ?? 0) - (values[5] ?? 0)).toBeLessThanOrEqual(1)
      copy.close()
    }
    isOver = true
    await scene.settled(writing)
    scene.close()
  })

  test.each([
    ['crashes', 0],
    ['hangs for 1.5 seconds', 1500],
  ])(
    'if a node %s while a backup is made, the backup starts again, and then has each message once',
    async (_, pauseMs) => {
      const scene = await Scene.begin({ shards: SHARDS, seed: 5 })
      await sendTokens(scene)
      passTokensOn(scene)
      await scene.pass(100)
      const { leader, cluster } = scene
      if (pauseMs > 0) hangFor(scene, pauseMs)
      const backup = await backUp(scene, (blocks) => {
        if (blocks === 2 && pauseMs === 0) cluster.crash(leader)
      })
      const copy = await restored(backup)
      await copy.pass(5000)
      expect(await copy.settled(tokensIn(copy.application().troupe))).toEqual(EACH_ONCE)
      copy.close()
      scene.close()
    },
  )
})

describe('a restoration', () => {
  test('a restoration continues after the `restore` command and all nodes were killed, and no program can read a part of the data before all of it is there', async () => {
    const scene = await Scene.begin({ shards: SHARDS, seed: 6 })
    const things = defineMap<string>('things')
    const { troupe } = scene.application()
    const text = 'x'.repeat(20_000)
    const writes = Array.from({ length: KEYS }, (_, at) => troupe.map(things).set(`key-${at}`, `${at} ${text}`))
    await scene.settled(Promise.all(writes))
    const backup = await backUp(scene)
    scene.close()
    // These are milliseconds after the begin of the restoration.
    for (const killedAt of [8, 24, 40]) {
      const copy = await Scene.begin({ shards: SHARDS, seed: killedAt, logBytes: 256 * 1024 })
      const first = operator(copy)
      first.driver.backups.restore(reading(backup), { timeout: 60_000 }).catch(() => undefined)
      await copy.pass(killedAt)
      copy.cluster.abandon(first.computer)
      const map = copy.application().troupe.map(things)
      const seen = await copy.settled(readAll(map, 1000).catch((error: unknown) => error))
      for (const node of copy.cluster.nodes) copy.cluster.crash(node)
      for (const node of copy.cluster.nodes) copy.cluster.restart(node)
      await copy.pass(3000)
      await copy.settled(operator(copy).driver.backups.restore(reading(backup), { timeout: 60_000 }))
      const values = await copy.settled(readAll(map))
      expect(values).toEqual(Array.from({ length: KEYS }, (_, at) => `${at} ${text}`))
      // A call during the restoration reads all values, none of them, or fails.
      expect(seen).toBeOneOf([values, values.map(() => undefined), expect.objectContaining({ message: REFUSED })])
      copy.cluster.checkDigests()
      copy.close()
    }
  })

  test('in a restored cluster, new tokens, revisions and offsets are higher than all that the old cluster has used, even after the backup', async () => {
    const old = await Scene.begin({ shards: SHARDS, seed: 8 })
    const [things, events] = [defineMap<number>('things'), defineTopic<number>('events', { partitions: 1 })]
    const { troupe } = old.application()
    const useAll = async (on: Troupe): Promise<readonly bigint[]> => {
      const lock = await on.lock('nightly', { timeout: 60_000 })
      await lock.release()
      const { revision } = await on.map(things).set('key', 1)
      const { offset } = await on.topic(events).publish(1)
      return [lock.token, revision, offset]
    }
    await old.settled(useAll(troupe))
    const backup = await backUp(old)
    for (let at = 0; at < 20; at++) await old.settled(useAll(troupe))
    const last = await old.settled(useAll(troupe))
    const copy = await restored(backup)
    const after = copy.application().troupe
    const watching = after
      .map(things)
      .watch({ from: last[1] ?? 0n })
      [Symbol.asyncIterator]()
      .next()
    expect(await copy.settled(watching.catch((error: unknown) => error))).toMatchObject({ code: 'COMPACTED' })
    const next = await copy.settled(useAll(after))
    expect(next.map((number, at) => number > (last[at] ?? 0n))).toEqual([true, true, true])
    const records = await copy.settled(after.topic(events).peek({ partition: 0 }))
    expect(records.map(({ offset }) => offset)).toEqual([0n, next[2]])
    const [group] = await copy.settled(after.topic(events).partitions())
    expect(group).toMatchObject({ records: 2, first: 0n })
    old.close()
    copy.close()
  })

  test('a restored cluster sends no messages of schedules for the time since the backup, and expiry times continue from where they were', async () => {
    const old = await Scene.begin({ shards: SHARDS, seed: 9 })
    const mails = defineQueue<string>('mails')
    const { troupe } = old.application()
    const prepare = async (): Promise<void> => {
      const every = { every: 3_600_000 }
      for (const missed of ['skip', 'latest', 'all'] as const) {
        await troupe.schedule(defineQueue<string>(missed), 'hourly', every, { missed, value: 'now' })
      }
      await troupe.queue(mails).send('soon', { ttl: 60_000 })
    }
    await old.settled(prepare())
    const backup = await backUp(old)
    old.close()
    const copy = await Scene.begin({ shards: SHARDS, seed: 77 })
    for (const node of copy.cluster.nodes) copy.cluster.stepClock(node, 3 * 86_400_000)
    await copy.pass(5000)
    await copy.settled(operator(copy).driver.backups.restore(reading(backup), { timeout: 60_000 }))
    const waiting = async (): Promise<Readonly<Record<string, number>>> => {
      const found = await copy.application().troupe.cluster.queueStats()
      return Object.fromEntries(found.map((queue) => [queue.name, queue.waiting]))
    }
    await copy.pass(1000)
    expect(await copy.settled(waiting())).toEqual({ latest: 1, all: 1, mails: 1 })
    await copy.pass(70_000)
    expect(await copy.settled(waiting())).toEqual({ latest: 1, all: 1, mails: 0 })
    copy.close()
  })

  test('a restoration leaves the queues paused if the operator asks for it', async () => {
    const scene = await Scene.begin({ shards: SHARDS, seed: 3 })
    await sendTokens(scene)
    const copy = await restored(await backUp(scene), { pausesQueues: true })
    passTokensOn(copy)
    await copy.pass(2000)
    const { troupe } = copy.application()
    expect(await copy.settled(troupe.queue(tokens).stats())).toMatchObject({
      isPaused: true,
      waiting: TOKENS,
      leased: 0,
    })
    await copy.settled(troupe.queue(tokens).resume())
    await copy.pass(20)
    expect((await copy.settled(troupe.queue(tokens).stats())).leased).toBeGreaterThan(0)
    copy.close()
    scene.close()
  })

  test('a restoration refuses a cluster with data, one with another number of shards, and a damaged backup, and changes nothing', async () => {
    const scene = await Scene.begin({ shards: SHARDS, seed: 7 })
    const things = defineMap<string>('things')
    await scene.settled(scene.application().troupe.map(things).set('here', 'old'))
    const backup = await backUp(scene)
    const attempt = (at: Scene, parts: readonly Uint8Array[]): Promise<unknown> =>
      at.settled(
        operator(at)
          .driver.backups.restore(reading(parts), { timeout: 5000 })
          .catch((error: unknown) => error),
      )
    expect(await attempt(scene, backup)).toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining('has data'),
    })
    const other = await Scene.begin({ shards: 2 })
    expect(await attempt(other, backup)).toMatchObject({ code: 'CONFLICT', details: { shards: SHARDS, present: 2 } })
    expect(await attempt(other, backup.slice(0, -1))).toMatchObject({ code: 'DATA_DAMAGED' })
    expect((await scene.settled(scene.application().troupe.map(things).get('here')))?.value).toBe('old')
    expect(await other.settled(other.application().troupe.map(things).get('here'))).toBeUndefined()
    other.close()
    scene.close()
  })
})

describe('maps whose shards have intervals of keys', () => {
  const events = defineMap<string>('events', { sharding: 'range' })
  const maps = [
    events,
    ...(['hash-range', 'directory'] as const).map((sharding) => defineMap<string>('all', { sharding })),
  ]

  function stop(bytes: number): void {
    if (bytes > 1_000_000) throw new Error('interrupted')
  }

  async function filled(): Promise<Scene> {
    const scene = await Scene.begin({ shards: SHARDS })
    const { troupe } = scene.application()
    for (const map of maps) {
      const writes = Array.from({ length: KEYS }, (_, at) => troupe.map(map).set(`t${at}/key`, `${at}`.padEnd(20_000)))
      await scene.settled(Promise.all(writes))
    }
    return scene
  }

  test('a backup has each key once, with the value of its owner, although a move has copied an older one', async () => {
    const scene = await filled()
    const { troupe } = scene.application()
    await scene.settled(troupe.cluster.placeTenant('t5', { on: 'n2' }))
    await scene.settled(troupe.cluster.changeMoves({ bytesPerSecond: 65_536 }))
    troupe.cluster.split(events, 't1').catch(() => {})
    await scene.pass(2000)
    await scene.settled(Promise.all([troupe.map(events).delete('t1/key'), troupe.map(events).set('t10/key', 'new')]))
    const copy = await restored(await backUp(scene))
    expect((await scene.settled(troupe.cluster.moves())).moves).toHaveLength(1)
    const counts = []
    for (const map of maps) counts.push(await copy.count(map))
    expect(counts).toEqual([KEYS - 1, KEYS, KEYS])
    const restoredTroupe = copy.application().troupe
    const values = await copy.settled(Promise.all(maps.map((map) => restoredTroupe.map(map).get('t10/key'))))
    expect(values.map((found) => found?.value.trim())).toEqual(['new', '10', '10'])
    for (const one of [scene, copy]) one.close()
  })

  test('the restoration of another backup replaces the keys of an interrupted one', async () => {
    const scene = await filled()
    const first = await backUp(scene)
    const { troupe } = scene.application()
    await scene.settled(Promise.all(maps.map((map) => troupe.map(map).clear())))
    await scene.settled(troupe.map(events).set('t1/key', 'new'))
    const copy = await Scene.begin({ shards: SHARDS, seed: 77 })
    const { backups } = operator(copy).driver
    await expect(copy.settled(backups.restore(reading(first), { onProgress: stop }))).rejects.toThrow('interrupted')
    await copy.settled(backups.restore(reading(await backUp(scene))))
    expect(await copy.settled(copy.application().troupe.cluster.maps())).toMatchObject([{ name: events.name, keys: 1 }])
    for (const one of [scene, copy]) one.close()
  })

  test('a cluster with keys in such a map refuses a backup, and a cancelled restoration leaves none', async () => {
    const scene = await filled()
    const backup = await backUp(scene)
    await expect(scene.settled(operator(scene).driver.backups.restore(reading(backup)))).rejects.toThrow(
      'has data already',
    )
    const copy = await Scene.begin({ shards: SHARDS, seed: 77 })
    const { backups } = operator(copy).driver
    await expect(copy.settled(backups.restore(reading(backup), { onProgress: stop }))).rejects.toThrow('interrupted')
    expect(await copy.settled(backups.cancel())).toEqual({ isCancelled: true, hasKeysLeft: false })
    expect(await copy.settled(copy.application().troupe.cluster.maps())).toEqual([])
    for (const one of [scene, copy]) one.close()
  })
})
