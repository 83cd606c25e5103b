import { expect, test, vi } from 'vitest'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import { ColdFiles } from '../../../../../../src/native/engine/host/cold/cold-files.ts'
import { catchDiskError } from '../../../../../../src/native/engine/host/disk-error.ts'
import { type BlockId, SLAB_BYTES } from '../../../../../../src/native/engine/records/cold-store.ts'
import { VirtualDisk } from '../../../../../../src/testing/simulation/world/disk.ts'

/** Reads take no time. */
const STILL = { clock: { now: () => 0 }, scheduler: { defer() {} } }
const SHAPE = { slots: 20, slotBytes: 240 }
const ROOM = 8192

function block(content: number): Uint8Array {
  return Uint8Array.from(
    { length: SHAPE.slots * SHAPE.slotBytes },
    (_, at) => content + Math.floor(at / SHAPE.slotBytes),
  )
}

function put(store: ColdFiles, content: number): BlockId {
  const id = store.put(block(content), SHAPE)
  if (id === undefined) throw new Error('the disk refuses a block')
  return id
}

test('the store for data that has left the memory returns each value of a block, and reuses the room of deleted blocks', {
  tags: 'long',
}, () => {
  const disk = new VirtualDisk({ random: new SeededRandom(1) })
  const store = new ColdFiles(disk, STILL)
  const ids = Array.from({ length: 50 }, (_, at) => put(store, at))
  const size = disk.bytes
  for (let round = 1; round < 50; round++) {
    for (const [at, id] of ids.entries()) {
      store.delete(id)
      ids[at] = put(store, at + round)
    }
  }
  expect(disk.bytes).toBe(size)
  for (const [at, id] of ids.entries()) expect(store.get(id, 7, SHAPE)).toEqual(new Uint8Array(240).fill(at + 49 + 7))
  for (const id of ids) store.delete(id)
  expect(disk.bytes).toBe(0)
})

test('the store for data that has left the memory closes the gaps of its files', () => {
  const disk = new VirtualDisk({ random: new SeededRandom(1) })
  const store = new ColdFiles(disk, STILL)
  const ids = Array.from({ length: 10 }, (_, at) => put(store, at))
  const size = disk.bytes
  const kept = [1, 7, 8]
  for (const [at, id] of ids.entries()) if (!kept.includes(at)) store.delete(id)
  store.closeGaps()
  expect(store.unusedBytes).toBe(0)
  expect(disk.bytes).toBeLessThan(size / 3)
  const blocks = [...kept.map((at) => ids[at] ?? 0), put(store, 20)]
  expect(blocks.map((id) => store.get(id, 0, SHAPE)[0])).toEqual([1, 7, 8, 20])
})

test('a block that fills a gap is written in whole pages, so that the system need not read the old ones', () => {
  const disk = new VirtualDisk({ random: new SeededRandom(1) })
  const opened = vi.spyOn(disk, 'open')
  const store = new ColdFiles(disk, STILL)
  const [first, second] = [put(store, 1), put(store, 2)]
  const write = vi.spyOn(opened.mock.results[0]?.value, 'write')
  store.delete(first)
  const third = put(store, 3)
  expect(write.mock.calls).toEqual([[0, expect.objectContaining({ length: ROOM })]])
  expect([store.get(third, 19, SHAPE)[239], store.get(second, 0, SHAPE)[0]]).toEqual([22, 2])
})

test('a pinned block stays where it is, although its table deletes it or the store moves it, until the pins are released', () => {
  const disk = new VirtualDisk({ random: new SeededRandom(1) })
  const store = new ColdFiles(disk, STILL)
  const [first = 0, deleted = 0, moved = 0] = [1, 2, 3].map((content) => put(store, content))
  const pins = store.newPins()
  for (const id of [deleted, moved]) pins.add(store.describe(id, SHAPE))
  for (const id of [first, deleted]) store.delete(id)
  store.closeGaps()
  store.delete(put(store, 9))
  const file = disk.open(disk.list()[0] ?? '')
  expect([1, 2].map((position) => file.read(position * ROOM, 1)[0])).toEqual([2, 3])
  expect(pins.staleBytes).toBe(2 * ROOM)
  pins.release()
  store.closeGaps()
  expect([disk.bytes, store.get(moved, 0, SHAPE)[0]]).toEqual([ROOM, 3])
})

test('only the damage of a pinned block is one that a restart cannot repair', () => {
  const disk = new VirtualDisk({ random: new SeededRandom(1) })
  const store = new ColdFiles(disk, STILL)
  const id = put(store, 1)
  disk.flip(disk.list()[0] ?? '', 0)
  const errorOf = (): unknown => catchDiskError(() => store.load(id, SHAPE, block(0)))
  expect(errorOf()).toMatchObject({ code: 'DISK_FAILED' })
  expect(errorOf()).toMatchObject({ details: { isInSnapshot: false } })
  store.newPins().add(store.describe(id, SHAPE))
  expect(errorOf()).toMatchObject({ details: { isInSnapshot: true } })
})

test('the store for data that has left the memory reads a value into the buffer of its caller only if it fits', () => {
  const store = new ColdFiles(new VirtualDisk({ random: new SeededRandom(1) }), STILL)
  const id = put(store, 1)
  const [enough, short] = [new Uint8Array(240), new Uint8Array(239)]
  expect(store.get(id, 3, SHAPE, enough)).toBe(enough)
  expect(enough).toEqual(new Uint8Array(240).fill(4))
  expect(store.get(id, 4, SHAPE, short)).toEqual(new Uint8Array(240).fill(5))
})

test('the store for data that has left the memory never returns a damaged value', () => {
  const disk = new VirtualDisk({ random: new SeededRandom(1) })
  const store = new ColdFiles(disk, STILL)
  const id = put(store, 1)
  const [name = ''] = disk.list()
  disk.flip(name, 240 * 5 + 100)
  expect(store.get(id, 2, SHAPE)[0]).toBe(3)
  expect(() => store.get(id, 5, SHAPE)).toThrow(expect.objectContaining({ code: 'DISK_FAILED' }))
  expect(store.get(id, 2, SHAPE)).toEqual(new Uint8Array(240).fill(3))
})

test('a value that was read from the disk stays as it is, and is not mistaken for the next one in its place', () => {
  const store = new ColdFiles(new VirtualDisk({ random: new SeededRandom(1) }), STILL)
  const id = put(store, 1)
  const first = store.get(id, 19, SHAPE)
  store.delete(id)
  expect(put(store, 100)).toBe(id)
  expect(store.get(id, 19, SHAPE)).toEqual(new Uint8Array(240).fill(119))
  expect(first).toEqual(new Uint8Array(240).fill(20))
})

test('the values of a block that are read in order need two reads of the disk, and a new block in its place has its own', () => {
  const disk = new VirtualDisk({ random: new SeededRandom(1) })
  const open = vi.spyOn(disk, 'open')
  const store = new ColdFiles(disk, STILL)
  const id = put(store, 1)
  const read = vi.spyOn(open.mock.results[0]?.value, 'read')
  const values = () => Array.from({ length: SHAPE.slots }, (_, slot) => store.get(id, slot, SHAPE)[0])
  expect(values()).toEqual(Array.from({ length: SHAPE.slots }, (_, slot) => 1 + slot))
  expect(read).toHaveBeenCalledTimes(2)
  store.delete(id)
  expect(put(store, 100)).toBe(id)
  expect(values()).toEqual(Array.from({ length: SHAPE.slots }, (_, slot) => 100 + slot))
})

test('a reader that goes back and forth between a few blocks reads each of them twice', { tags: 'long' }, () => {
  const disk = new VirtualDisk({ random: new SeededRandom(1) })
  const open = vi.spyOn(disk, 'open')
  const store = new ColdFiles(disk, STILL)
  const ids = Array.from({ length: 600 }, (_, at) => put(store, at % 200))
  const read = vi.spyOn(open.mock.results[0]?.value, 'read')
  for (let slot = 0; slot < SHAPE.slots; slot++) {
    for (let at = 0; at < 8; at++) expect(store.get(ids[at] ?? 0, slot, SHAPE)[0]).toBe(at + slot)
  }
  expect(read.mock.calls.length).toBe(2 * 8)
})

test('a reader that needs more blocks than the cache holds does not read whole blocks again and again', {
  tags: 'long',
}, () => {
  const disk = new VirtualDisk({ random: new SeededRandom(1) })
  const open = vi.spyOn(disk, 'open')
  const store = new ColdFiles(disk, STILL)
  const shape = { slots: 256, slotBytes: 256 }
  const ids = Array.from({ length: 200 }, () => store.put(new Uint8Array(65_536), shape) ?? -1)
  const read = vi.spyOn(open.mock.results[0]?.value, 'read')
  const random = new SeededRandom(2)
  for (let count = 0; count < 5000; count++) store.get(ids[random.below(20)] ?? 0, random.below(256), shape)
  const bytes = read.mock.calls.reduce((sum: number, [, length]) => sum + Number(length), 0)
  expect(bytes / 5000).toBeLessThan(2 * 1024)
})

test('neighbouring values of a block that is too large for the cache share one read', () => {
  const disk = new VirtualDisk({ random: new SeededRandom(1) })
  const open = vi.spyOn(disk, 'open')
  const store = new ColdFiles(disk, STILL)
  const shape = { slots: 2048, slotBytes: 64 }
  const putFilled = (byte: number): BlockId => store.put(new Uint8Array(2048 * 64).fill(byte), shape) ?? -1
  const id = putFilled(1)
  const read = vi.spyOn(open.mock.results[0]?.value, 'read')
  for (let slot = 0; slot < 32; slot++) expect(store.get(id, slot, shape)[0]).toBe(1)
  expect(read).toHaveBeenCalledTimes(2)
  store.delete(id)
  expect([putFilled(2), store.get(id, 31, shape)[0]]).toEqual([id, 2])
})

test('a damaged value is found although its block was read as a whole, into the memory of an intact one', () => {
  const disk = new VirtualDisk({ random: new SeededRandom(1) })
  const store = new ColdFiles(disk, STILL)
  const [damaged, intact] = [put(store, 1), put(store, 1)]
  disk.flip(disk.list()[0] ?? '', 240 * 19)
  for (let slot = 0; slot < SHAPE.slots; slot++) store.get(intact, slot, SHAPE)
  for (let slot = 0; slot < 16; slot++) expect(store.get(damaged, slot, SHAPE)[0]).toBe(1 + slot)
  for (const slot of [19, 19])
    expect(() => store.get(damaged, slot, SHAPE)).toThrow(expect.objectContaining({ code: 'DISK_FAILED' }))
})

test('on a full disk, the store for data that has left the memory refuses new blocks, returns the old ones, and goes on when there is room', () => {
  let capacity = 2 * ROOM
  const disk = new VirtualDisk({ random: new SeededRandom(1), capacity: () => capacity })
  const store = new ColdFiles(disk, STILL)
  const id = put(store, 1)
  expect([store.put(block(2), SHAPE), store.put(block(3), SHAPE)]).toEqual([expect.anything(), undefined])
  expect(store.get(id, 0, SHAPE)[0]).toBe(1)
  capacity = 100_000
  expect(store.get(put(store, 4), 0, SHAPE)[0]).toBe(4)
})

test('a node that starts deletes the files with data that had left the memory of its last run, and no others', () => {
  const disk = new VirtualDisk({ random: new SeededRandom(1) })
  put(new ColdFiles(disk, STILL), 1)
  disk.open('other', 10)
  disk.kill()
  const next = disk.reopen()
  expect(next.list()).toHaveLength(2)
  const store = new ColdFiles(next, STILL)
  store.deleteOthers()
  expect(next.list()).toEqual(['other'])
  expect(store.get(put(store, 5), 1, SHAPE)[0]).toBe(6)
})

test('a block stays on the disk until its last holder has deleted it', () => {
  const disk = new VirtualDisk({ random: new SeededRandom(1) })
  const store = new ColdFiles(disk, STILL)
  const id = put(store, 1)
  store.hold(id)
  store.delete(id)
  const other = put(store, 50)
  expect(store.get(id, 0, SHAPE)[0]).toBe(1)
  for (const block of [id, other]) store.delete(block)
  expect(disk.bytes).toBe(0)
})

test('a store that adopts a block of the previous process reuses the room before it, and gives up the room after it', () => {
  const disk = new VirtualDisk({ random: new SeededRandom(1) })
  const before = new ColdFiles(disk, STILL)
  const ids = [1, 2, 3, 4].map((content) => put(before, content))
  const kept = before.describe(ids[1] ?? 0, SHAPE)
  const store = new ColdFiles(disk.clone(), STILL)
  store.newPins().add(kept)
  store.deleteOthers()
  expect([50, 60].map((content) => store.describe(put(store, content), SHAPE).position)).toEqual([0, 2])
  const id = store.adopt(kept)
  expect([store.adopt(kept), store.get(id, 3, SHAPE)]).toEqual([id, new Uint8Array(240).fill(5)])
  expect(() => store.adopt({ ...kept, checksums: kept.checksums.toReversed() })).toThrow(/damaged/)
})

test('a node with 256 MB keeps at most 8 MiB of spare slabs, which is half of its reserve', () => {
  const { spare } = new ColdFiles(new VirtualDisk({ random: new SeededRandom(1) }), STILL, 1 / 4)
  for (let slab = 0; slab < 200; slab++) spare.keep(new Uint8Array(SLAB_BYTES))
  expect(spare.size).toBe(8 * 2 ** 20)
})
