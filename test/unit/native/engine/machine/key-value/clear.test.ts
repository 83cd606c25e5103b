import { expect, test } from 'vitest'
import { SHARD_LIMITS, Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { decodeChanges } from '../../../../../../src/native/format/command/change.ts'
import { anyone, applyEntry, batchOf, clearing, contents, setting } from '../operations.ts'

const WHOLE = { map: 'm', from: '', until: '' }

function apply(shard: Shard, time: number, ...commands: Uint8Array[]) {
  return applyEntry(shard, batchOf(time, commands, 3))
}

const many = (count: number) => Array.from({ length: count }, (_, at) => setting(`k${String(at).padStart(4, '0')}`, 1))

test('clearing a map deletes its keys and counts them, and later revisions are higher', () => {
  const shard = new Shard()
  apply(shard, 10, setting('b', 1), setting('a', 2))
  expect(apply(shard, 10, clearing(), clearing(), setting('a', 3, anyone, 0))).toEqual([
    { status: 'ok', revision: 2 },
    { status: 'absent', revision: 0 },
    { status: 'ok', revision: 14 },
  ])
  expect(contents(shard)).toEqual([['a', 3]])
  const { changes } = shard.changes.after(11, WHOLE, 1000)
  expect(decodeChanges(changes).map(({ type, key, revision }) => [type, key, revision])).toEqual([
    ['delete', 'a', 12],
    ['delete', 'b', 13],
    ['set', 'a', 14],
  ])
})

test('clearing a map of more than 1,000 keys ends the watches of this map, and no others', () => {
  const shard = new Shard()
  apply(shard, 1, ...many(1001))
  const before = shard.revision
  expect(shard.changes.visit(before, new Map([['m', 1]]), () => undefined)).toBe(true)
  expect(apply(shard, 1, clearing())).toEqual([{ status: 'ok', revision: 1001 }])
  expect(shard.changes.after(before, WHOLE, 1000).compacted).toBe(true)
  expect(shard.changes.visit(before, new Map([['m', 1]]), () => undefined)).toBe(false)
  expect(shard.changes.after(before, { ...WHOLE, map: 'other' }, 1000).compacted).toBe(false)
  const after = shard.revision
  apply(shard, 1, setting('a', 1))
  expect(shard.changes.after(after, WHOLE, 1000)).toMatchObject({ compacted: false, count: 1 })
})

test('a watch that has begun before a large map was cleared can never resume after the clearing', () => {
  const shard = new Shard({ ...SHARD_LIMITS, changes: 32 })
  apply(shard, 1, ...many(1001), clearing())
  const cleared = shard.revision
  for (let time = 2; time < 40; time++) {
    expect(shard.changes.after(cleared - 1, WHOLE, 1000).compacted).toBe(true)
    apply(shard, time, setting('a', time))
  }
})

test('a snapshot that was begun before a map is cleared has all its keys', () => {
  const shard = new Shard()
  apply(shard, 1, ...many(1001))
  const [digest, frozen] = [shard.digest(), shard.freeze()]
  apply(shard, 2, clearing(), setting('a', 1))
  const restored = new Shard()
  restored.restore([...frozen.chunks()])
  frozen.release()
  expect(restored.digest()).toBe(digest)
  apply(restored, 2, clearing(), setting('a', 1))
  expect(restored.digest()).toBe(shard.digest())
})

test('a map can be cleared only once all nodes support command level 3', () => {
  const shard = new Shard()
  applyEntry(shard, batchOf(1, [setting('a', 1)], 2))
  expect(applyEntry(shard, batchOf(1, [clearing()], 2))).toEqual([{ status: 'unsupported', revision: 0 }])
  expect(contents(shard)).toEqual([['a', 1]])
})
