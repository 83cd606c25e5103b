import { describe, expect, test } from 'vitest'
import { SeededRandom } from '../../../src/base/random.ts'
import type { CompleteDriver } from '../../../src/driver/contract/complete.ts'
import { MemorySnapshots } from '../../../src/host/snapshot/memory-snapshots.ts'
import { TestCluster } from './cluster.ts'

const MAP = 'events@+range'
const FORWARD = { reverse: false, limit: Number.POSITIVE_INFINITY }
const bytes = (text: string) => new TextEncoder().encode(text)
const textOf = (value: Uint8Array | undefined) => value && new TextDecoder().decode(value)
const clusterOf = (names: readonly string[]) => new TestCluster(names, 4, { snapshots: () => new MemorySnapshots() })

async function keysOf(driver: CompleteDriver, range = { from: '', until: '' }, options = FORWARD): Promise<string[]> {
  const keys: string[] = []
  for await (const { key } of driver.maps.scan(MAP, range, options)) keys.push(key)
  return keys
}

/** Waits for a promise while the cluster runs. */
async function during<Result>(cluster: TestCluster, promise: Promise<Result>, ms = 5000): Promise<Result> {
  let isOver = false
  const ended = promise.finally(() => {
    isOver = true
  })
  ended.catch(() => undefined)
  for (let left = ms; left > 0 && !isOver; left -= 50) await cluster.run(50)
  return ended
}

type Change = Parameters<CompleteDriver['nodes']['change']>[0]

async function change(cluster: TestCluster, driver: CompleteDriver, wanted: Change): Promise<void> {
  while (!(await during(cluster, driver.nodes.change(wanted, {}))).isDone) await cluster.run(100)
}

const split = (cluster: TestCluster, driver: CompleteDriver, key: string) =>
  change(cluster, driver, { type: 'split', map: MAP, key })

const boundariesOf = (cluster: TestCluster) =>
  cluster.nodes[0]
    ?.status()
    .groups.flatMap(({ from }) => (from === undefined ? [] : [from.key]))
    .sort()

describe('maps whose keys are in order, and whose shards have ranges of keys', () => {
  test("the first write to a map with `sharding: 'range'` creates its first shard, and all calls work", async () => {
    const cluster = clusterOf(['n1', 'n2', 'n3'])
    await cluster.run(1000)
    const driver = cluster.application(true)
    for (const key of ['b', 'a', 'c']) await during(cluster, driver.maps.set(MAP, key, bytes(key), {}))
    expect(textOf((await during(cluster, driver.maps.get(MAP, 'a', {}))).value)).toBe('a')
    expect(await during(cluster, keysOf(driver))).toEqual(['a', 'b', 'c'])
    await during(cluster, driver.maps.delete(MAP, 'a', {}))
    expect(await during(cluster, keysOf(driver, { from: '', until: '' }, { reverse: true, limit: 1 }))).toEqual(['c'])
    expect(await during(cluster, driver.maps.clear?.(MAP, {}) ?? Promise.resolve(0))).toBe(2)
    expect(await during(cluster, keysOf(driver))).toEqual([])
  })

  test('no write is lost, repeated or reordered when a range shard is split while programs write', async () => {
    const cluster = clusterOf(['n1', 'n2', 'n3'])
    await cluster.run(1000)
    const driver = cluster.application(true)
    const random = new SeededRandom(3)
    const counts = new Map<string, number>()
    const computer = cluster.computerOf(driver)
    let isOver = false
    const write = async (): Promise<void> => {
      while (!isOver) {
        const key = `k${Math.floor(random.next() * 200)}`
        if (counts.get(key) === -1) continue
        const before = counts.get(key) ?? 0
        counts.set(key, -1)
        const { value } = await driver.maps.get(MAP, key, {})
        expect(Number(textOf(value) ?? 0)).toBe(before)
        await driver.maps.set(MAP, key, bytes(`${before + 1}`), {})
        counts.set(key, before + 1)
        await new Promise<void>((resolve) => computer.at(computer.now() + 10, resolve))
      }
    }
    const writers = Promise.all([write(), write(), write()])
    await cluster.run(1000)
    for (const key of ['k5', 'k125', 'k8']) await split(cluster, driver, key)
    expect(boundariesOf(cluster)).toEqual(['', 'k125', 'k5', 'k8'])
    isOver = true
    await during(cluster, writers)
    const found = await during(cluster, keysOf(driver))
    expect(found).toEqual([...counts.keys()].sort())
    const stored = Array.from(counts.keys(), async (key) => Number(textOf((await driver.maps.get(MAP, key, {})).value)))
    expect(await during(cluster, Promise.all(stored))).toEqual([...counts.values()])
  })

  test('a watch continues without a gap while range shards are split; one that resumes from before a split continues, or ends with COMPACTED', async () => {
    const cluster = clusterOf(['n1', 'n2', 'n3'])
    await cluster.run(1000)
    const driver = cluster.application(true)
    const watch = (from?: string) => {
      const seen: { readonly key: string; readonly cursor: string }[] = []
      const run = async (): Promise<void> => {
        const options = from === undefined ? {} : { from }
        for await (const change of driver.watches.watch(MAP, { from: '', until: '' }, options)) seen.push(change)
      }
      const ended = run().catch((error: unknown) => error)
      return { seen, ended, keys: () => seen.map(({ key }) => key) }
    }
    const write = async (prefix: string): Promise<string[]> => {
      const keys = Array.from({ length: 20 }, (_, at) => `${prefix}${at + 10}`)
      for (const key of keys) await during(cluster, driver.maps.set(MAP, key, bytes(key), {}))
      await cluster.run(500)
      return keys
    }
    const first = watch()
    await cluster.run(2000)
    const written = await write('a')
    await split(cluster, driver, 'b')
    written.push(...(await write('b')), ...(await write('a')))
    await split(cluster, driver, 'b15')
    written.push(...(await write('b')))
    expect(first.keys()).toEqual(written)
    const late = watch(first.seen[65]?.cursor)
    await cluster.run(1000)
    expect(late.keys().toSorted()).toEqual(written.slice(66).toSorted())
    const early = watch(first.seen[5]?.cursor)
    expect(await during(cluster, early.ended)).toMatchObject({ code: 'COMPACTED' })
  })
})

describe.each(['split', 'merge'] as const)('a watch that is behind during a %s of range shards', (type) => {
  const KEYS = ['a', 'n', 'z']

  /** Starts a watch. `pass` changes its keys before and after a move, and `rest` reads what the watch then has. */
  async function begin(valueBytes: number) {
    const cluster = clusterOf(['n1', 'n2', 'n3'])
    await cluster.run(1000)
    const [writer, reader] = [cluster.application(true), cluster.application(true)]
    await during(cluster, writer.maps.set(MAP, 'a', bytes('first'), {}))
    if (type === 'merge') await split(cluster, writer, 'm')
    const watch = reader.watches.watch(MAP, { from: '', until: '' }, {})[Symbol.asyncIterator]()
    let next = watch.next()
    await cluster.run(1000)
    const written = KEYS.map((): bigint[] => [])
    const write = async (size: number): Promise<void> => {
      for (let at = 0; at < 30; at++) {
        const set = writer.maps.set(MAP, KEYS[at % 3] ?? '', new Uint8Array(size), {})
        written[at % 3]?.push((await during(cluster, set)).revision)
      }
    }
    const pass = async (): Promise<void> => {
      await write(valueBytes)
      await change(cluster, writer, { type, map: MAP, key: 'm' })
      await write(1)
    }
    const rest = async (): Promise<bigint[][]> => {
      const seen = KEYS.map((): bigint[] => [])
      for (let left = written.flat().length; left > 0; left--) {
        const { key, revision } = (await during(cluster, next)).value
        seen[KEYS.indexOf(key)]?.push(revision)
        if (left > 1) next = watch.next()
      }
      return seen
    }
    return { cluster, reader, written, pass, rest }
  }

  test('if it was disconnected, it gets each change once and in the order of its key', async () => {
    const { cluster, reader, written, pass, rest } = await begin(1)
    cluster.disconnect(reader)
    cluster.silence(reader, 20_000)
    await pass()
    await cluster.run(20_000)
    expect(await rest()).toEqual(written)
  })

  test('if its consumer is slow, it gets each change once and in the order of its key', async () => {
    const { cluster, written, pass, rest } = await begin(60_000)
    await pass()
    await cluster.run(2000)
    expect(await rest()).toEqual(written)
  })
})
