import { rmSync } from 'node:fs'
import { afterEach, expect, test } from 'vitest'
import { defineMap, type Troupe } from '../../src/entry/index.ts'
import { ProcessCluster } from './cluster.ts'
import { type Ended, troupe, until } from './os-process.ts'

const numbers = defineMap<number>('numbers')
const KEYS = Array.from({ length: 200 }, (_, at) => `k${at}`)
const LONG_TIMEOUT = { timeout: 60_000 }
let cluster: ProcessCluster

afterEach(() => cluster.close())

function recover(...words: readonly string[]): Promise<Ended> {
  return troupe(['recover', '--connect', cluster.addresses.toReversed().join(), ...words])
}

async function fill(client: Troupe, value: number): Promise<void> {
  await Promise.all(KEYS.map((key) => client.map(numbers).set(key, value, { ...LONG_TIMEOUT, ack: 'all' })))
}

async function values(client: Troupe): Promise<ReadonlySet<number | undefined>> {
  return new Set((await client.map(numbers).getMany(KEYS, LONG_TIMEOUT)).map((entry) => entry?.value))
}

test('`troupe recover` brings back all keys after two of five nodes were killed, and their return changes nothing', async () => {
  cluster = await ProcessCluster.start({ size: 5 })
  const client = await cluster.client()
  await fill(client, 1)
  await Promise.all(['n4', 'n5'].map((name) => cluster.process(name).end()))
  expect((await recover()).stdout).toContain('troupe recover --without n4,n5')
  expect(await recover('--without', 'n4')).toMatchObject({ code: 1, stderr: expect.stringContaining('n4,n5, got n4') })
  const done = await recover('--without', 'n4,n5')
  expect(done).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('All shards serve without the old disks of n4, n5'),
  })
  expect(await values(client)).toEqual(new Set([1]))
  await fill(client, 2)
  await Promise.all(['n4', 'n5'].map((name) => cluster.startNode(name)))
  await until(() => cluster.logOf('n1').join().includes('and gave up n4, n5'))
  await until(() => ['n4', 'n5'].every((name) => cluster.logOf(name).join().includes('REMOVED')))
  expect(await values(await cluster.client(cluster.addresses.toReversed()))).toEqual(new Set([2]))
})

test('two nodes that have restarted with empty disks join the third, once `troupe recover` has given up their old ones', async () => {
  cluster = await ProcessCluster.start({ environmentOf: () => ({ TROUPE_REJOIN: 'automatic' }) })
  const client = await cluster.client()
  await fill(client, 1)
  await Promise.all(cluster.names.map((name) => cluster.process(name).end()))
  for (const name of ['n2', 'n3']) rmSync(cluster.directoryOf(name), { recursive: true })
  for (const name of cluster.names) await cluster.startNode(name)
  const { stdout: findings } = await troupe(['doctor', '--json', '--connect', cluster.addressOf('n1')])
  expect(findings).toContain('troupe recover')
  expect(findings).not.toContain('PARTITION')
  const done = await recover('--without', 'n2,n3', '--json')
  expect(done).toMatchObject({ code: 0 })
  expect(JSON.parse(done.stdout).shards).toContainEqual(expect.objectContaining({ shard: 'meta', node: 'n1' }))
  await until(async () => (await cluster.statusOf('n1'))?.members.filter(({ state }) => state === 'up').length === 3)
  expect(await values(client)).toEqual(new Set([1]))
})

test('`troupe recover` prints the remaining key of each transaction that three killed nodes have left in part', async () => {
  cluster = await ProcessCluster.start({ size: 5 })
  const client = await cluster.client()
  const pairs: (readonly string[])[] = []
  const stop = new AbortController()
  const writers = Array.from({ length: 16 }, async () => {
    while (!stop.signal.aborted) {
      const pair = [`from-${pairs.length}`, `to-${pairs.length}`]
      pairs.push(pair)
      await client.transaction(async (t) => pair.map((key) => t.set(numbers, key, 1)), LONG_TIMEOUT).catch(() => {})
    }
  })
  await until(() => pairs.length > 1000)
  await Promise.all(['n3', 'n4', 'n5'].map((name) => cluster.process(name).end()))
  stop.abort()
  const { code, stdout } = await recover('--without', 'n3,n4,n5')
  expect(code).toBe(0)
  await Promise.all(writers)
  const found = await client.map(numbers).getMany(pairs.flat(), LONG_TIMEOUT)
  const left = pairs.map((pair, at) => pair.filter((_, side) => found[2 * at + side] !== undefined))
  const halves = left.filter(({ length }) => length === 1).flat()
  expect(halves).not.toEqual([])
  expect(halves.filter((key) => !stdout.includes(`map numbers '${key}'`))).toEqual([])
})
