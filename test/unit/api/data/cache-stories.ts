/** The promises of `remember`, `limit` and rate limits, as two programs on any engine must find them. */

import { expect } from 'vitest'
import { defineMap, type MapDefinition, type MapOptions, type Troupe } from '../../../../src/entry/index.ts'

export interface Stage {
  readonly one: Troupe
  readonly other: Troupe
  /** The options of all maps, such as their sharding. */
  readonly options?: MapOptions
  readonly sleep: (ms: number) => Promise<void>
}

type Story = (stage: Stage) => Promise<void>
type Deletion = (troupe: Troupe, map: MapDefinition<string>, key: string) => Promise<unknown>

const DAY = 86_400_000
const LONG_TIMEOUT = { timeout: 60_000 }

/** A function for `remember` that ends when the test says so. */
export function held(value: string) {
  let [begin, end] = [(): void => {}, (): void => {}]
  const begun = new Promise<void>((resolve) => {
    begin = resolve
  })
  const ended = new Promise<string>((resolve) => {
    end = () => resolve(value)
  })
  const compute = (): Promise<string> => {
    begin()
    return ended
  }
  return { begun, compute, end }
}

export async function keysOf(map: { scan(): AsyncIterable<{ readonly key: string }> }): Promise<string[]> {
  const keys = []
  for await (const { key } of map.scan()) keys.push(key)
  return keys
}

const DELETIONS: Readonly<Record<string, Deletion>> = {
  '`delete`': (troupe, map, key) => troupe.map(map).delete(key),
  '`deleteMany`': (troupe, map, key) => troupe.map(map).deleteMany(['t/other', key]),
  '`getAndDelete`': (troupe, map, key) => troupe.map(map).getAndDelete(key),
  '`clear`': (troupe, map) => troupe.map(map).clear(),
  'a transaction': (troupe, map, key) => troupe.transaction((t) => t.delete(map, key)),
  'a transaction that has read the key': (troupe, map, key) =>
    troupe.transaction(async (t) => {
      await t.get(map, key)
      for (const other of ['a/a', 'b/b', 'c/c']) t.set(defineMap('changes'), other, 1)
      t.delete(map, key)
    }),
  'one of many transactions': (troupe, map, key) =>
    Promise.all(['t/1', 't/2', 't/3', key].map((one) => troupe.transaction((t) => t.delete(map, one)))),
}

function storingNothingAfter(deletion: Deletion): Story {
  return async ({ one, other, options }) => {
    const prices = defineMap<string>('prices', options)
    const old = held('old')
    const slow = one.map(prices).remember('t/tea', old.compute, LONG_TIMEOUT)
    await old.begun
    await deletion(other, prices, 't/tea')
    old.end()
    expect([await slow, await other.map(prices).get('t/tea')]).toEqual(['old', undefined])
    await other.map(prices).remember('t/tea', () => 'new', LONG_TIMEOUT)
    expect((await one.map(prices).get('t/tea'))?.value).toBe('new')
  }
}

export const STORIES: Readonly<Record<string, Story>> = {
  ...Object.fromEntries(
    Object.entries(DELETIONS).map(([name, deletion]) => [
      `\`remember\` stores no value that was computed before ${name}`,
      storingNothingAfter(deletion),
    ]),
  ),

  async 'a `remember` after a deletion does not wait for the older computation, in any program'(stage) {
    const prices = defineMap<string>('prices', stage.options)
    for (const [at, later] of [stage.one, stage.other].entries()) {
      const [key, old, next] = [`t/${at}`, held('old'), held('new')]
      const slow = stage.one.map(prices).remember(key, old.compute, LONG_TIMEOUT)
      await old.begun
      await stage.other.map(prices).delete(key)
      const fresh = later.map(prices).remember(key, next.compute, LONG_TIMEOUT)
      await next.begun
      old.end()
      await slow
      next.end()
      expect([await fresh, (await stage.one.map(prices).get(key))?.value]).toEqual(['new', 'new'])
    }
  },

  async 'calls that change nothing, and those of other keys, leave a computation valid'({ one, other, options }) {
    const prices = defineMap<string>('prices', options)
    const [map, tea] = [other.map(prices), held('tea')]
    const slow = one.map(prices).remember('t/tea', tea.compute, LONG_TIMEOUT)
    await tea.begun
    await Promise.all([map.delete('t/milk'), map.set('t/sugar', 'sweet'), map.touch('t/tea', 1000)])
    await expect(map.delete('t/tea', { ifRevision: 5n })).rejects.toMatchObject({ code: 'CONFLICT' })
    tea.end()
    expect([await slow, (await map.get('t/tea'))?.value]).toEqual(['tea', 'tea'])
  },

  async 'a computed value does not follow a newer one that has expired meanwhile'({ one, other, options, sleep }) {
    const prices = defineMap<string>('prices', options)
    const old = held('old')
    const slow = one.map(prices).remember('t/tea', old.compute, LONG_TIMEOUT)
    await old.begun
    await other.map(prices).set('t/tea', 'new', { ttl: 1 })
    await sleep(50)
    old.end()
    await slow
    expect(await other.map(prices).get('t/tea')).toBeUndefined()
  },

  async 'a computation outlives its caller, and later callers get its value'({ one, other, options, sleep }) {
    const reports = defineMap<string>('reports', options)
    const [report, leaving] = [held('first'), new AbortController()]
    const first = one.map(reports).remember('t/sales', report.compute, { signal: leaving.signal, ...LONG_TIMEOUT })
    await report.begun
    leaving.abort(new Error('gone'))
    await expect(first).rejects.toThrow('gone')
    let runs = 0
    const later = [one, other, one].map((troupe) =>
      troupe.map(reports).remember('t/sales', () => `${++runs}`, LONG_TIMEOUT),
    )
    await sleep(300)
    report.end()
    expect([await Promise.all(later), runs]).toEqual([['first', 'first', 'first'], 0])
  },

  async 'one huge value does not flush a map with `limit`'({ one, options, sleep }) {
    const map = one.map(defineMap<string>('pages', { ...options, limit: { bytes: 10_000 } }))
    const small = Array.from({ length: 50 }, (_, at) => `t/${at + 10}`)
    await map.setMany(small.map((key) => [key, 'x'.repeat(100)]))
    for (const size of [5100, 9900, 500_000]) {
      expect(await map.remember('t/huge', () => 'x'.repeat(size), LONG_TIMEOUT)).toHaveLength(size)
      while ((await keysOf(map)).includes('t/huge')) await sleep(20)
      expect((await keysOf(map)).sort()).toEqual(small)
    }
  },

  async 'a counter beyond a bound can move towards it, and not further away'({ one, options }) {
    const map = one.map(defineMap<number>('stock', options))
    const bounds = { min: 0, max: 10 }
    const add = (key: string, by: number): Promise<unknown> =>
      map.increment(key, by, bounds).then(
        ({ value }) => value,
        ({ code }) => code,
      )
    await map.setMany(Object.entries({ 't/low': -5, 't/high': 15 }))
    expect([await add('t/low', 2), await add('t/low', -1), await add('t/low', 14)]).toEqual([
      -3,
      'CONFLICT',
      'CONFLICT',
    ])
    expect([await add('t/high', -2), await add('t/high', 1), await add('t/high', -14)]).toEqual([
      13,
      'CONFLICT',
      'CONFLICT',
    ])
  },

  async 'a changed limit counts the used units under its own rule at once'({ one, other }) {
    await one.rateLimit('api', { limit: 10, per: 365 * DAY }).take('ann', { cost: 10 })
    const higher = other.rateLimit('api', { limit: 1000, per: 365 * DAY, burst: 100 })
    expect(await higher.take('ann', { cost: 50 })).toMatchObject({ allowed: true, remaining: 40 })
    const lower = await one.rateLimit('api', { limit: 2, per: DAY }).take('ann')
    expect(lower).toMatchObject({ allowed: false, remaining: 0, retryAfter: DAY / 2, resetAfter: DAY })
    // The refusal has forgiven nothing that the higher limit counts.
    expect(await higher.take('ann')).toMatchObject({ allowed: true, remaining: 39 })
  },

  async 'a rate limit counts exactly at its highest and its lowest rates'({ one }) {
    const rules = [
      { limit: 1_000_000, per: 1000, burst: 3650 * DAY * 1000 },
      { limit: 600_000, per: 1000, burst: 600_000_000 },
      { limit: 1, per: 365 * DAY, burst: 10 },
      { limit: 1, per: 1, burst: 1 },
    ]
    for (const [at, rule] of rules.entries()) {
      const resetAfter = (rule.burst / rule.limit) * rule.per
      const verdict = await one.rateLimit('api', rule).take(`${at}`, { cost: rule.burst })
      expect(verdict).toEqual({ allowed: true, remaining: 0, retryAfter: 0, resetAfter })
    }
  },
}
