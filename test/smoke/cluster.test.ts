import { afterAll, beforeAll, expect, test } from 'vitest'
import { defineMap, defineQueue, type Troupe } from '../../src/entry/index.ts'
import { ProcessCluster } from '../process/cluster.ts'

/** So long that no call fails only because the machine is busy. */
const LONG_TIMEOUT = { timeout: 180_000 }
const KEYS = Array.from({ length: 200 }, (_, at) => `key-${at}`)

const stock = defineMap<string>('stock')
const orders = defineQueue<string>('orders')

let cluster: ProcessCluster
beforeAll(async () => {
  cluster = await ProcessCluster.start()
})
afterAll(() => cluster.close())

function write(client: Troupe, keys: readonly string[]): Promise<unknown> {
  return Promise.all(
    keys.flatMap((key) => [
      client.map(stock).set(key, key, LONG_TIMEOUT),
      client.queue(orders).send(key, LONG_TIMEOUT),
    ]),
  )
}

function read(client: Troupe): Promise<(string | undefined)[]> {
  return Promise.all(KEYS.map(async (key) => (await client.map(stock).get(key, LONG_TIMEOUT))?.value))
}

test('three real nodes lose no write and no message when a leader is killed, and that node serves again after its restart', async () => {
  const client = await cluster.client()
  await write(client, KEYS.slice(0, 100))
  const { groups } = await cluster.healthy()
  const victim = groups.find(({ shard }) => shard !== 'meta')?.leader ?? ''
  await cluster.process(victim).end('SIGKILL')
  await write(client, KEYS.slice(100))
  expect(await read(client)).toEqual(KEYS)

  // Without a second node, each majority needs the restarted one.
  await cluster.startNode(victim)
  await cluster.healthy()
  await cluster.process(cluster.names.find((name) => name !== victim) ?? '').end('SIGKILL')
  expect(await read(client)).toEqual(KEYS)
  const handled = new Set<string>()
  client.queue(orders).work(({ value }) => void handled.add(value), { concurrency: 16 })
  await expect.poll(() => handled).toEqual(new Set(KEYS))
})
