import { expect, onTestFinished, test, vi } from 'vitest'
import { RecordMap } from '../../../../../src/native/engine/machine/key-value/frozen-memtable.ts'

test('a map of records holds more entries than one `Map` of V8 may have', () => {
  class SmallMap<Key, Value> extends Map<Key, Value> {
    override set(key: Key, value: Value): this {
      if (this.size === 4) throw new RangeError('Map maximum size exceeded')
      return super.set(key, value)
    }
  }
  onTestFinished(() => void vi.unstubAllGlobals())
  const map = new RecordMap<number>(4)
  const records = [20, 0, 1, 2, 3, 4, 5]
  vi.stubGlobal('Map', SmallMap)
  for (const record of records) map.set(record, -record)
  vi.unstubAllGlobals()
  map.delete(4)
  expect([...map].map(([record]) => record)).toEqual([0, 1, 2, 3, 5, 20])
  expect([map.get(20), map.has(4), map.has(12)]).toEqual([-20, false, false])
})
