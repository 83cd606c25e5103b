import { expect, test } from 'vitest'
import { type AtomicCall, checkAtomics } from './atomics.ts'
import { checkExpiry, type Life, type Sighting, type Watched } from './expiry.ts'

const present = (at: number, ttl?: number): Sighting => ({ ...absent(at), isPresent: true, ...(ttl && { ttl }) })
const absent = (at: number): Sighting => ({ by: 'get', begun: at, ended: at + 1, isPresent: false })
/** A key that expires at about 1,000 ms. */
const life = (...sightings: Sighting[]): Life => ({
  type: 'life',
  key: 'k',
  write: { begun: 0, ended: 1, ttl: 1000 },
  sightings,
})
const touched = (...sightings: Sighting[]): Life => ({
  ...life(...sightings),
  touch: { begun: 500, ended: 501, ttl: 2000 },
})
const watch = (...changes: [type: string, at: number][]): Watched => ({
  type: 'watch',
  changes: changes.map(([type, at]) => ({ type, key: 'k', at })),
})

test('the check of expiry accepts keys that expire on time', () => {
  expect(checkExpiry([life(present(900, 100), absent(1020))], [watch(['set', 2], ['expired', 1030])], 0)).toEqual([])
  expect(checkExpiry([touched(present(2400), absent(2600))], [], 0)).toEqual([])
})

test('the check of expiry finds keys of one slow transaction that expire apart', () => {
  const write = { begun: 0, ended: 500, ttl: 1000 }
  const pair = (ttl: number): Life[] => [
    { ...life(present(600, 450)), write },
    { ...life(present(700, ttl)), write, key: 'other' },
  ]
  expect(checkExpiry(pair(350), [], 0)).toEqual([])
  expect(checkExpiry(pair(700), [], 0)).toEqual([expect.stringMatching(/after another key of its transaction/)])
})

test.each<[string, Life, Watched, RegExp]>([
  ['a key that expires early', life(absent(900)), watch(), /is absent/],
  ['a key that expires late', life(present(1100)), watch(), /is present/],
  ['a touch that was lost', touched(absent(1500)), watch(), /is absent/],
  ['a remaining time that has grown', life(present(500, 1000)), watch(), /1000 ms left/],
  ['a key that comes back', life(absent(995), present(1000)), watch(), /is back/],
  ['a watch that shows an expiry twice', life(), watch(['expired', 1001], ['expired', 1002]), /after 'expired'/],
  ['a watch that shows an expiry early', life(), watch(['expired', 500]), /early/],
  ['a watch that shows an expiry as a deletion', life(), watch(['delete', 1001]), /nobody has made/],
])('the check of expiry reports %s', (_, key, changes, sentence) => {
  expect(checkExpiry([key], [changes], 0)).toEqual([expect.stringMatching(sentence)])
})

const PROMISES = { rate: { limit: 1, per: 1000 }, slackMs: 0, isQuiet: true }
const call = (at: number, program = 'p') => ({ key: 'k', program, begun: at, ended: at + 5, outcome: 'ok' }) as const
const add = (at: number, value: number): AtomicCall => ({ ...call(at), type: 'increment', value, staleMs: 0 })
const cached = (at: number, program: string): AtomicCall => ({
  ...call(at, program),
  type: 'read',
  value: 0,
  staleMs: 100,
})
const swap = (at: number, written?: string, former?: string): AtomicCall => ({
  ...call(at),
  type: 'swap',
  written,
  former,
})
const take = (at: number): AtomicCall => ({ ...call(at), type: 'take', isAllowed: true })
const recall = (value: string): AtomicCall => ({ ...call(0), type: 'remember', value, hasComputed: true })

test('the check of operations in the shard accepts a right history', () => {
  const history = [add(0, 2), add(1, 1), cached(50, 'q'), swap(0, 'a'), swap(10, undefined, 'a'), take(0), take(1000)]
  expect(checkAtomics([...history, recall('a')], PROMISES)).toEqual([])
})

test.each<[string, AtomicCall[], RegExp]>([
  ['an increment that counts twice', [add(0, 2)], /after only 1 increments/],
  ['an increment that is lost', [add(0, 1), add(1, 1)], /as another one does/],
  ['a cached read beyond its bound', [add(0, 1), cached(200, 'q')], /returns 0, but p had 1/],
  ['a cached read that misses a write of its program', [add(0, 1), cached(50, 'p')], /returns 0, but p had 1/],
  ['a value that two swaps return', [swap(0, 'a'), swap(10, undefined, 'a'), swap(11, undefined, 'a')], /two swaps/],
  ['a value that no swap returns', [swap(0, 'a'), swap(10)], /no swap has returned a/],
  ['a request too many', [take(0), take(500)], /2 requests were allowed/],
  ['two values of remember', [recall('a'), recall('b')], /different values/],
  [
    'a value of remember from before a deletion',
    [
      { ...call(100), type: 'invalidate', computedAt: 0 },
      { ...call(200), type: 'refresh', computedAt: 50 },
    ],
    /computed before the deletion/,
  ],
  ['two computations without a fault', [recall('a'), recall('a')], /2 callers/],
])('the check of operations in the shard reports %s', (_, history, sentence) => {
  expect(checkAtomics(history, PROMISES)).toContainEqual(expect.stringMatching(sentence))
})
