/** Transactions over several shards, through the driver of a simulated cluster. */

import { afterEach, expect, test } from 'vitest'
import { isTroupeError } from '../../src/base/error.ts'
import type { NodeId } from '../../src/base/identity.ts'
import { directoryName, hashRangedName, rangedName } from '../../src/base/key/ranged-name.ts'
import type { Place, TransactionEffect } from '../../src/contract/contract.ts'
import { defineMap, defineQueue, defineTopic, type Transaction } from '../../src/entry/index.ts'
import type { NativeDriver } from '../../src/native/client/native.ts'
import { INTENT_MS } from '../../src/native/format/command/intent.ts'
import { HashSharding } from '../../src/native/format/sharding/hash.ts'
import { backUp, operator, restored, SHARDS } from './backup-scene.ts'
import { keepRoundsInPrograms } from './own-rounds.ts'
import { Scene, type SceneOptions, SPREAD } from './scene.ts'

const ANYWHERE: Place = { map: '', key: '' }
const LONG_TIMEOUT = { timeout: 60_000 }
const UNBOUNDED = { ...LONG_TIMEOUT, min: 0, max: Number.MAX_SAFE_INTEGER }
const scenes: Scene[] = []

async function begin(options: SceneOptions = {}): Promise<Scene> {
  const scene = await Scene.begin({ shards: SHARDS, delayMs: 5, ...options })
  scenes.push(scene)
  return scene
}

afterEach(() => {
  for (const scene of scenes.splice(0)) scene.close()
})

/** The nth key of the map `m` in a shard. */
function keyIn(shard: number, nth = 0): Place {
  const sharding = new HashSharding(SHARDS)
  const keys = Array.from({ length: 99 }, (_, at) => `k${at}`).filter((key) => sharding.shardOf('m', key) === shard)
  return { map: 'm', key: keys[nth] ?? '' }
}

const [A, B] = [keyIn(0), keyIn(1)]
const ACCOUNTS: readonly Place[] = [
  ...[0, 1, 2, 3].map((shard) => keyIn(shard)),
  { map: rangedName('r'), key: 'a' },
  { map: rangedName('r'), key: 'z' },
  { map: hashRangedName('h'), key: 'a' },
  { map: directoryName('d'), key: 'acme/a' },
]

const encode = (number: number): Uint8Array => new TextEncoder().encode(String(number))
const decode = ({ value }: { readonly value: Uint8Array | undefined }): number | undefined =>
  value && Number(new TextDecoder().decode(value))
const setting = (place: Place, number: number): TransactionEffect => ({ type: 'set', ...place, value: encode(number) })

async function get({ maps }: NativeDriver, { map, key }: Place): Promise<number | undefined> {
  return decode(await maps.get(map, key, LONG_TIMEOUT))
}

async function total({ transactions }: NativeDriver): Promise<number> {
  const entries = (await transactions.read?.(ACCOUNTS, LONG_TIMEOUT)) ?? []
  expect(entries).toHaveLength(ACCOUNTS.length)
  return entries.reduce((sum, entry) => sum + (decode(entry) ?? 0), 0)
}

/** Moves 1 between random accounts, with several workers, until `stop` is called. That resolves with the balances. */
function transfer(scene: Scene, workers: number): { done(): number; stop(): Promise<readonly number[]> } {
  const balances = ACCOUNTS.map(() => 0)
  let [isOn, done] = [true, 0]
  const once = async ({ maps, transactions }: NativeDriver): Promise<void> => {
    const from = Math.floor(scene.random.next() * ACCOUNTS.length)
    const to = (from + 1 + Math.floor(scene.random.next() * (ACCOUNTS.length - 1))) % ACCOUNTS.length
    const change = async (at: number): Promise<TransactionEffect> => {
      const { map, key } = ACCOUNTS[at] ?? ANYWHERE
      const entry = await maps.get(map, key, LONG_TIMEOUT)
      const value = encode((decode(entry) ?? 0) + (at === to ? 1 : -1))
      return { type: 'set', map, key, value, ifRevision: entry.value === undefined ? 0n : entry.revision }
    }
    await transactions.commit(ANYWHERE, await Promise.all([from, to].map(change)), LONG_TIMEOUT)
    balances[from] = (balances[from] ?? 0) - 1
    balances[to] = (balances[to] ?? 0) + 1
    done++
  }
  const work = async (driver: NativeDriver): Promise<void> => {
    while (isOn) {
      await once(driver).catch((error: unknown) => {
        if (!isTroupeError(error, 'CONFLICT')) throw error
      })
    }
  }
  const working = Promise.all(Array.from({ length: workers }, () => work(operator(scene).driver)))
  const stop = async (): Promise<readonly number[]> => {
    isOn = false
    await scene.settled(working)
    return balances
  }
  return { done: () => done, stop }
}

function heldKeys(scene: Scene, shard: number): number {
  const replicas = scene.cluster.nodes.map((node) => scene.cluster.roster.site(node).running?.node.groups)
  const leader = replicas.map((groups) => groups?.get((shard + 1) as never)).find((group) => group?.isLeader === true)
  return leader?.shard(shard)?.machine.view.intents.size ?? 0
}

/** Lets a client die after it has prepared `B`, and before it decides in the shard of `A`. */
async function abandonIntent(scene: Scene): Promise<void> {
  const { driver, computer } = operator(scene)
  keepRoundsInPrograms()
  void driver.transactions.commit(A, [setting(A, 99), setting(B, 99)], LONG_TIMEOUT).catch(() => {})
  await scene.until(scene.now + 1000, () => heldKeys(scene, 1) > 0)
  computer.powerOff()
  expect(heldKeys(scene, 1)).toBe(1)
}

test('a transaction changes keys of all kinds of maps together, or none of them', async () => {
  const scene = await begin()
  const { driver } = operator(scene)
  const commit = (effects: readonly TransactionEffect[]): Promise<unknown> =>
    scene.settled(driver.transactions.commit(ANYWHERE, effects, LONG_TIMEOUT))
  await commit(ACCOUNTS.map((place) => setting(place, 1)))
  for (const place of ACCOUNTS) {
    const others = ACCOUNTS.filter((other) => other !== place).map((other) => setting(other, 2))
    await expect(commit([...others, { type: 'expect', ...place, ifRevision: 0n }])).rejects.toMatchObject({
      code: 'CONFLICT',
    })
  }
  const started = scene.now
  expect(await scene.settled(Promise.all(ACCOUNTS.map((place) => get(driver, place))))).toEqual(ACCOUNTS.map(() => 1))
  expect(scene.now - started).toBeLessThan(INTENT_MS / 10)
})

test('a get and a scan right after a commit see its changes in every shard', async () => {
  const scene = await begin()
  const { driver } = operator(scene)
  await scene.settled(driver.transactions.commit(A, [setting(A, 1), setting(B, 2)], {}))
  expect(heldKeys(scene, 1)).toBe(1)
  const scan = async (): Promise<unknown[]> => {
    const values = []
    const options = { reverse: false, limit: 10 }
    for await (const entry of driver.maps.scan('m', { from: '', until: '' }, options)) values.push(decode(entry))
    return values.toSorted((one = 0, other = 0) => one - other)
  }
  expect(await scene.settled(Promise.all([get(driver, B), scan()]))).toEqual([2, [1, 2]])
})

test('the key of a dead client is free after the stated time, and other keys of its shard never wait', async () => {
  const scene = await begin()
  const { driver } = operator(scene)
  await scene.settled(driver.maps.set(B.map, B.key, encode(0), {}))
  await abandonIntent(scene)
  const started = scene.now
  const reading = get(driver, B)
  const writes = [1, 2, 3].map((number) => driver.maps.set(B.map, B.key, encode(number), {}))
  await scene.settled(driver.maps.set('m', keyIn(1, 1).key, encode(7), {}))
  expect(await scene.settled(get(driver, keyIn(1, 1)))).toBe(7)
  expect(scene.now - started).toBeLessThan(100)
  const revisions = (await scene.settled(Promise.all(writes))).map(({ revision }) => Number(revision))
  expect(scene.now - started).toBeLessThan(INTENT_MS + 100)
  expect(revisions).toEqual(revisions.toSorted((one, other) => one - other))
  expect([0, 3]).toContain(await scene.settled(reading))
  expect(await scene.settled(Promise.all([get(driver, A), get(driver, B)]))).toEqual([undefined, 3])
})

test('a local read of a held key does not wait, and its age counts the time of the intent', async () => {
  const scene = await begin()
  const { maps } = operator(scene).driver
  await abandonIntent(scene)
  await scene.pass(2000)
  const { value, receipt } = await scene.settled(maps.get(B.map, B.key, { read: 'local' }))
  expect([value, heldKeys(scene, 1)]).toEqual([undefined, 1])
  expect(receipt.ageMs).toBeGreaterThan(1900)
})

test.each(['get', 'scan'])('no %s misses an expired key before a transaction that has found it ends', async (call) => {
  const scene = await begin()
  const [{ driver, computer }, other] = [operator(scene), operator(scene).driver]
  const { revision: ifRevision } = await scene.settled(other.maps.set(B.map, B.key, encode(1), { ttl: 500 }))
  const committing = driver.transactions.commit(A, [{ type: 'expect', ...B, ifRevision }, setting(A, 2)], LONG_TIMEOUT)
  await scene.until(scene.now + 400, () => heldKeys(scene, 1) > 0)
  computer.pause()
  expect(await scene.settled(get(other, B))).toBe(1)
  await scene.pass(600)
  const scan = async (): Promise<number | undefined> => {
    const range = { from: B.key, until: `${B.key}!` }
    for await (const entry of other.maps.scan('m', range, { reverse: false, limit: 10 })) return decode(entry)
    return undefined
  }
  const seen = (call === 'get' ? get(other, B) : scan()).then(async (expired) => [expired, await get(other, A)])
  await scene.pass(500)
  computer.resume()
  await scene.settled(committing)
  expect(await scene.settled(seen)).toEqual([undefined, 2])
})

test('the leader of a shard reports how many transactions hold its keys', async () => {
  const scene = await begin()
  await abandonIntent(scene)
  const drivers = scene.cluster.nodes.map((node) => scene.cluster.connect(operator(scene).computer, [node]))
  const measures = await scene.settled(Promise.all(drivers.map(async (driver) => driver.measures?.({}))))
  const holding = measures.flatMap((measured) => measured?.shards ?? []).filter(({ intents }) => intents !== 0)
  expect(holding).toMatchObject([{ shard: 1, intents: 1 }])
})

test('a write that waits for a held key happens once, although all nodes restart meanwhile', async () => {
  const scene = await begin()
  const { driver } = operator(scene)
  await abandonIntent(scene)
  const counting = driver.atomics.increment(B.map, B.key, 1, UNBOUNDED)
  await scene.pass(100)
  for (const node of scene.cluster.nodes) scene.cluster.crash(node)
  for (const node of scene.cluster.nodes) scene.cluster.restart(node)
  expect((await scene.settled(counting)).value).toBe(1)
  expect((await scene.settled(driver.atomics.increment(B.map, B.key, 1, UNBOUNDED))).value).toBe(2)
})

test('a client that pauses between the phases for too long begins again, and commits once', async () => {
  const scene = await begin()
  const { driver, computer } = operator(scene)
  const effects = [A, B].map((place) => ({ ...setting(place, 1), ifRevision: 0n }))
  const committing = driver.transactions.commit(A, effects, LONG_TIMEOUT)
  await scene.until(scene.now + 1000, () => heldKeys(scene, 1) > 0)
  computer.pause()
  await scene.pass(INTENT_MS + 1000)
  expect(heldKeys(scene, 1)).toBe(0)
  computer.resume()
  await scene.settled(committing)
  expect(await scene.settled(Promise.all([get(driver, A), get(driver, B)]))).toEqual([1, 1])
})

test('transactions that take the same keys in opposite order all commit, without waiting for a timeout', async () => {
  const scene = await begin()
  const { driver } = operator(scene)
  const started = scene.now
  const commits = Array.from({ length: 10 }, (_, at) =>
    driver.transactions.commit(at % 2 === 0 ? A : B, [setting(A, at), setting(B, at)], {}),
  )
  await scene.settled(Promise.all(commits))
  expect(scene.now - started).toBeLessThan(INTENT_MS / 2)
  const [one, other] = await scene.settled(Promise.all([get(driver, A), get(driver, B)]))
  expect(one).toBe(other)
})

test('a handler changes keys of other shards together with its acknowledgement', async () => {
  const scene = await begin()
  const { troupe } = scene.application()
  const maps = [defineMap<number>('sums'), defineMap<number>('sums', { sharding: 'range' })]
  const jobs = defineQueue<number>('jobs')
  troupe.queue(jobs).work(({ value }, context) => {
    for (const map of maps) context.set(map, `job ${value}`, value)
  })
  await scene.settled(Promise.all([1, 2, 3, 4, 5, 6].map((number) => troupe.queue(jobs).send(number))))
  await scene.pass(2000)
  for (const map of maps) expect(await scene.count(map)).toBe(6)
})

test('messages and records with one key keep the order of their transactions, also beside plain calls', {
  tags: 'long',
}, async () => {
  const scene = await begin({ delayMs: 20 })
  const { troupe } = scene.application()
  const [map, jobs, news] = [defineMap<number>('m'), defineQueue<number>('jobs'), defineTopic<number>('news')]
  const [numbers, options] = [Array.from({ length: 3 * SHARDS }, (_, number) => number), { key: 'ann' }]
  const [messages, records]: [number[], number[]] = [[], []]
  const inTransaction = (shard: number, send: (t: Transaction) => void): Promise<void> =>
    troupe.transaction((t) => {
      t.set(map, keyIn(shard).key, 1)
      send(t)
    })
  const run = async (): Promise<void> => {
    for (let shard = 0; shard < SHARDS; shard++) {
      for (const at of [0, 1]) await inTransaction(shard, (t) => t.emit(jobs, 3 * shard + at, options))
      await troupe.queue(jobs).send(3 * shard + 2, options)
      for (const at of [0, 1]) await inTransaction(shard, (t) => t.publish(news, 3 * shard + at, options))
      await troupe.topic(news).publish(3 * shard + 2, options)
    }
    troupe.queue(jobs).work(({ value }) => void messages.push(value))
    for await (const batch of troupe.topic(news).subscribe({ from: 'earliest' })) {
      if (records.push(...batch.records.map(({ value }) => value)) === numbers.length) return
    }
  }
  await scene.settled(run())
  await scene.until(scene.now + 20_000, () => messages.length === numbers.length)
  expect({ messages, records }).toEqual({ messages: numbers, records: numbers })
})

test('a migration of a queue waits for the messages of intents, and refuses further ones', {
  tags: 'long',
}, async () => {
  const scene = await begin()
  const [{ troupe, computer }, { migration }] = [scene.application(), operator(scene).driver]
  const jobs = defineQueue<number>('jobs')
  const key = ['a', 'b', 'c', 'd', 'e', 'f', 'g'].find((one) => new HashSharding(SHARDS).shardOf('jobs', one) === 1)
  const emit = (): Promise<void> => troupe.transaction('m', A.key, (t) => t.emit(jobs, 1, { key: key ?? '' }))
  emit().catch(() => {})
  await scene.until(scene.now + 1000, () => heldKeys(scene, 1) > 0)
  computer.pause()
  expect(heldKeys(scene, 1)).toBe(1)
  await scene.settled(
    migration.mark(['queue jobs'], { state: 'frozen', step: 1, other: 'other', note: '' }, LONG_TIMEOUT),
  )
  expect(heldKeys(scene, 1)).toBe(0)
  computer.resume()
  await expect(scene.settled(emit())).rejects.toMatchObject({
    code: 'OVERLOADED',
    message: expect.stringContaining('troupe migrate'),
  })
})

test('full disks refuse a transaction that adds data, free its keys at once, and allow deletions', {
  tags: 'long',
}, async () => {
  const scene = await begin({ diskBytes: 1024 * 1024 })
  const [{ driver, computer }, other] = [operator(scene), operator(scene).driver]
  const commit = (...effects: TransactionEffect[]): Promise<unknown> => driver.transactions.commit(A, effects, {})
  const refused = { code: 'OVERLOADED', outcome: 'failed', message: expect.stringContaining('is full') }
  await scene.settled(commit(setting(A, 1), setting(B, 1)))
  await scene.pass(100)
  keepRoundsInPrograms()
  const halfway = commit(setting(A, 2), setting(B, 2))
  await scene.until(scene.now + 1000, () => heldKeys(scene, 1) > 0)
  computer.pause()
  for (const node of scene.cluster.nodes) scene.cluster.storageOf(node).crowd()
  await scene.pass(2000)
  computer.resume()
  await expect(scene.settled(halfway)).rejects.toMatchObject(refused)
  await expect(scene.settled(commit({ type: 'delete', ...A }, setting(B, 3)))).rejects.toMatchObject(refused)
  await scene.pass(100)
  expect(heldKeys(scene, 1)).toBe(0)
  expect(await scene.settled(Promise.all([get(other, A), get(other, B)]))).toEqual([1, 1])
  await scene.settled(commit({ type: 'delete', ...A }, { type: 'delete', ...B }))
  expect(await scene.settled(Promise.all([get(other, A), get(other, B)]))).toEqual([undefined, undefined])
})

test('after a recovery that loses the last entries of a home, no key stays held and no new message is lost', {
  tags: 'long',
}, async () => {
  const scene = await begin(SPREAD)
  const { cluster } = scene
  const leaderOf = (shard: number): NodeId =>
    cluster.nodes.find(
      (node) => cluster.roster.site(node).running?.node.groups.get((shard + 1) as never)?.isLeader,
    ) as NodeId
  const [kept, home] = [leaderOf(1), leaderOf(0)]
  expect(kept).not.toBe(home)
  const { driver } = operator(scene)
  await scene.settled(driver.transactions.commit(A, [setting(A, 1), setting(B, 1)], {}))
  await scene.pass(200)
  // The survivor's copy of the home falls behind, while its copy of shard 2 goes on.
  cluster.network.cut(kept, home)
  cluster.network.cut(home, kept)
  await scene.settled(driver.transactions.commit(A, [setting(A, 2), setting(keyIn(2), 2)], {}))
  await scene.pass(200)
  await abandonIntent(scene)
  for (const node of cluster.nodes) cluster.crash(node)
  await cluster.recover(kept)
  cluster.restart(kept)
  const { troupe } = scene.application([kept])
  const jobs = defineQueue<number>('jobs')
  const keys = Array.from({ length: 16 }, (_, at) => `k${at}`)
  const emitAll = (t: Transaction): void => {
    for (const key of keys) t.emit(jobs, 1, { key })
  }
  await scene.settled(troupe.transaction('m', A.key, emitAll))
  await scene.pass(INTENT_MS + 1000)
  const later = cluster.connect(operator(scene).computer, [kept])
  expect(await scene.settled(Promise.all([A, B, keyIn(2)].map((place) => get(later, place))))).toEqual([1, 1, 2])
  expect((await scene.settled(troupe.queue(jobs).stats())).waiting).toBe(keys.length)
  await scene.settled(
    later.transactions.commit(
      A,
      ACCOUNTS.map((place) => setting(place, 3)),
      {},
    ),
  )
  expect(await scene.settled(total(later))).toBe(3 * ACCOUNTS.length)
})

test('a transaction that only reads writes no log entry', async () => {
  const scene = await begin()
  const { transactions, maps } = operator(scene).driver
  const { revision } = await scene.settled(maps.set(A.map, A.key, encode(1), {}))
  const lastIndexes = (): unknown[] =>
    [1, 2].map((group) => scene.cluster.roster.site(scene.leader).running?.node.groups.get(group as never)?.core.last)
  await scene.pass(100)
  const before = lastIndexes()
  const expecting = (ifRevision: bigint): Promise<unknown> =>
    scene.settled(
      transactions.commit(
        ANYWHERE,
        [
          { type: 'expect', ...A, ifRevision },
          { type: 'expect', ...B, ifRevision: 0n },
        ],
        {},
      ),
    )
  await expecting(revision)
  await expect(expecting(revision - 1n)).rejects.toMatchObject({ code: 'CONFLICT', details: { revision } })
  expect(lastIndexes()).toEqual(before)
  expect(before).not.toContain(undefined)
})

test('every read sees the same total while leaders die and ranges split and merge', { tags: 'long' }, async () => {
  const scene = await begin({ logBytes: 64 * 1024 })
  const { driver } = operator(scene)
  const { cluster } = scene.application().troupe
  const ranged = defineMap('r', { sharding: 'range' })
  const transfers = transfer(scene, 6)
  const audit = async (): Promise<void> => {
    for (let round = 0; round < 3; round++) expect(await scene.settled(total(driver))).toBe(0)
  }
  for (const node of scene.cluster.nodes) {
    await audit()
    await scene.settled(cluster.split(ranged, 'm'))
    await audit()
    const merged = cluster.merge(ranged, 'm')
    await scene.restart(node, 1000)
    await scene.settled(merged)
  }
  const balances = await transfers.stop()
  expect(transfers.done()).toBeGreaterThan(100)
  expect(await scene.settled(Promise.all(ACCOUNTS.map((place) => get(driver, place))))).toEqual(balances)
})

test('a backup under load has no half transaction, and the restored cluster holds no key', {
  tags: 'long',
}, async () => {
  const scene = await begin()
  const transfers = transfer(scene, 8)
  for (let round = 0; round < 4; round++) {
    await scene.pass(700)
    const later = await restored(await backUp(scene))
    scenes.push(later)
    expect(await later.settled(total(operator(later).driver))).toBe(0)
    await later.pass(INTENT_MS + 1000)
    const groups = later.cluster.roster.site(later.leader).running?.node.groups
    const views = [0, 1, 2, 3].map((shard) => groups?.get((shard + 1) as never)?.shard(shard)?.machine.view)
    expect(views.map((view) => [view?.intents.size, [...(view?.outbox.lanes() ?? [])]])).toEqual(Array(4).fill([0, []]))
  }
  await transfers.stop()
  expect(transfers.done()).toBeGreaterThan(20)
})
