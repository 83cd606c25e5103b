import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import { REMOVED_KEEP_MICROS, Removals } from '../../../../../../src/native/engine/machine/queue/removals.ts'

test('a shard knows each removal of a large purge with few ids, also after a snapshot, and forgets them later', () => {
  const removals = new Removals()
  removals.add('other', 5, 0)
  for (let id = 10; id < 50_000; id += 2) removals.add('jobs', id, 1)
  const loaded = new Removals()
  const names: string[] = []
  const sections = removals.freeze((queue) => {
    names.push(queue)
    return new ByteWriter()
  })
  for (const [at, section] of sections.entries()) loaded.load(names[at] ?? '', new ByteReader(section), 0)
  expect(sections[1]?.length).toBeLessThan(40_000)
  expect([10, 25_000, 49_998, 49_997].map((id) => loaded.has('jobs', id))).toEqual([true, true, true, false])
  expect([5, 4].map((id) => loaded.has('other', id))).toEqual([true, false])
  loaded.advance(REMOVED_KEEP_MICROS)
  expect([loaded.has('other', 5), loaded.has('jobs', 10)]).toEqual([false, true])
})
