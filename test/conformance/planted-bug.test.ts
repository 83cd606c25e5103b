import { describe, expect, test } from 'vitest'
import { TroupeError } from '../../src/base/error.ts'
import type { Change, FacetDriver, Maps, ScannedEntry, StoredValue, Watches } from '../../src/contract/contract.ts'
import { memoryDriver } from '../../src/entry/testing/memory.ts'
import { conformance, MAP_CASES } from '../../src/testing/conformance/suite.ts'

/** The methods of the facet for maps, as functions that need no `this`. */
type Calls = { readonly [Name in keyof Known]: (...call: Parameters<Known[Name]>) => ReturnType<Known[Name]> }
type Known = Pick<Maps & Watches, 'get' | 'set' | 'delete' | 'scan' | 'watch'>

/** Returns faulty calls, which replace those of the sound facet. */
type Bug = (sound: Calls) => Partial<Calls>

/** Bugs that clients of real engines have, or had. */
const BUGS: Readonly<Record<string, Bug>> = {
  'a set ignores `ifRevision`': ({ set }) => ({
    set: (map, key, value, options) => set(map, key, value, without(options, 'ifRevision')),
  }),
  'a delete ignores `ifRevision`': (sound) => ({
    delete: (map, key, options) => sound.delete(map, key, without(options, 'ifRevision')),
  }),
  'a condition is checked before the write, not atomically with it': ({ get, set }) => ({
    set: async (map, key, value, { ifRevision, ...rest }) => {
      const { revision = 0n } = (await get(map, key, {})) as Partial<StoredValue>
      if (ifRevision !== undefined && ifRevision !== revision)
        throw new TroupeError('CONFLICT', '', { details: { revision } })
      return set(map, key, value, rest)
    },
  }),
  'a conflict does not tell the revision': ({ set }) => ({
    set: (...call) =>
      set(...call).catch((error: TroupeError) => {
        throw new TroupeError(error.code, error.message)
      }),
  }),
  'a refused write resolves': ({ set }) => ({
    set: (...call) => set(...call).catch(() => ({ revision: 1n, receipt: receiptOf('linearizable') })),
  }),
  'values are converted to text and back': ({ set }) => ({
    set: (map, key, value, options) =>
      set(map, key, new TextEncoder().encode(new TextDecoder().decode(value)), options),
  }),
  'an empty value is an absent key': ({ get }) => ({
    get: async (...call) => {
      const found = await get(...call)
      return found.value?.length === 0 ? { value: undefined, receipt: found.receipt } : found
    },
  }),
  'reads return the bytes of the store itself': ({ get }) => {
    const shared = new Map<string, StoredValue>()
    return {
      get: async (map, key, options) => {
        const found = await get(map, key, options)
        const name = `${map} ${key} ${found.value === undefined ? '' : found.revision}`
        if (found.value !== undefined && !shared.has(name)) shared.set(name, found)
        return shared.get(name) ?? found
      },
    }
  },
  'map names and keys are joined without a separator': ({ get, set }) => ({
    get: (map, key, options) => get('all', map + key, options),
    set: (map, key, value, options) => set('all', map + key, value, options),
  }),
  'a read returns the value before the last one': ({ get, set }) => {
    const stale = new Map<string, Uint8Array>()
    return {
      set: async (map, key, value, options) => {
        const before = (await get(map, key, {})).value
        if (before !== undefined) stale.set(map + key, before)
        return set(map, key, value, options)
      },
      get: async (map, key, options) => {
        const found = await get(map, key, options)
        const value = stale.get(map + key)
        return found.value === undefined || value === undefined ? found : { ...found, value }
      },
    }
  },
  'keys are ordered by their UTF-16 units': ({ scan }) => ({
    scan: (map, range, options) =>
      sorted(scan(map, range, { ...options, limit: Number.POSITIVE_INFINITY }), options.reverse, options.limit),
  }),
  'the limit counts from the first key even in reverse': ({ scan }) => ({
    scan: (map, range, options) => reversed(scan(map, range, { ...options, reverse: false }), options.reverse),
  }),
  'a range includes `until`': ({ scan }) => ({
    scan: (map, { from, until }, options) => scan(map, { from, until: until === '' ? '' : `${until}\0` }, options),
  }),
  'a scan stops after a page of 1000': ({ scan }) => ({
    scan: (map, range, options) => scan(map, range, { ...options, limit: Math.min(options.limit, 1000) }),
  }),
  'each page starts with the last key of the one before': ({ scan }) => ({
    scan: (map, range, options) => repeated(scan(map, range, options), 100),
  }),
  'a scan ignores its signal': ({ scan }) => ({
    scan: (map, range, options) => scan(map, range, without(options, 'signal')),
  }),
  'a watch from a revision shows that revision again': ({ watch }) => ({
    watch: (map, range, options) =>
      watch(map, range, typeof options.from === 'bigint' ? { ...options, from: options.from - 1n } : options),
  }),
  'a watch that resumes from a cursor misses a change': ({ watch }) => ({
    watch: (map, range, options) =>
      watch(map, range, typeof options.from === 'string' ? { ...options, from: BigInt(options.from) + 1n } : options),
  }),
  'a watch omits deletes': ({ watch }) => ({
    watch: (...call) => filtered(watch(...call), (change) => change.type === 'set'),
  }),
  'a watch omits one change in twenty': ({ watch }) => ({
    watch: (...call) => filtered(watch(...call), (change) => change.revision % 20n !== 0n),
  }),
  'a watch ignores its range': ({ watch }) => ({
    watch: (map, _, options) => watch(map, { from: '', until: '' }, options),
  }),
  'a waiting watch ignores its signal': ({ watch }) => ({
    watch: (map, range, { signal, ...options }) => {
      signal?.throwIfAborted()
      return watch(map, range, options)
    },
  }),
  'a read ignores an aborted signal': ({ get }) => ({
    get: (map, key, options) => get(map, key, without(options, 'signal')),
  }),
  'a write ignores an aborted signal': ({ set }) => ({
    set: (map, key, value, options) => set(map, key, value, without(options, 'signal')),
  }),
  'an aborted write claims that it failed': ({ set }) => ({
    set: async (map, key, value, { signal, ...rest }) => {
      signal?.throwIfAborted()
      const written = await set(map, key, value, rest)
      if (signal?.aborted === true) throw new TroupeError('TIMEOUT', 'certainly not done')
      return written
    },
  }),
  'a local read claims to be linearizable': ({ get }) => ({
    get: async (...call) => ({ ...(await get(...call)), receipt: receiptOf('linearizable') }),
  }),
}

describe('planted bugs', () => {
  test.each(Object.entries(BUGS))(
    'the conformance suite finds the bug of a driver in which %s',
    { tags: 'long' },
    async (_, bug) => {
      const broken = await brokenPromises(bug)
      expect(broken.length).toBeGreaterThan(0)
    },
  )

  test('the conformance suite reports no failure for a correct driver, even if the driver answers late', {
    tags: 'long',
  }, async () => {
    expect(await brokenPromises(() => ({}))).toEqual([])
    const late: Bug = ({ get, set }) => ({
      get: (...call) => later(() => get(...call)),
      set: (map, key, value, options) => {
        const written = set(map, key, value, options)
        return later(() => written)
      },
    })
    expect(await brokenPromises(late)).toEqual([])
  })
})

async function brokenPromises(bug: Bug): Promise<string[]> {
  const broken: string[] = []
  const cases = conformance.filter(({ name }) => MAP_CASES.some((each) => each.name === name))
  for (const [at, { name, run }] of cases.entries()) {
    const connect = async (): Promise<FacetDriver> => withBug(bug)
    const driver = await connect()
    const ended = run({ driver, name: `map-${at}`, connect, sleep: async () => {} }).then(
      () => true,
      () => false,
    )
    // The memory driver answers within a few turns of the event loop: a case that takes longer hangs.
    if (!(await Promise.race([ended, turns(20)]))) broken.push(name)
  }
  return broken
}

function withBug(bug: Bug): FacetDriver {
  const driver = memoryDriver()
  const sound: Calls = {
    get: (...call) => driver.maps.get(...call),
    set: (...call) => driver.maps.set(...call),
    delete: (...call) => driver.maps.delete(...call),
    scan: (...call) => driver.maps.scan(...call),
    watch: (...call) => driver.watches.watch(...call),
  }
  const faulty = { ...sound, ...bug(sound) }
  return { ...driver, maps: faulty, watches: faulty }
}

function without<Options extends object, Name extends keyof Options>(
  options: Options,
  name: Name,
): Omit<Options, Name> {
  const { [name]: _omitted, ...rest } = options
  return rest
}

function receiptOf(guarantee: 'linearizable'): StoredValue['receipt'] {
  return { guarantee, shard: 0, ageMs: 0, durability: 'memory' }
}

async function turns(count: number): Promise<false> {
  for (let turn = 0; turn < count; turn++) await new Promise((resolve) => setImmediate(resolve))
  return false
}

async function later<Answer>(call: () => Promise<Answer>): Promise<Answer> {
  await Promise.resolve()
  return call()
}

async function* sorted(
  entries: AsyncIterable<ScannedEntry>,
  reverse: boolean,
  limit: number,
): AsyncGenerator<ScannedEntry> {
  const all: ScannedEntry[] = []
  for await (const entry of entries) all.push(entry)
  all.sort((a, b) => (a.key < b.key === reverse ? 1 : -1))
  yield* all.slice(0, limit)
}

async function* reversed(entries: AsyncIterable<ScannedEntry>, reverse: boolean): AsyncGenerator<ScannedEntry> {
  const all: ScannedEntry[] = []
  for await (const entry of entries) all.push(entry)
  yield* reverse ? all.reverse() : all
}

async function* repeated(entries: AsyncIterable<ScannedEntry>, page: number): AsyncGenerator<ScannedEntry> {
  let count = 0
  for await (const entry of entries) {
    yield entry
    count += 1
    if (count % page === 0) yield entry
  }
}

function filtered(changes: AsyncIterable<Change>, keep: (change: Change) => boolean): AsyncIterable<Change> {
  return {
    [Symbol.asyncIterator]: () => {
      const watch = changes[Symbol.asyncIterator]()
      const next = async (): Promise<IteratorResult<Change, undefined>> => {
        const result = await watch.next()
        return result.done === true || keep(result.value) ? result : next()
      }
      return { next, return: async () => (await watch.return?.()) ?? { done: true, value: undefined } }
    },
  }
}
