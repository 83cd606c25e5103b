import { expect, test } from 'vitest'
import { ByteWriter } from '../../../../../src/base/binary/bytes.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import type { EventualStep } from '../../../../../src/contract/model/eventual/step.ts'
import { LogJournal } from '../../../../../src/native/engine/cluster/eventual/log-journal.ts'
import { EventualReplica, NO_JOURNAL } from '../../../../../src/native/engine/protocol/eventual/replica.ts'
import { testSeeds } from '../../../../seeds.ts'
import { received } from '../protocol/eventual/replicas.ts'
import { MemoryLocalLog } from './memory-local-log.ts'

function start(log: MemoryLocalLog, life: number): EventualReplica {
  const journal = new LogJournal(log)
  const replica = new EventualReplica(life, journal)
  journal.load(replica, 0)
  return replica
}

function write(replica: EventualReplica, key: string, step: EventualStep): Uint8Array {
  const { change } = replica.write(received({ map: 'map', key, context: [], steps: [step], shown: 0 }), {
    now: 0,
    wallTime: 1,
  })
  return change.slice()
}

function stateOf({ entries, seen, aging }: EventualReplica): unknown {
  const ranges: number[][] = []
  seen.visitRanges((...range) => void ranges.push(range))
  const items = Array.from(entries.from('map', ''), ({ key, items }) => [
    key,
    items.map(({ life, number, value, count }) => JSON.stringify([life, number, value.length, value[0], count])).sort(),
  ])
  return {
    items,
    seen: ranges.map(String).sort(),
    digests: entries.digests.ofParts().join(),
    bytes: entries.bytes,
    aging: aging.size,
  }
}

testSeeds(
  'after a restart, a replica has the same state, even if its keys changed before and while its snapshot was written',
  60,
  (seeds) => {
    for (const seed of seeds) {
      const random = new SeededRandom(seed)
      const log = new MemoryLocalLog()
      const [replica, other] = [start(log, 1), new EventualReplica(2, NO_JOURNAL)]
      const change = (times: number): void => {
        for (let left = times; left > 0; left--) {
          const key = random.below(30)
          const value = new Uint8Array(1 + random.below(40_000)).fill(left)
          const set: EventualStep = key < 5 ? { type: 'count', path: '', by: 1 } : { type: 'newest', value }
          const step: EventualStep = random.next() < 0.2 ? { type: 'newest', value: undefined } : set
          // Some changes do not reach the other replica.
          const [from, to] = random.next() < 0.5 ? [replica, other] : [other, replica]
          const bytes = write(from, `${key}`, step)
          if (random.next() < 0.8) to.apply(bytes, 0)
          if (random.next() < 0.1) replica.review(1, 1)
        }
      }
      change(60)
      log.records = []
      const snapshot: Uint8Array[] = []
      const records = log.data?.records() ?? []
      change(seed % 3 === 0 ? 0 : random.below(80))
      for (const record of records) {
        snapshot.push(record.slice())
        change(5)
      }
      log.records.unshift(...snapshot)
      expect(stateOf(start(log, 3))).toEqual(stateOf(replica))
    }
  },
)

test('a snapshot lets other work run while it omits many keys', { tags: 'long' }, () => {
  const log = new MemoryLocalLog()
  const replica = start(log, 1)
  const records = log.data?.records() ?? []
  for (let key = 0; key < 40_000; key++) write(replica, `${key}`, { type: 'newest', value: Uint8Array.of(1) })
  expect(Array.from(records, ({ length }) => length)).toEqual([0, 0, 1])
})

test('a replica stores the changes before a malformed one, and starts again', () => {
  const log = new MemoryLocalLog()
  const frame = new ByteWriter()
  frame.raw(write(new EventualReplica(2, NO_JOURNAL), 'key', { type: 'newest', value: Uint8Array.of(1) }))
  frame.u32(1000)
  expect(() => start(log, 1).apply(frame.take(), 0)).toThrow('malformed')
  expect(start(log, 3).entries.sizeOf('map')).toBe(1)
})

test('a comparison that brings nothing new writes nothing', () => {
  const log = new MemoryLocalLog()
  const replica = start(log, 1)
  write(replica, 'key', { type: 'count', path: '', by: 1 })
  const { length } = log.records
  replica.absorb(replica.seen.copy())
  expect(log.records).toHaveLength(length)
})

test('a replica that continues a life with a lost change leaves no gap that tokens would wait for', () => {
  const replica = start(new MemoryLocalLog(), 2)
  for (const number of [1, 3]) replica.caughtUp(1, number, number)
  replica.resume(1)
  expect(replica.seen.covers({ life: 1, number: replica.number })).toBe(true)
})
