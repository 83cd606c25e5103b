import { expect, test } from 'vitest'
import { ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import { intervalOf } from '../../../../../../src/base/key/key-interval.ts'
import { SHARD_LIMITS, Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import type { MapKey } from '../../../../../../src/native/engine/machine/table/leader-view.ts'
import { COMMAND, decodePage, encodeScan, encodeSet } from '../../../../../../src/native/format/command/command.ts'
import { MemoryCold } from '../../records/cold.ts'
import { apply, command } from '../operations.ts'

const KEYS = Array.from({ length: 300 }, (_, at) => `k${1000 + at}`)

function coldShard(evictedBytes = Number.POSITIVE_INFINITY) {
  const cold = new MemoryCold()
  const shard = new Shard(SHARD_LIMITS, undefined, undefined, cold)
  const set = (key: string): Uint8Array =>
    command(COMMAND.set, (writer) => encodeSet(writer, { map: 'm', key, value: Buffer.from(key.repeat(50)) }))
  apply(shard, 1, ...KEYS.map(set))
  shard.evict(evictedBytes)
  return { cold, shard }
}

test.for([
  { reverse: false, readsLeft: 0 },
  { reverse: false, readsLeft: 20 },
  { reverse: true, readsLeft: 0 },
  { reverse: true, readsLeft: 20 },
])(
  'a scan that may wait for $readsLeft reads has short pages with all keys (reverse: $reverse)',
  ({ reverse, readsLeft }) => {
    const { cold, shard } = coldShard()
    const found: string[] = []
    let bounds: { from: string; until: string } | undefined = { from: '', until: '' }
    while (bounds !== undefined) {
      cold.readsLeft = readsLeft
      const query = new ByteWriter()
      encodeScan(query, { map: 'm', ...bounds, reverse, limit: 1000, byteLimit: 1_000_000 })
      const { entries, next } = decodePage(shard.query(query.take()))
      expect(entries.length).toBeLessThanOrEqual(readsLeft + 1)
      for (const { value } of entries) found.push(Buffer.from(value).toString())
      bounds = next === undefined ? undefined : { ...bounds, [reverse ? 'until' : 'from']: next }
    }
    expect(found).toEqual((reverse ? KEYS.toReversed() : KEYS).map((key) => key.repeat(50)))
  },
)

test('a scan of values in memory has a whole page, however long other reads have waited for the disk', () => {
  const { cold, shard } = coldShard(0)
  cold.readsLeft = -100
  const query = new ByteWriter()
  encodeScan(query, { map: 'm', from: '', until: '', reverse: false, limit: 1000, byteLimit: 1_000_000 })
  expect(decodePage(shard.query(query.take())).entries).toHaveLength(KEYS.length)
})

test('a move that waits for the disk copies the same records in smaller portions', () => {
  const { cold, shard } = coldShard()
  const { intervals } = shard.view
  const all = intervalOf('m', '', '')
  const whole = intervals.read(all).records
  const portions: Uint8Array[] = []
  let start: MapKey | undefined
  do {
    cold.readsLeft = 9
    const { records, next } = intervals.read(all, start)
    portions.push(records)
    start = next
  } while (start !== undefined)
  expect(portions.length).toBeGreaterThanOrEqual(30)
  expect(Buffer.concat(portions).equals(whole)).toBe(true)
})

test('a move that has waited long for the disk still copies one changed key, and does not take it for a deleted one', () => {
  const { cold, shard } = coldShard()
  const keys = KEYS.map((key) => ({ map: 'm', key }))
  const first = coldShard().shard.view.intervals.readKeys(keys.slice(0, 1))
  cold.readsLeft = 0
  expect(shard.view.intervals.readKeys(keys)).toEqual(first)
})
