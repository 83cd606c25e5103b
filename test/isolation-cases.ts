/**
 * The cases that every engine with `t.scan` must pass. The first are the anomalies of Adya's thesis, in the interleavings
 * that Martin Kleppmann's Hermitage uses to tell isolation levels apart. The others are about ranges.
 */

import { expect } from 'vitest'
import type { MapDefinition, Transaction, Troupe } from '../src/entry/index.ts'

export interface IsolationStage {
  /** Two programs on one engine. */
  readonly programs: readonly [Troupe, Troupe]
  /** An empty map. All keys begin with a tenant, and an engine with shards should keep `ann/` and `bob/` apart. */
  readonly map: MapDefinition<number>
  /** The most bytes of a key of this map. */
  readonly longestKey: number
  readonly sleep: (duration: number) => Promise<unknown>
}

type Case = readonly [name: string, run: (stage: IsolationStage) => Promise<void>]
type Values = Readonly<Record<string, number>>

const LONG_TIMEOUT = { timeout: 120_000 }
const [X, Y, NEW_X, NEW_Y] = ['ann/1', 'bob/2', 'ann/3', 'bob/4'] as const
const START: Values = { [X]: 10, [Y]: 20 }

/** Stops the first run of a function until other calls have ended. Later runs pass. */
class Stop {
  readonly reached: Promise<void>
  release = (): void => {}
  #arrive = (): void => {}
  readonly #released = new Promise<void>((resolve) => {
    this.release = resolve
  })

  constructor() {
    this.reached = new Promise((resolve) => {
      this.#arrive = resolve
    })
  }

  readonly wait = (): Promise<void> => {
    this.#arrive()
    return this.#released
  }
}

type Paused<Result> = (t: Transaction, pause: () => Promise<void>) => Promise<Result>

interface Begun<Result> {
  /** Lets the transaction go on, and resolves once it has ended. */
  finish(): Promise<{ readonly result: Result; readonly runs: number }>
}

/** Runs a transaction up to its `pause`. */
async function begin<Result>(troupe: Troupe, use: Paused<Result>): Promise<Begun<Result>> {
  const stop = new Stop()
  let runs = 0
  const counted = (t: Transaction): Promise<Result> => {
    runs++
    return use(t, stop.wait)
  }
  const ended = troupe.transaction(counted, LONG_TIMEOUT)
  await Promise.race([stop.reached, ended])
  return {
    async finish() {
      stop.release()
      return { result: await ended, runs }
    },
  }
}

function write({ programs, map }: IsolationStage, values: Values): Promise<void> {
  return programs[1].transaction((t) => {
    for (const [key, value] of Object.entries(values)) t.set(map, key, value)
  }, LONG_TIMEOUT)
}

/** Reads the entries whose values fit a predicate. */
async function where(
  t: Transaction,
  map: MapDefinition<number>,
  fits: (value: number) => boolean = () => true,
): Promise<Values> {
  return Object.fromEntries((await t.scan(map)).flatMap(({ key, value }) => (fits(value) ? [[key, value]] : [])))
}

/** Reads the map without a transaction. */
async function stored({ programs, map }: IsolationStage): Promise<Values> {
  const values: Record<string, number> = {}
  for await (const { key, value } of programs[1].map(map).scan(LONG_TIMEOUT)) values[key] = value
  return values
}

/** Makes a case that begins with the keys of `START`. */
function scenario(name: string, run: (stage: IsolationStage, one: Troupe, other: Troupe) => Promise<void>): Case {
  return [name, (stage) => write(stage, START).then(() => run(stage, ...stage.programs))]
}

const isMultipleOf = (divisor: number) => (value: number) => value % divisor === 0

const ANOMALY_CASES: readonly Case[] = [
  scenario('G0: the writes of two transactions do not mix', async (stage, one, other) => {
    const setBoth =
      (add: number): Paused<void> =>
      async (t, pause) => {
        t.set(stage.map, X, 10 + add)
        await pause()
        t.set(stage.map, Y, 20 + add)
      }
    const both = [await begin(one, setBoth(1)), await begin(other, setBoth(2))]
    await Promise.all(both.map((each) => each.finish()))
    expect([
      { [X]: 11, [Y]: 21 },
      { [X]: 12, [Y]: 22 },
    ]).toContainEqual(await stored(stage))
  }),
  scenario('G1a: nobody reads the writes of a transaction that fails', async (stage, one, other) => {
    const failing = await begin(one, async (t, pause) => {
      t.set(stage.map, X, 101)
      t.set(stage.map, NEW_Y, 102)
      await pause()
      throw new Error('given up')
    })
    expect(await other.transaction((t) => where(t, stage.map), LONG_TIMEOUT)).toEqual(START)
    await expect(failing.finish()).rejects.toThrow('given up')
    expect(await other.transaction((t) => where(t, stage.map), LONG_TIMEOUT)).toEqual(START)
  }),
  scenario('G1b: nobody reads a value that its transaction overwrites', async (stage, one, other) => {
    const writer = await begin(one, async (t, pause) => {
      t.set(stage.map, X, 101)
      await pause()
      t.set(stage.map, X, 11)
    })
    expect(await other.transaction((t) => t.get(stage.map, X), LONG_TIMEOUT)).toBe(10)
    await writer.finish()
    expect(await other.transaction((t) => t.get(stage.map, X), LONG_TIMEOUT)).toBe(11)
  }),
  scenario('G1c: of two transactions, only the later one reads the write of the other', async ({ map }, one, other) => {
    const cross =
      (written: string, value: number, read: string): Paused<number | undefined> =>
      async (t, pause) => {
        t.set(map, written, value)
        const found = await t.get(map, read)
        await pause()
        return found
      }
    const both = [await begin(one, cross(X, 11, Y)), await begin(other, cross(Y, 22, X))]
    const ends = await Promise.all(both.map((each) => each.finish()))
    expect([
      [20, 11],
      [22, 10],
    ]).toContainEqual(ends.map(({ result }) => result))
  }),
  scenario('OTV: a transaction that a reader has seen does not vanish in part', async (stage, one) => {
    await write(stage, { [X]: 11, [Y]: 19 })
    const reader = await begin(one, async (t, pause) => {
      const first = await t.get(stage.map, X)
      await pause()
      return [first, await t.get(stage.map, Y), await t.get(stage.map, X)]
    })
    await write(stage, { [X]: 12, [Y]: 18 })
    expect((await reader.finish()).result).toEqual([12, 18, 12])
  }),
  scenario('PMP: two predicates of a transaction see the same keys', async (stage, one) => {
    const seen: Values[][] = []
    const reader = await begin(one, async (t, pause) => {
      const first = await where(t, stage.map, (value) => value === 30)
      await pause()
      seen.push([first, await where(t, stage.map, isMultipleOf(3))])
    })
    await write(stage, { [NEW_X]: 30 })
    await reader.finish()
    expect(seen).toEqual([
      [{}, {}],
      [{ [NEW_X]: 30 }, { [NEW_X]: 30 }],
    ])
  }),
  scenario('PMP: a deletion by a predicate follows the values at its commit', async (stage, one, other) => {
    const { map } = stage
    const deleter = await begin(one, async (t, pause) => {
      for (const key of Object.keys(await where(t, map, (value) => value === 20))) t.delete(map, key)
      await pause()
    })
    await other.transaction(async (t) => {
      for (const { key, value } of await t.scan(map)) t.set(map, key, value + 10)
    }, LONG_TIMEOUT)
    await deleter.finish()
    expect(await stored(stage)).toEqual({ [Y]: 30 })
  }),
  scenario('P4: no update is lost', async (stage, one, other) => {
    const add: Paused<void> = async (t, pause) => {
      t.set(stage.map, X, ((await t.get(stage.map, X)) ?? 0) + 1)
      await pause()
    }
    const both = [await begin(one, add), await begin(other, add)]
    await Promise.all(both.map((each) => each.finish()))
    expect(await stored(stage)).toEqual({ [X]: 12, [Y]: 20 })
  }),
  scenario('G-single: a reader sees no half of a transfer', async (stage, one) => {
    const reader = await begin(one, async (t, pause) => {
      const first = await t.get(stage.map, X)
      await pause()
      return [first, await t.get(stage.map, Y)]
    })
    await write(stage, { [X]: 12, [Y]: 18 })
    expect((await reader.finish()).result).toEqual([12, 18])
  }),
  scenario('G-single: a key does not fit two predicates that exclude each other', async (stage, one) => {
    const reader = await begin(one, async (t, pause) => {
      const first = await where(t, stage.map, isMultipleOf(5))
      await pause()
      return [first, await where(t, stage.map, isMultipleOf(3))]
    })
    await write(stage, { [X]: 12 })
    expect((await reader.finish()).result).toEqual([{ [Y]: 20 }, { [X]: 12 }])
  }),
  scenario('G-single: a deletion by a predicate does not rest on half of a transfer', async (stage, one) => {
    const deleter = await begin(one, async (t, pause) => {
      const first = await t.get(stage.map, X)
      await pause()
      for (const key of Object.keys(await where(t, stage.map, (value) => value === 18))) t.delete(stage.map, key)
      return first
    })
    await write(stage, { [X]: 12, [Y]: 18 })
    expect((await deleter.finish()).result).toBe(12)
    expect(await stored(stage)).toEqual({ [X]: 12 })
  }),
  scenario('G2-item: two writes of different keys cannot both rest on the old values', async (stage, one, other) => {
    const withdraw =
      (key: string): Paused<void> =>
      async (t, pause) => {
        const [x = 0, y = 0] = await Promise.all([t.get(stage.map, X), t.get(stage.map, Y)])
        await pause()
        if (x + y >= 25) t.set(stage.map, key, (key === X ? x : y) - 25)
      }
    const both = [await begin(one, withdraw(X)), await begin(other, withdraw(Y))]
    await Promise.all(both.map((each) => each.finish()))
    expect([
      { [X]: -15, [Y]: 20 },
      { [X]: 10, [Y]: -5 },
    ]).toContainEqual(await stored(stage))
  }),
  scenario('G2: two new keys cannot both rest on a predicate that no key fits', async (stage, one, other) => {
    const insert =
      (key: string, value: number): Paused<void> =>
      async (t, pause) => {
        const found = await where(t, stage.map, isMultipleOf(3))
        await pause()
        if (Object.keys(found).length === 0) t.set(stage.map, key, value)
      }
    const both = [await begin(one, insert(NEW_X, 30)), await begin(other, insert(NEW_Y, 42))]
    await Promise.all(both.map((each) => each.finish()))
    expect([
      { ...START, [NEW_X]: 30 },
      { ...START, [NEW_Y]: 42 },
    ]).toContainEqual(await stored(stage))
  }),
  scenario('G2: a writer comes after a transaction that a reader has seen without it', async (stage, one, other) => {
    const writer = await begin(one, async (t, pause) => {
      const found = await where(t, stage.map)
      await pause()
      t.set(stage.map, X, 0)
      return found
    })
    await write(stage, { [Y]: 25 })
    const seen = await other.transaction((t) => where(t, stage.map), LONG_TIMEOUT)
    expect(seen).toEqual({ [X]: 10, [Y]: 25 })
    expect((await writer.finish()).result).toEqual(seen)
  }),
]

type ScanOptions = Parameters<Transaction['scan']>[1]

/** Scans, lets `disturb` run, and then writes a key outside the range. Resolves with the keys that each run has found. */
async function disturbed(
  stage: IsolationStage,
  options: ScanOptions,
  disturb: () => Promise<unknown>,
): Promise<string[]> {
  const seen: string[] = []
  const scanner = await begin(stage.programs[0], async (t, pause) => {
    seen.push((await t.scan(stage.map, options)).map(({ key }) => key).join())
    await pause()
    t.set(stage.map, 'eve/result', seen.length)
  })
  await disturb()
  await scanner.finish()
  return seen
}

const RANGE_CASES: readonly Case[] = [
  [
    'of many transactions in two programs, one books an empty room',
    async (stage) => {
      const book = (at: number): Promise<Begun<boolean>> =>
        begin(stage.programs[at % 2 === 0 ? 0 : 1], async (t, pause) => {
          const isFree = (await t.scan(stage.map, { prefix: 'ann/room/' })).length === 0
          await pause()
          if (isFree) t.set(stage.map, `ann/room/${at}`, at)
          return isFree
        })
      const all = await Promise.all([0, 1, 2, 3, 4, 5].map(book))
      const winners = (await Promise.all(all.map((each) => each.finish()))).flatMap(({ result }, at) =>
        result ? at : [],
      )
      expect(winners).toHaveLength(1)
      expect(Object.values(await stored(stage))).toEqual(winners)
    },
  ],
  scenario(
    'a plain insertion, change, deletion or clearing in the range makes the function run again',
    async (stage, _, other) => {
      const [map, range] = [other.map(stage.map), { until: 'eve/' }]
      expect(await disturbed(stage, range, () => map.set(NEW_Y, 1))).toEqual([`${X},${Y}`, `${X},${Y},${NEW_Y}`])
      expect(await disturbed(stage, range, () => map.increment(X))).toHaveLength(2)
      expect(await disturbed(stage, range, () => map.delete(Y))).toEqual([`${X},${Y},${NEW_Y}`, `${X},${NEW_Y}`])
      const replace = (): Promise<unknown> => map.delete(X).then(() => map.set(NEW_X, 11))
      expect(await disturbed(stage, range, replace)).toEqual([`${X},${NEW_Y}`, `${NEW_X},${NEW_Y}`])
      expect(await disturbed(stage, range, () => map.clear())).toEqual([`${NEW_X},${NEW_Y}`, ''])
    },
  ),
  scenario('a key that expires in the range makes the function run again', async (stage, _, other) => {
    const map = other.map(stage.map)
    const expire = async (): Promise<void> => {
      while ((await map.get(NEW_X)) !== undefined) await stage.sleep(50)
    }
    // On a slow machine, the key may expire before the first scan.
    for (let ttl = 200, seen = ['']; seen[0] !== `${X},${NEW_X}`; ttl *= 2) {
      await map.set(NEW_X, 1, { ttl })
      seen = await disturbed(stage, { prefix: 'ann/' }, expire)
      expect(seen.at(-1)).toBe(X)
    }
  }),
  scenario(
    'changes outside the range, or beyond the last entry of a limit, let the first run commit',
    async (stage) => {
      const beside = (): Promise<void> => write(stage, { 'ann/0': 1, [Y]: 1 })
      expect(await disturbed(stage, { from: X, until: Y }, beside)).toEqual([X])
      expect(await disturbed(stage, { from: X, limit: 1 }, () => write(stage, { 'ann/10': 1 }))).toEqual([X])
      const last = { until: 'eve/', reverse: true, limit: 1 }
      expect(await disturbed(stage, last, () => write(stage, { 'bob/1': 1 }))).toEqual([Y])
      expect(await disturbed(stage, last, () => write(stage, { [NEW_Y]: 1 }))).toEqual([Y, NEW_Y])
      expect(await disturbed(stage, { limit: 1 }, () => write(stage, { 'ann/': 1 }))).toEqual(['ann/0', 'ann/'])
    },
  ),
  scenario(
    'a scan has the entries of `map.scan`, with the changes that the transaction made before it',
    async (stage, one) => {
      const { map } = stage
      const revision = (await one.map(map).get(Y))?.revision
      await one.transaction(async (t) => {
        t.delete(map, X)
        t.set(map, NEW_X, 30, { ttl: 600_000 })
        t.set(map, NEW_Y, 40)
        const scanning = t.scan(map, { limit: 2 })
        t.set(map, 'ann/0', 5)
        expect(await scanning).toEqual([
          { key: NEW_X, value: 30, revision: 0n, ttl: 600_000 },
          { key: Y, value: 20, revision },
        ])
        expect((await t.scan(map, { reverse: true })).map(({ value }) => value)).toEqual([40, 20, 30, 5])
        expect(await t.scan(map, { from: 'z', until: 'a' })).toEqual([])
        expect(await t.scan(map, { limit: 0 })).toEqual([])
      }, LONG_TIMEOUT)
      expect(await stored(stage)).toEqual({ 'ann/0': 5, [NEW_X]: 30, [Y]: 20, [NEW_Y]: 40 })
    },
  ),
  scenario('`get` and `scan` agree within a run, even if that run is dropped', async (stage, one) => {
    const { map } = stage
    const seen: unknown[] = []
    const reader = await begin(one, async (t, pause) => {
      await Promise.all([t.get(map, X), t.get(map, 'ann/0'), t.scan(map, { prefix: 'bob/' })])
      await pause()
      const [first] = await t.scan(map, { limit: 1 })
      seen.push([first?.value, await t.get(map, Y), await t.get(map, NEW_Y)])
    })
    await write(stage, { 'ann/0': 1, [X]: 11, [Y]: 21, [NEW_Y]: 41 })
    await reader.finish()
    expect(seen).toEqual([
      [10, 20, undefined],
      [1, 21, 41],
    ])
  }),
  scenario('an error that rests on an outdated scan is dropped', async (stage, one) => {
    const scanner = await begin(one, async (t, pause) => {
      const { length } = await t.scan(stage.map)
      await pause()
      if (length < 3) throw new Error('too few')
      return length
    })
    await write(stage, { [NEW_X]: 30 })
    expect(await scanner.finish()).toEqual({ result: 3, runs: 2 })
  }),
  scenario('a scan is protected together with a fence, which still counts', async (stage, one) => {
    const lock = await one.lock(`${stage.map.name.split('@')[0]}-lock`, LONG_TIMEOUT)
    let runs = 0
    const count = async (t: Transaction): Promise<void> => {
      const { length } = await t.scan(stage.map, { until: 'eve/' })
      if (++runs === 1) await write(stage, { [NEW_Y]: 1 })
      t.set(stage.map, 'eve/count', length)
    }
    await one.transaction(count, { ...LONG_TIMEOUT, fence: lock })
    expect((await stored(stage))['eve/count']).toBe(3)
    await lock.release()
    await expect(one.transaction(count, { ...LONG_TIMEOUT, fence: lock })).rejects.toMatchObject({ code: 'FENCED' })
  }),
  [
    'a limit may end at the longest key, and keys keep the order of their bytes',
    async (stage) => {
      const keys = [`ann/${'k'.repeat(stage.longestKey - 4)}`, 'ann/\uffff', 'ann/😀']
      await write(stage, Object.fromEntries(keys.map((key) => [key, 1])))
      expect(await disturbed(stage, { limit: 1 }, async () => {})).toEqual([keys[0]])
      expect(await disturbed(stage, { prefix: 'ann/' }, async () => {})).toEqual([keys.join()])
    },
  ],
]

export const ISOLATION_CASES: readonly Case[] = [...ANOMALY_CASES, ...RANGE_CASES]

interface BusyStage extends Pick<IsolationStage, 'map' | 'sleep'> {
  /** Opens one more program. */
  readonly open: () => Troupe
}

/**
 * Two programs write into a range without a pause. Meanwhile three others take numbers by counting the tickets in it,
 * each under a new key in each run, and one only reads. Needs an engine that gives turns, and virtual time.
 */
export async function scanBusyRange({ open, map, sleep }: BusyStage): Promise<void> {
  const [runs, numbers]: [number[], number[]] = [[], []]
  let [isOn, written, keys] = [true, 0, 0]
  const keepWriting = async (owner: string): Promise<void> => {
    const handle = open().map(map)
    for (; isOn; written++) await Promise.all([handle.increment(`${owner}/busy`), sleep(5)])
  }
  const count = async (t: Transaction): Promise<number> => {
    const { length } = (await t.scan(map)).filter(({ key }) => key.includes('/ticket-'))
    await sleep(50)
    return length
  }
  const takeNumber = async (t: Transaction): Promise<string> => {
    const key = `${++keys % 2 === 0 ? 'ann' : 'bob'}/ticket-${keys}`
    t.set(map, key, await count(t))
    return key
  }
  const repeat = async (use: (t: Transaction) => Promise<number | string>): Promise<void> => {
    const troupe = open()
    for (let left = 3; left > 0; left--) {
      const at = runs.push(0) - 1
      const result = await troupe.transaction((t) => {
        runs[at] = (runs[at] ?? 0) + 1
        return use(t)
      })
      if (typeof result === 'string') numbers.push((await troupe.map(map).get(result))?.value ?? -1)
    }
  }
  const writing = Promise.all(['ann', 'bob'].map(keepWriting))
  await Promise.all([takeNumber, takeNumber, takeNumber, count].map(repeat))
  isOn = false
  await writing
  expect(numbers.sort((a, b) => a - b)).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8])
  expect(Math.max(...runs)).toBeGreaterThan(1)
  expect(Math.max(...runs)).toBeLessThanOrEqual(3)
  expect(written).toBeGreaterThan(runs.length)
}
