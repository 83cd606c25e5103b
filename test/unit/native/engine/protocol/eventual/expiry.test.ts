import { expect, test } from 'vitest'
import { withTtl } from '../../../../../../src/contract/model/eventual/page.ts'
import type { EventualStep, Expiry } from '../../../../../../src/contract/model/eventual/step.ts'
import { readItems } from '../../../../../../src/native/engine/protocol/eventual/reading.ts'
import { testSeeds } from '../../../../../seeds.ts'
import { Replicas } from './replicas.ts'

const HOUR = 3_600_000
const newest = (value: number): EventualStep => ({ type: 'newest', value: Uint8Array.of(value) })
const beside = (value: number): EventualStep => ({ type: 'beside', value: Uint8Array.of(value) })
const count = (by: number): EventualStep => ({ type: 'count', path: '', by })
const after = (ttl: number): Expiry => ({ ttl, keepTtl: false })

/** The values or counts that each replica shows for a key. */
function shown(replicas: Replicas, key = 'k'): readonly (readonly number[])[] {
  return replicas.sites.map(({ replica }) =>
    withTtl(readItems(replica, 'map', key, false))
      .items.map(({ value, count }) => (count === undefined ? (value[0] ?? -1) : count.sum - count.deletedSum))
      .sort((one, other) => one - other),
  )
}

/** Lets the replicas compare their data and forget what they may, several times. */
function rest(replicas: Replicas): void {
  for (let round = 0; round < 3; round++) {
    replicas.settle(5000)
    replicas.forget()
  }
  replicas.settle(5000)
}

function stored(replicas: Replicas): readonly number[] {
  return replicas.sites.map(({ replica }) => replica.entries.bytes + replica.expiries.size)
}

test('an expired value hides an older one that arrives later, and then both free their memory', () => {
  const replicas = new Replicas(3, 1)
  replicas.isolate('n3')
  replicas.write(2, 'k', [newest(1)])
  replicas.now += 10
  replicas.writeTimed(0, 'k', [newest(2)], after(1000))
  rest(replicas)
  expect(shown(replicas)).toEqual([[], [], [1]])
  replicas.heal()
  replicas.settle(5000)
  expect(shown(replicas)).toEqual([[], [], []])
  rest(replicas)
  expect(stored(replicas)).toEqual([0, 0, 0])
})

test.each([newest(1), beside(1), count(1)])(
  'a replica that has missed a touch does not remove the $type value',
  (step) => {
    const replicas = new Replicas(3, 2)
    replicas.writeTimed(2, 'k', [step], after(6000))
    replicas.settle(5000)
    replicas.isolate('n3')
    expect(replicas.writeTimed(0, 'k', [], after(HOUR)).hasFound).toBe(true)
    rest(replicas)
    expect(shown(replicas)).toEqual([[1], [1], []])
    replicas.restart(2)
    replicas.forget()
    rest(replicas)
    expect(shown(replicas)).toEqual([[1], [1], [1]])
  },
)

test.each([beside, count])('the time of a simultaneous write does not bring an expired value back (%#)', (step) => {
  const replicas = new Replicas(2, 3)
  replicas.isolate('n2')
  replicas.writeTimed(1, 'k', [step(1)], after(1000))
  replicas.now += 10
  replicas.writeTimed(0, 'k', [step(2)], after(HOUR))
  rest(replicas)
  replicas.heal()
  replicas.settle(5000)
  expect(shown(replicas)).toEqual([[2], [2]])
})

test('a replica removes no part of a counter by a deadline that the counting replica does not have yet', () => {
  const replicas = new Replicas(3, 8)
  const counted = { ttl: HOUR, keepTtl: true }
  replicas.writeTimed(0, 'k', [count(1)], counted)
  replicas.settle(5000)
  replicas.isolate('n3')
  replicas.writeTimed(2, 'k', [], after(1000))
  rest(replicas)
  // Only n2 reaches the replica that returns.
  replicas.heal()
  replicas.cut('n1', 'n3')
  replicas.settle(500)
  replicas.forget()
  replicas.writeTimed(0, 'k', [count(10)], counted)
  replicas.heal()
  rest(replicas)
  // The deadline covers the first increment or nothing, depending on whether n1 had it before the second.
  for (const counts of shown(replicas)) expect(counts.reduce((sum, part) => sum + part, 0)).toBeGreaterThanOrEqual(10)
})

test('a replica whose clock is ahead hides a value early, and does not remove it from the others', () => {
  const replicas = new Replicas(3, 4)
  replicas.ahead.n3 = 2 * HOUR
  replicas.writeTimed(0, 'k', [newest(1)], after(HOUR))
  rest(replicas)
  expect(shown(replicas)).toEqual([[1], [1], []])
})

test('a deletion that names an expired value does not uncover one that has lost against it', () => {
  const replicas = new Replicas(2, 5)
  replicas.isolate('n2')
  replicas.write(1, 'k', [newest(1)])
  replicas.now += 10
  replicas.writeTimed(0, 'k', [newest(2)], after(1000))
  const context = replicas.itemsOf(0, 'k').slice(0, 1)
  replicas.heal()
  replicas.settle(5000)
  replicas.write(0, 'k', [{ type: 'newest', value: undefined }], context)
  rest(replicas)
  expect(shown(replicas)).toEqual([[], []])
})

test('a deletion frees the deadline of its key at once', () => {
  const replicas = new Replicas(2, 6)
  replicas.writeTimed(0, 'k', [beside(1)], after(HOUR))
  replicas.write(0, 'k', [{ type: 'remove', path: '' }])
  replicas.settle(500)
  expect(stored(replicas)).toEqual([0, 0])
})

test('a replica removes at most 200 expired keys at a time, and one more with each timed write', () => {
  const replicas = new Replicas(1, 7)
  for (let key = 0; key < 300; key++) replicas.writeTimed(0, `${key}`, [newest(1)], after(1000))
  replicas.now += 1000
  replicas.forget()
  expect(replicas.site(0).replica.entries.sizeOf('map')).toBe(100)
  replicas.writeTimed(0, 'new', [newest(1)], after(1000))
  expect(replicas.site(0).replica.entries.sizeOf('map')).toBe(100)
})

testSeeds('replicas with random timed writes agree with each other and their watches, and end empty', 20, (seeds) => {
  for (const seed of seeds) checkRandomWrites(seed)
})

function checkRandomWrites(seed: number): void {
  const replicas = new Replicas(3, seed)
  const { random } = replicas
  const kinds = { newest, beside, count }
  const watched = replicas.sites.map(({ replica }) => {
    const present = new Set<string>()
    const changed = ({ type, key }: { type: string; key: string }): void => {
      if (type === 'set') present.add(key)
      else expect(present.delete(key)).toBe(true)
    }
    replica.watchers.add({ map: 'map', from: '', until: '', isNewest: false, changed })
    return present
  })
  for (let round = 0; round < 60; round++) {
    const at = random.below(3)
    const expiry = { ttl: random.below(4) === 0 ? 60_000 : 1 + random.below(3000), keepTtl: random.below(4) === 0 }
    for (const [key, step] of Object.entries(kinds)) {
      const removal: EventualStep =
        key === 'newest' ? { type: 'newest', value: undefined } : { type: 'remove', path: '' }
      const choice = random.below(8)
      if (choice === 0) replicas.write(at, key, [removal])
      else if (choice < 5) replicas.writeTimed(at, key, choice === 1 ? [] : [step(round)], expiry)
    }
    if (random.below(8) === 0) replicas.isolate(`n${1 + random.below(3)}`)
    if (random.below(6) === 0) replicas.heal()
    replicas.now += random.below(700)
    replicas.review()
    for (let left = random.below(30); left > 0; left--) replicas.deliver()
    replicas.forget()
  }
  replicas.heal()
  rest(replicas)
  replicas.forget()
  for (const key of Object.keys(kinds)) {
    const [first = [], ...others] = shown(replicas, key)
    expect(others).toEqual([first, first])
    expect(watched.map((present) => present.has(key))).toEqual(watched.map(() => first.length > 0))
  }
  replicas.now += 60_000
  rest(replicas)
  rest(replicas)
  expect(stored(replicas)).toEqual([0, 0, 0])
}
