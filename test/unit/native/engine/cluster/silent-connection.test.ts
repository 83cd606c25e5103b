import { describe, expect, test } from 'vitest'
import type { CompleteDriver } from '../../../../../src/contract/middleware/complete.ts'
import { TestCluster } from './cluster.ts'

const TIMEOUT = { timeout: 60_000 }
const VALUE = Uint8Array.of(0)

interface Scene {
  readonly cluster: TestCluster
  readonly driver: CompleteDriver
}

/** A client with a link to each node. */
async function begin(): Promise<Scene> {
  const cluster = new TestCluster(['n1', 'n2', 'n3'])
  const driver = cluster.application(true)
  await cluster.run(3000)
  await settled(cluster, Promise.all(Array.from({ length: 16 }, (_, at) => driver.maps.set('m', `${at}`, VALUE, {}))))
  return { cluster, driver }
}

/** How many virtual milliseconds the promise takes to settle. */
async function settled(cluster: TestCluster, promise: Promise<unknown>): Promise<number> {
  const began = cluster.queue.now()
  let isSettled = false
  const settle = (): void => {
    isSettled = true
  }
  promise.then(settle, settle)
  while (!isSettled) await cluster.run(20)
  await promise
  return cluster.queue.now() - began
}

describe('a client whose connections stay open but carry nothing any more', () => {
  test("if a client's connections go silent, it gets answers over new ones within two seconds", async () => {
    const { cluster, driver } = await begin()
    cluster.silence(driver)
    expect(await settled(cluster, driver.maps.get('m', '1', TIMEOUT))).toBeLessThan(2000)
    expect(await settled(cluster, driver.maps.set('m', '1', VALUE, TIMEOUT))).toBeLessThan(100)
  })

  test('a client is answered within two seconds of the end of an outage, however long that was', async () => {
    const { cluster, driver } = await begin()
    cluster.silence(driver, 28_000)
    const took = await settled(cluster, driver.maps.set('m', '1', VALUE, TIMEOUT))
    expect(took).toBeGreaterThan(28_000)
    expect(took).toBeLessThan(30_000)
  })

  test('a client that has often replaced silent connections is as quick as before five minutes later', {
    tags: 'long',
  }, async () => {
    const { cluster, driver } = await begin()
    const times: number[] = []
    for (const pauseMs of [0, 0, 0, 0, 300_000]) {
      await cluster.run(pauseMs)
      cluster.silence(driver)
      times.push(await settled(cluster, driver.maps.get('m', '1', TIMEOUT)))
    }
    expect(times.map((time) => time < 2000)).toEqual([true, true, expect.any(Boolean), false, true])
  })

  test('a client of one node gets answers over a new connection, too', async () => {
    const { cluster } = await begin()
    const driver = cluster.applicationAt('n1')
    await settled(cluster, driver.maps.get('m', '1', TIMEOUT))
    cluster.silence(driver)
    expect(await settled(cluster, driver.maps.get('m', '1', TIMEOUT))).toBeLessThan(2000)
  })
})

describe('a client whose connections carry the events of a watch all the time', () => {
  /** Starts a watch, and another client that changes its keys. Returns the keys of the changes that have arrived. */
  async function watchChanges({ cluster, driver }: Scene): Promise<string[]> {
    const writer = cluster.application(true)
    const keys: string[] = []
    const watch = driver.watches.watch('m', { from: '', until: '' }, {})
    const read = async (): Promise<void> => {
      for await (const { key } of watch) keys.push(key)
    }
    read().catch(() => {})
    await cluster.run(500)
    const write = (round: number): void => {
      for (let at = 0; at < 16; at++) writer.maps.set('m', `${at}`, VALUE, TIMEOUT).catch(() => {})
      if (round < 400) cluster.queue.at(cluster.queue.now() + 400, () => write(round + 1))
    }
    write(1)
    return keys
  }

  test('if only its requests are lost, it gets answers while the events go on, and the watch misses nothing', {
    tags: 'long',
  }, async () => {
    const scene = await begin()
    const { cluster, driver } = scene
    const keys = await watchChanges(scene)
    cluster.silence(driver)
    // The call tries two connections, and gives up each of them after a minute.
    expect(await settled(cluster, driver.maps.get('m', '1', { timeout: 200_000 }))).toBeLessThan(125_000)
    await cluster.run(60_000)
    expect(keys).toHaveLength(400 * 16)
  })
})

test('no call waits longer than 2.5 seconds for a node that is suspended', async () => {
  const { cluster, driver } = await begin()
  cluster.computers[1]?.pause()
  const times: number[] = []
  for (let at = 0; at < 30; at++) {
    const key = `${at % 16}`
    const calls = [
      driver.status(TIMEOUT),
      driver.maps.get('m', key, { ...TIMEOUT, read: 'local' }),
      driver.maps.set('m', key, VALUE, TIMEOUT),
    ]
    times.push(await settled(cluster, Promise.all(calls)))
  }
  expect(Math.max(...times)).toBeLessThan(2500)
})
