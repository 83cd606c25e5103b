import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { SeededRandom } from '../../../../../src/base/random.ts'
import type { CompleteDriver } from '../../../../../src/contract/middleware/complete.ts'
import { refusal } from '../../../../../src/native/engine/cluster/stream/refusal.ts'
import { Watches } from '../../../../../src/native/engine/cluster/stream/watches.ts'
import { MemorySnapshots } from '../../../../../src/native/engine/host/snapshot/memory-snapshots.ts'
import { REPLY } from '../../../../../src/native/format/wire/request.ts'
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

  test('no write is lost, repeated or reordered when a range shard is split while programs write', {
    tags: 'long',
  }, async () => {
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

  test('a watch continues without a gap while range shards are split; one that resumes from before a split continues, or ends with COMPACTED', {
    tags: 'long',
  }, async () => {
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

describe('a watch of a map whose shards split and merge', () => {
  /** Starts a cluster and a watch of the keys below `until`. `opens` records the watches that the shards open. */
  async function begin(until = '') {
    const cluster = clusterOf(['n1', 'n2', 'n3'])
    await cluster.run(1000)
    const driver = cluster.application(true)
    const opens = vi.spyOn(Watches.prototype, 'open')
    onTestFinished(() => opens.mockRestore())
    const set = async (key: string, size = 1) => {
      const { revision } = await driver.maps.set(MAP, key, new Uint8Array(size), {})
      return { key, revision }
    }
    const write = (key: string, size = 1) => during(cluster, set(key, size))
    const watch = (options: { readonly from?: string }) => {
      const seen: { readonly key: string; readonly revision: bigint }[] = []
      const state = { seen, cursor: '', error: undefined as unknown }
      const run = async (): Promise<void> => {
        for await (const { key, revision, cursor } of driver.watches.watch(MAP, { from: '', until }, options)) {
          seen.push({ key, revision })
          state.cursor = cursor
        }
      }
      run().catch((error: unknown) => {
        state.error = error
      })
      return state
    }
    await write('a')
    const first = watch({})
    await cluster.run(1000)
    const move = async (type: 'split' | 'merge', key: string): Promise<void> => {
      await change(cluster, driver, { type, map: MAP, key })
      await cluster.run(1000)
    }
    /** Writes more bytes than a shard keeps for watches. */
    const flood = async (key: string): Promise<void> => {
      for (let left = 50; left > 0; left--) await write(key, 100_000)
    }
    /** Resumes from the newest cursor, and writes the key `n`. */
    const resume = async () => {
      const resumed = watch({ from: first.cursor })
      await write('n')
      await cluster.run(500)
      return resumed
    }
    return { cluster, opens, first, set, write, watch, move, flood, resume }
  }

  const intervalsOf = (cursor: string): number => cursor.split('.').length - 1

  test('its newest cursor stays valid after a merge, although only the keys of one half change', {
    tags: 'long',
  }, async () => {
    const { move, flood, resume } = await begin()
    await move('split', 'm')
    await move('merge', 'm')
    await flood('a')
    expect(await resume()).toMatchObject({ error: undefined, seen: [{ key: 'n' }] })
  })

  test('its cursor follows a shard in which only other keys change', { tags: 'long' }, async () => {
    const { cluster, write, move, flood, resume } = await begin('x')
    await move('split', 'm')
    await flood('z')
    await cluster.run(10_000)
    await write('z')
    await write('a')
    expect(await resume()).toMatchObject({ error: undefined, seen: [{ key: 'n' }] })
  })

  test('a cursor that lags in a quiet shard repeats and skips nothing: at worst, the watch ends with COMPACTED', {
    tags: 'long',
  }, async () => {
    const { write, move, flood, resume } = await begin('x')
    await move('split', 'm')
    for (const key of ['o', 'z', 'a']) await write(key)
    expect(await resume()).toMatchObject({ error: undefined, seen: [{ key: 'n' }] })
    await flood('z')
    await write('a')
    expect(await resume()).toMatchObject({ error: { code: 'COMPACTED' } })
  })

  test('it joins its parts after merges under load, and gets each change once and in the order of its key', {
    tags: 'long',
  }, async () => {
    const { cluster, opens, first, set, move } = await begin()
    const written: typeof first.seen = []
    let isOver = false
    const load = async (): Promise<void> => {
      for (let at = 0; !isOver; at++) {
        written.push(await set('ahnz'.charAt(at % 4)))
        await new Promise<void>((resolve) => cluster.queue.at(cluster.queue.now() + 3, resolve))
      }
    }
    const loaded = load()
    for (const type of ['split', 'merge'] as const) for (const key of ['g', 'm', 't']) await move(type, key)
    isOver = true
    await during(cluster, loaded)
    await cluster.run(500)
    const byKey = (changes: typeof written) => changes.toSorted((one, other) => one.key.localeCompare(other.key))
    expect(byKey(first.seen)).toEqual(byKey(written))
    expect(intervalsOf(first.cursor)).toBe(1)
    expect(opens.mock.lastCall?.[2]).toMatchObject({ from: '', until: '' })
  })

  test('if it resumes from a cursor with two intervals in one shard, it joins them', async () => {
    const { cluster, write, watch } = await begin()
    const written = [await write('n'), await write('a'), await write('n')]
    const [older, newer] = written.map(({ revision }) => revision.toString(36))
    const resumed = watch({ from: `w2.:${newer}.m:${older}` })
    await cluster.run(500)
    const last = await write('a')
    await cluster.run(500)
    expect(resumed.seen).toEqual([written[2], last])
    expect(intervalsOf(resumed.cursor)).toBe(1)
  })

  test('it does not join a part that is behind with one that is up to date', { tags: 'long' }, async () => {
    const { cluster, write, watch } = await begin()
    const start = (await write('a')).revision.toString(36)
    const written = []
    for (let left = 20; left > 0; left--) written.push(await write('a', 100_000))
    const resumed = watch({ from: `w2.:${start}.m:${start}` })
    await cluster.run(1000)
    expect(resumed.seen).toEqual(written)
  })

  test('its parts share the room for untaken changes after a split', async () => {
    const { opens, move } = await begin()
    const whole = opens.mock.lastCall?.[2].creditBytes ?? 0
    await move('split', 'm')
    expect(opens.mock.lastCall?.[2].creditBytes).toBe(whole / 2)
  })

  test('if the new shard of its keys has too many watches, it waits until the shard accepts it', async () => {
    const { cluster, opens, first, write, move } = await begin()
    opens.mockRestore()
    const open = Reflect.get(Watches.prototype, 'open')
    const refusing = vi.spyOn(Watches.prototype, 'open').mockImplementation(function (this: Watches, ...call) {
      const [source, id, { from }] = call
      if (from === 'm') source.reply(id, REPLY.refused, refusal('OVERLOADED', 'too many watches'))
      else open.apply(this, call)
    })
    onTestFinished(() => refusing.mockRestore())
    await move('split', 'm')
    const written = await write('n')
    expect(first.seen).toEqual([])
    refusing.mockRestore()
    await cluster.run(5000)
    expect(first).toMatchObject({ error: undefined, seen: [written] })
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

  test('if it was disconnected, it gets each change once and in the order of its key', { tags: 'long' }, async () => {
    const { cluster, reader, written, pass, rest } = await begin(1)
    cluster.disconnect(reader)
    cluster.silence(reader, 20_000)
    await pass()
    await cluster.run(20_000)
    expect(await rest()).toEqual(written)
  })

  test('if its consumer is slow, it gets each change once and in the order of its key', { tags: 'long' }, async () => {
    const { cluster, written, pass, rest } = await begin(60_000)
    await pass()
    await cluster.run(2000)
    expect(await rest()).toEqual(written)
  })
})
