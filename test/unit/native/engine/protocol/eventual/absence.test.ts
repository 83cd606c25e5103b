import { expect, test } from 'vitest'
import { NO_BYTES } from '../../../../../../src/base/binary/bytes.ts'
import { KIND } from '../../../../../../src/contract/model/eventual/item.ts'
import type { EventualStep } from '../../../../../../src/contract/model/eventual/step.ts'
import { DELETION_MS, LOSER_MS } from '../../../../../../src/native/engine/protocol/eventual/aging.ts'
import { ITEMS_LIMIT } from '../../../../../../src/native/engine/protocol/eventual/draft.ts'
import { readItems } from '../../../../../../src/native/engine/protocol/eventual/reading.ts'
import { sizeOf } from '../../../../../campaign.ts'
import { decoded, encoded, Replicas } from './replicas.ts'

/** How many times the test lets a replica return after an absence. Long campaigns set 1,000. */
const RETURNS = sizeOf('absent-replica', 20)
const AWAY = 'n3'

function newest(text?: string): readonly EventualStep[] {
  return [{ type: 'newest', value: text === undefined ? undefined : new TextEncoder().encode(text) }]
}

function valueAt(replicas: Replicas, at: number, key: string): string | undefined {
  const [item] = readItems(replicas.site(at).replica, 'map', key, true)
  return item === undefined ? undefined : new TextDecoder().decode(item.value)
}

function countAt(replicas: Replicas, at: number, key: string): number {
  const items = readItems(replicas.site(at).replica, 'map', key, false)
  return items.reduce((sum, { count }) => sum + (count === undefined ? 0 : count.sum - count.deletedSum), 0)
}

test('a replica that was away for longer than deletions are remembered does not bring deleted keys back', {
  tags: 'long',
}, () => {
  const replicas = new Replicas(3, 1)
  for (let round = 0; round < RETURNS; round++) {
    const [gone, kept, count] = [`gone-${round}`, `kept-${round}`, `count-${round}`]
    replicas.write(replicas.random.below(3), gone, newest('old'))
    replicas.write(2, count, [{ type: 'count', path: '', by: 10 }])
    replicas.settle(5000)
    replicas.isolate(AWAY)
    replicas.write(0, gone, newest())
    replicas.write(0, count, [{ type: 'remove', path: '' }])
    replicas.write(2, kept, newest('new'))
    replicas.write(2, count, [{ type: 'count', path: '', by: 3 }])
    replicas.settle(5000)
    replicas.now += DELETION_MS
    replicas.forget()
    expect(replicas.itemsOf(0, gone)).toEqual([])
    if (replicas.random.next() < 0.3) replicas.restart(2)
    replicas.heal()
    replicas.settle(8000)
    for (const at of [0, 1, 2]) {
      const found = [valueAt(replicas, at, gone), valueAt(replicas, at, kept), countAt(replicas, at, count)]
      expect([round, at, ...found]).toEqual([round, at, undefined, 'new', 3])
    }
  }
})

test('a replica that starts from an older copy of its state loses no change of the other replicas, and its counters stay exact', () => {
  const replicas = new Replicas(3, 2)
  const count = (at: number): void => void replicas.write(at, 'count', [{ type: 'count', path: '', by: 1 }])
  for (let round = 0; round < 10; round++) count(2)
  const copy = replicas.copy(2)
  for (let round = 0; round < 20; round++) count(2)
  replicas.write(2, 'key', newest('late'))
  replicas.settle()
  replicas.restart(2, copy)
  replicas.write(2, 'other', newest('after'))
  for (let round = 0; round < 5; round++) count(2)
  replicas.settle()
  for (const at of [0, 1, 2]) {
    expect([countAt(replicas, at, 'count'), valueAt(replicas, at, 'key'), valueAt(replicas, at, 'other')]).toEqual([
      35,
      'late',
      'after',
    ])
  }
})

test('replicas forget a deletion once all of them have it, and they forget a value that has lost a conflict after a day', () => {
  const replicas = new Replicas(3, 3)
  replicas.write(0, 'deleted', newest('a'))
  replicas.write(0, 'deleted', newest())
  replicas.write(0, 'contested', newest('one'))
  replicas.now += 1
  replicas.write(1, 'contested', newest('two'))
  replicas.settle()
  replicas.forget()
  for (const at of [0, 1, 2]) {
    expect([replicas.itemsOf(at, 'deleted').length, replicas.itemsOf(at, 'contested').length]).toEqual([0, 2])
  }
  replicas.now += LOSER_MS
  replicas.forget()
  for (const at of [0, 1, 2]) {
    expect([valueAt(replicas, at, 'contested'), replicas.itemsOf(at, 'contested').length]).toEqual(['two', 1])
  }
})

test('a deletion wins over an older value, even if the replica that deletes has not seen that value yet', () => {
  const replicas = new Replicas(3, 4)
  replicas.isolate(AWAY)
  replicas.write(2, 'key', newest('old'))
  replicas.now += 1
  replicas.write(0, 'key', newest())
  replicas.now += 60_000
  replicas.forget()
  replicas.heal()
  replicas.settle()
  for (const at of [0, 1, 2]) expect(valueAt(replicas, at, 'key')).toBeUndefined()
})

test('a value from a node whose clock was hours ahead can be replaced and deleted at once', () => {
  const replicas = new Replicas(3, 9)
  replicas.now += 8 * 3_600_000
  for (const key of ['replaced', 'deleted']) replicas.write(2, key, newest('future'))
  replicas.settle(5000)
  replicas.now = 10_000
  replicas.write(0, 'replaced', newest('now'))
  replicas.write(1, 'deleted', newest())
  replicas.settle(5000)
  for (const at of [0, 1, 2])
    expect([valueAt(replicas, at, 'replaced'), valueAt(replicas, at, 'deleted')]).toEqual(['now', undefined])
})

test('if an isolated replica is connected again and goes on writing, its earlier writes still reach the others', () => {
  const replicas = new Replicas(2, 10)
  for (let round = 0; round < 20; round++) {
    replicas.isolate('n1')
    replicas.write(0, `last-${round}`, newest('value'))
    replicas.heal()
    replicas.write(0, `next-${round}`, newest('value'))
    replicas.settle(2000)
    expect([round, valueAt(replicas, 1, `last-${round}`)]).toEqual([round, 'value'])
  }
})

test('the value of a counter stays exact after a reset that some replicas have already forgotten', () => {
  const replicas = new Replicas(3, 11)
  replicas.write(0, 'count', [{ type: 'count', path: '', by: 10 }])
  replicas.settle()
  replicas.write(1, 'count', [{ type: 'remove', path: '' }])
  replicas.settle()
  replicas.forget([replicas.site(1), replicas.site(2)])
  replicas.write(0, 'count', [{ type: 'count', path: '', by: 3 }])
  replicas.settle()
  for (const at of [0, 1, 2]) expect(countAt(replicas, at, 'count')).toBe(3)
})

test('if a replica has dropped some messages for lack of room, it gets the missing changes at the next comparison', {
  tags: 'long',
}, () => {
  const replicas = new Replicas(3, 5)
  replicas.room = 2
  replicas.refused = 0.3
  for (let round = 1; round <= 15; round++) {
    for (let key = 0; key < 30; key++) replicas.write(key % 3, `key-${round}-${key}`, newest('value'))
    replicas.settle(40_000)
    for (const at of [0, 1, 2]) expect(replicas.site(at).replica.entries.sizeOf('map')).toBe(30 * round)
  }
})

test('a replica ignores a value that arrives after the deletion of that value', () => {
  const { replica } = new Replicas(1, 12).site(0)
  const { change } = new Replicas(2, 13).write(1, 'key', newest('value'))
  const { map, key, added } = decoded(change)
  replica.apply(encoded({ map, key, added: [], removed: added }), 0)
  replica.apply(change, 0)
  expect(replica.entries.sizeOf('map')).toBe(0)
})

test('two groups of replicas that meet for the first time end with all data of both, and then exchange almost nothing', {
  tags: 'long',
}, () => {
  const replicas = new Replicas(2, 6)
  replicas.isolate('n1')
  for (let key = 0; key < 4000; key++) replicas.write(key % 2, `key-${key}`, newest(`value-${key}`.repeat(10)))
  replicas.heal()
  replicas.settle()
  for (const at of [0, 1]) expect(replicas.site(at).replica.entries.sizeOf('map')).toBe(4000)
  const before = replicas.bytes
  replicas.isolate('n1')
  replicas.write(0, 'key-7', newest('changed'))
  replicas.heal()
  replicas.settle(3000)
  expect(valueAt(replicas, 1, 'key-7')).toBe('changed')
  expect(replicas.bytes - before).toBeLessThan(20_000)
})

test('if two sets are too large together, their union is kept, and then accepts only removals', {
  tags: 'long',
}, () => {
  const replicas = new Replicas(2, 7)
  const add = (at: number, from: number, until: number): void => {
    const steps = Array.from(
      { length: until - from },
      (_, index) => ({ type: 'add', path: `${from + index}\0` }) as const,
    )
    replicas.write(at, 'set', steps)
  }
  replicas.isolate('n1')
  add(0, 0, ITEMS_LIMIT * 0.7)
  add(1, ITEMS_LIMIT, ITEMS_LIMIT * 1.7)
  replicas.heal()
  replicas.settle()
  expect(replicas.itemsOf(0, 'set')).toHaveLength(ITEMS_LIMIT * 1.4)
  expect(() => add(0, -1, 0)).toThrow(`at most ${ITEMS_LIMIT} parts`)
  replicas.write(0, 'set', [{ type: 'remove', path: '5\0' }])
  expect(replicas.itemsOf(0, 'set')).toHaveLength(ITEMS_LIMIT * 1.4 - 1)
})

test('a key whose many conflicts were settled takes no more memory than a new key', () => {
  const replicas = new Replicas(2, 8)
  for (let round = 0; round < 200; round++) {
    for (const at of [0, 1]) replicas.write(at, 'key', [{ type: 'beside', value: Uint8Array.of(at, round) }])
    while (replicas.deliver());
    replicas.review()
    while (replicas.deliver());
    replicas.write(0, 'key', [{ type: 'beside', value: Uint8Array.of(9) }], replicas.itemsOf(0, 'key'))
    replicas.review()
    while (replicas.deliver());
  }
  replicas.settle()
  expect(replicas.itemsOf(1, 'key')).toHaveLength(1)
  expect(replicas.site(1).replica.seen.size).toBe(2)
})

test('a counter accepts additions however often the nodes that count have restarted', () => {
  const replicas = new Replicas(1, 14)
  const { replica } = replicas.site(0)
  const count = { sum: 1, latest: 1, deletedSum: 0, deletedLatest: 0 }
  const common = { kind: KIND.count, path: '', number: 1, stamp: 0, value: NO_BYTES, count }
  const added = Array.from({ length: ITEMS_LIMIT }, (_, at) => ({ ...common, life: at + 10 }))
  replica.apply(encoded({ map: 'map', key: 'count', added, removed: [] }), 0)
  replicas.write(0, 'count', [{ type: 'count', path: '', by: 1 }])
  expect(countAt(replicas, 0, 'count')).toBe(ITEMS_LIMIT + 1)
})

test('a replica gets ten minutes of missed writes from hints, and a lost store by comparisons', {
  tags: 'long',
}, () => {
  const replicas = new Replicas(3, 20)
  const nothing = replicas.copy(2)
  const digests = (): number =>
    new Set(replicas.sites.map(({ replica }) => replica.entries.digests.ofParts().join())).size
  replicas.isolate('n3')
  for (let second = 0; second < 600; second++) {
    replicas.write(second % 2, `key-${second}`, [{ type: 'newest', value: Uint8Array.of(1) }])
    replicas.settle(1000)
  }
  expect([digests(), replicas.repairs]).toEqual([2, 0])
  replicas.heal()
  replicas.settle(5000)
  expect(digests()).toBe(1)
  expect([replicas.repairs, replicas.hints]).toEqual([0, { stored: 1200, delivered: 1200, dropped: 0 }])
  replicas.restart(2, nothing)
  replicas.settle(5000)
  expect([digests(), replicas.site(2).replica.entries.sizeOf('map')]).toEqual([1, 600])
  expect(replicas.repairs).toBeGreaterThanOrEqual(600)
})

test('a replica sends a large amount of missing data in small steps, so that it can do other work between them', () => {
  const replicas = new Replicas(2, 15)
  replicas.isolate('n1')
  // The replica with little data begins the comparison.
  replicas.write(0, 'first', newest('value'))
  for (let key = 1; key < 400; key++) {
    replicas.write(1, `key-${key}`, [{ type: 'newest', value: new Uint8Array(10_000) }])
  }
  replicas.heal()
  replicas.review()
  let most = 0
  for (let before = replicas.bytes; replicas.deliver(); before = replicas.bytes) {
    most = Math.max(most, replicas.bytes - before)
  }
  expect(replicas.site(0).replica.entries.sizeOf('map')).toBe(400)
  expect(most).toBeLessThan(1.5 * 2 ** 20)
})
