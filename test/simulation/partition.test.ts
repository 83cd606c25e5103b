import { afterEach, describe, expect, test } from 'vitest'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { NodeId } from '../../src/base/identity.ts'
import { defineMap } from '../../src/entry/index.ts'
import { Scene } from './scene.ts'

const strict = defineMap<string>('strict')
const patient = defineMap<string>('patient', { onPartition: 'read-stale' })
const online = defineMap<string>('online', { consistency: 'eventual', merge: 'last-writer-wins' })
const flags = defineMap<string>('flags', { consensus: 'paxos' })
const SHORT = { timeout: 3000 }
let scene: Scene

afterEach(() => scene.close())

function at(node: string): Troupe {
  return scene.application([node as NodeId]).troupe
}

describe('on the minority side of a partition', () => {
  test('on the minority side of a partition, a map refuses reads by default, and with `read-stale` returns the old value with its age', async () => {
    scene = await Scene.begin({ shards: 3 })
    const [one, three] = [at('n1'), at('n3')]
    for (const map of [strict, patient]) await scene.settled(one.map(map).set('ann', 'before'))
    await scene.pass(100)
    scene.split(['n3'])
    const cutAt = scene.now
    await scene.pass(4000)
    for (const map of [strict, patient]) await scene.settled(one.map(map).set('ann', 'after'))
    await expect(scene.settled(three.map(strict).get('ann', SHORT))).rejects.toMatchObject({ code: 'NO_QUORUM' })
    const begun = scene.now
    const found = await scene.settled(three.map(patient).get('ann', SHORT))
    expect(scene.now - begun).toBeLessThan(100)
    expect(found).toMatchObject({ value: 'before', receipt: { guarantee: 'local', durability: 'disk', copies: 2 } })
    expect(found?.receipt.ageMs).toBeGreaterThan(begun - cutAt - 500)
    expect(found?.receipt.ageMs).toBeLessThan(begun - cutAt + 500)
    expect(await scene.settled(three.map(patient).get('bob', { ...SHORT, receipt: true }))).toMatchObject({
      value: undefined,
      revision: 0n,
      receipt: { guarantee: 'local' },
    })
    const exact = three.map(patient).get('ann', { ...SHORT, read: 'linearizable' })
    await expect(scene.settled(exact)).rejects.toMatchObject({ code: 'NO_QUORUM' })
    expect((await scene.settled(one.map(patient).get('ann')))?.receipt.guarantee).toBe('linearizable')
    scene.split(['n3'], false)
    await scene.pass(3000)
    const healed = await scene.settled(three.map(patient).get('ann', SHORT))
    expect(healed).toMatchObject({ value: 'after', receipt: { guarantee: 'linearizable', ageMs: 0 } })
  })
})

test('a receipt has the same form for all kinds of maps, and says where the data is and how old an answer can be', async () => {
  scene = await Scene.begin()
  const troupe = at('n2')
  const linearizable = { guarantee: 'linearizable', shard: expect.any(Number), ageMs: 0, durability: 'disk', copies: 2 }
  const eventual = { guarantee: 'eventual', shard: -1, ageMs: 0, durability: 'disk', copies: 1 }
  for (const map of [troupe.map(strict), troupe.map(flags)]) {
    const { revision, receipt } = await scene.settled(map.set('a', 'one'))
    expect(receipt).toEqual(linearizable)
    expect(await scene.settled(map.get('a'))).toEqual({ value: 'one', revision, receipt: linearizable })
    expect((await scene.settled(map.delete('a'))).receipt).toEqual(linearizable)
    const absent = { value: undefined, revision: 0n, receipt: linearizable }
    expect(await scene.settled(map.get('a', { receipt: true }))).toEqual(absent)
    expect(await scene.settled(map.get('a'))).toBeUndefined()
  }
  const seen = troupe.map(online)
  expect((await scene.settled(seen.set('a', 'one'))).receipt).toEqual(eventual)
  await scene.pass(10_000)
  const found = await scene.settled(seen.get('a'))
  expect(found?.receipt).toEqual({ ...eventual, ageMs: expect.any(Number) })
  expect(found?.receipt.ageMs).toBeLessThan(5000)
  expect((await scene.settled(seen.delete('a'))).receipt).toEqual(eventual)
  expect((await scene.settled(seen.get('a', { receipt: true }))).value).toBeUndefined()
  scene.split(['n2'])
  await scene.pass(20_000)
  const later = await scene.settled(seen.get('a', { receipt: true }))
  expect(later.receipt.ageMs).toBeGreaterThan(19_000)
  expect(later.receipt.ageMs).toBeLessThan(26_000)
})

test('a node that is cut off from the two others accepts calls on eventually consistent maps, and refuses those on strong and Paxos maps with NO_QUORUM', async () => {
  scene = await Scene.begin()
  await scene.settled(at('n3').map(flags).set('a', 'before'))
  for (const node of ['n1', 'n2'] as NodeId[]) scene.cluster.crash(node)
  await scene.pass(3000)
  const three = at('n3')
  for (const map of [three.map(strict), three.map(flags)]) {
    await expect(scene.settled(map.set('b', 'now', SHORT))).rejects.toMatchObject({ code: 'NO_QUORUM' })
    await expect(scene.settled(map.get('a', SHORT))).rejects.toMatchObject({ code: 'NO_QUORUM' })
  }
  await scene.settled(three.map(online).set('a', 'now', SHORT))
  expect((await scene.settled(three.map(online).get('a', SHORT)))?.value).toBe('now')
})

test('the status of a node lists which calls its side of a partition accepts, and how old stale reads are', async () => {
  scene = await Scene.begin({ nodes: 5, shards: 5 })
  const [one, five] = [at('n1'), at('n5')]
  await scene.settled(one.map(flags).set('a', 'before'))
  const whole = { strong: 'all', stale: 'all', eventual: true, paxos: true }
  for (const troupe of [one, five]) expect((await scene.settled(troupe.cluster.status())).accepts).toMatchObject(whole)
  scene.split(['n4', 'n5'])
  await scene.pass(10_000)
  expect((await scene.settled(one.cluster.status())).accepts).toMatchObject({ eventual: true, paxos: true })
  const { accepts } = await scene.settled(five.cluster.status())
  expect(accepts).toMatchObject({ eventual: true, paxos: false })
  expect(accepts?.staleMs).toBeGreaterThan(9000)
  for (const troupe of [one, five]) {
    // Replicas are on three of five nodes, so each side has a majority for some shards.
    const groups = new Map<string, boolean>()
    for (let key = 0; key < 40; key++) {
      const written = await scene.settled(
        troupe
          .map(strict)
          .set(`${key}`, 'x', { timeout: 1000 })
          .then(
            () => true,
            () => false,
          ),
      )
      groups.set(`${key}`, written)
    }
    const found = new Set(groups.values())
    const expected = found.size === 2 ? 'some' : found.has(true) ? 'all' : 'none'
    expect((await scene.settled(troupe.cluster.status())).accepts?.strong).toBe(expected)
  }
  scene.split(['n4', 'n5'], false)
  await scene.pass(10_000)
  for (const troupe of [one, five]) expect((await scene.settled(troupe.cluster.status())).accepts).toMatchObject(whole)
})

test('during an election, reads of a map with `read-stale` wait for the new leader', async () => {
  scene = await Scene.begin()
  const { leader, followers } = scene
  const [follower = leader] = followers
  const troupe = at(follower)
  await scene.settled(troupe.map(patient).set('ann', 'before'))
  scene.cluster.crash(leader)
  const reads: ReturnType<typeof read>[] = []
  const read = () => troupe.map(patient).get('ann')
  // Read all the time, because the replicas know no leader only for a moment.
  for (let count = 0; count < 300; count++) {
    reads.push(read())
    await scene.pass(10)
  }
  const found = await scene.settled(Promise.all(reads))
  expect(new Set(found.map((entry) => entry?.receipt.guarantee))).toEqual(new Set(['linearizable']))
})

test('at a node that has missed a second of writes, linearizable, session, bounded, prefix and eventual reads keep their promises', async () => {
  scene = await Scene.begin()
  const [one, three] = [at('n1'), at('n3')]
  const write = async (value: string): Promise<string> => {
    for (const key of ['first', 'second']) await scene.settled(one.map(strict).set(key, value))
    return (await scene.settled(one.map(online).set('a', value))).token
  }
  const local = async (key: string): Promise<string | undefined> =>
    (await scene.settled(three.map(strict).get(key, { read: 'local' })))?.value
  await write('old')
  await scene.pass(100)
  expect(await local('second')).toBe('old')
  scene.split(['n3'])
  const token = await write('new')
  await scene.pass(1000)
  // Bounded: the node refuses where its state is too old, and answers where it is not.
  const bounded = (maxStaleness: number) => scene.settled(three.map(strict).get('second', { read: { maxStaleness } }))
  await expect(bounded(500)).rejects.toMatchObject({ code: 'NO_QUORUM' })
  expect((await bounded(60_000))?.value).toBe('old')
  // Eventual: the node answers with what it has.
  expect((await scene.settled(three.map(online).get('a')))?.value).toBe('old')
  // Session and linearizable: the reads wait until the node has the writes.
  const waiting = { timeout: 60_000 }
  const session = three.map(online).get('a', { ...waiting, after: token })
  const linearizable = three.map(strict).get('second', waiting)
  scene.split(['n3'], false)
  // Prefix: a node that has the second write also has the first one.
  while ((await local('second')) !== 'new') await scene.pass(1)
  expect(await local('first')).toBe('new')
  expect((await scene.settled(session))?.value).toBe('new')
  expect((await scene.settled(linearizable))?.value).toBe('new')
})
