import { expect, test, vi } from 'vitest'
import { required } from '../../../../../../src/base/assert.ts'
import { TroupeError } from '../../../../../../src/base/error.ts'
import type { GroupId } from '../../../../../../src/base/identity.ts'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import { EMPTY } from '../../../../../../src/native/engine/cluster/group/recovered-log.ts'
import { ImageFiles } from '../../../../../../src/native/engine/host/cold/image-files.ts'
import type { SnapshotHeader } from '../../../../../../src/native/engine/host/log-device.ts'
import type { BlockId } from '../../../../../../src/native/engine/records/cold-store.ts'
import { VirtualDisk, type VirtualDiskOptions } from '../../../../../../src/testing/simulation/world/disk.ts'

const STILL = { clock: { now: () => 0 }, scheduler: { defer() {} } }
const SHAPE = { slots: 16, slotBytes: 256 }
const BLOCK_BYTES = SHAPE.slots * SHAPE.slotBytes
const [ONE, TWO] = [1 as GroupId, 2 as GroupId]
const NOTHING = new Uint8Array(0)

function newDisk(options: Partial<VirtualDiskOptions> = {}): VirtualDisk {
  return new VirtualDisk({ random: new SeededRandom(1), ...options })
}

function headerAt(index: number): SnapshotHeader {
  return { position: { index, term: 1 }, chain: 7 * index, configuration: NOTHING }
}

function put({ cold }: ImageFiles, content: number): BlockId {
  return required(cold.put(new Uint8Array(BLOCK_BYTES).fill(content), SHAPE), 'room for a block')
}

/** Writes an image that alone holds two blocks. These and its frames are filled with its index. */
function write(images: ImageFiles, group: GroupId, index: number): void {
  const blocks = [put(images, index), put(images, index)]
  const draft = images.begin(group, headerAt(index))
  for (const block of blocks) {
    draft.keep(block, SHAPE)
    images.cold.delete(block)
  }
  draft.write(new Uint8Array(1000).fill(index))
  draft.finish(() => {})
}

/** Returns the index of a group's image, and checks its frames and blocks. */
function indexOf(images: ImageFiles, group: GroupId): number | undefined {
  const file = images.open(group)
  if (file === undefined) return
  const { index } = file.header.position
  expect(file.read(0, file.bytes)).toEqual(new Uint8Array(1000).fill(index))
  file.close()
  expect(images.find(group)?.blocks.map((block) => images.cold.get(block, 15, SHAPE)[255])).toEqual([index, index])
  return index
}

interface Found {
  /** The index of each group's snapshot; 0 if there is none. Default: 1. */
  readonly snapshot?: number
  /** Default: the log has the last entry of each image. */
  readonly chainAt?: (group: GroupId, index: number) => number | undefined
}

async function start(disk: VirtualDisk, { snapshot = 1, chainAt = (_, index) => 7 * index }: Found = {}) {
  const discarded: GroupId[] = []
  const images = new ImageFiles(disk, STILL, (group) => discarded.push(group))
  const stored = { header: headerAt(snapshot), bytes: 0, read: () => NOTHING, close() {} }
  const recovered = new Map([ONE, TWO].map((group) => [group, EMPTY]))
  await images.check({ recovered, chainAt }, { newest: () => (snapshot === 0 ? undefined : stored) })
  return { images, discarded }
}

/** The disk of a killed process with an image of each group. */
function diskWithImages(): VirtualDisk {
  const disk = newDisk()
  const images = new ImageFiles(disk, STILL)
  write(images, ONE, 10)
  write(images, TWO, 20)
  disk.syncDirectory()
  return disk.clone()
}

test('the next process finds an image with its blocks, and its new data does not overwrite them', async () => {
  const { images, discarded } = await start(diskWithImages())
  for (let count = 0; count < 10; count++) put(images, 99)
  expect([indexOf(images, ONE), indexOf(images, TWO), discarded]).toEqual([10, 20, []])
})

test('a new image frees the file and the blocks of the previous one, and the disk is empty after the last one', () => {
  const disk = newDisk()
  const images = new ImageFiles(disk, STILL)
  for (let index = 1; index <= 20; index++) write(images, ONE, index)
  expect(disk.list()).toEqual(['cold-0', 'image-1-20'])
  expect(disk.open('cold-0').size).toBe(4 * BLOCK_BYTES)
  images.remove(ONE)
  expect(disk.bytes).toBe(0)
})

test.each<[string, Found]>([
  ['the snapshot is newer', { snapshot: 21 }],
  ['there is no snapshot', { snapshot: 0 }],
  ['the log has lost its last entry', { chainAt: () => undefined }],
  ['the log has another entry in the place of its last one', { chainAt: () => 1 }],
])('a start deletes an image and its blocks without a warning if %s', async (_, found) => {
  const disk = diskWithImages()
  const { images, discarded } = await start(disk, found)
  expect([images.find(ONE), images.find(TWO), discarded, disk.bytes]).toEqual([undefined, undefined, [], 0])
})

test.each<[string, (disk: VirtualDisk) => void]>([
  ['a bit of its last block is wrong', (disk) => disk.flip('cold-0', 4 * BLOCK_BYTES - 1)],
  ['the cold file lacks its last byte', (disk) => disk.open('cold-0').truncate(4 * BLOCK_BYTES - 1)],
  ['the cold file ends before its blocks', (disk) => disk.open('cold-0').truncate(2 * BLOCK_BYTES)],
  ['a bit of its header is wrong', (disk) => disk.flip('image-2-20', 20)],
  ['a bit of its list of blocks is wrong', (disk) => disk.flip('image-2-20', disk.open('image-2-20').size - 12)],
  ['its file is cut', (disk) => disk.open('image-2-20').truncate(600)],
  ['its file is empty', (disk) => disk.open('image-2-20').truncate(0)],
  ['its file has the name of another index', (disk) => disk.rename('image-2-20', 'image-2-21')],
])('a start reports and deletes an image, and keeps that of another group, if %s', async (_, damage) => {
  const disk = diskWithImages()
  damage(disk)
  const { images, discarded } = await start(disk)
  put(images, 99)
  expect([indexOf(images, ONE), indexOf(images, TWO), discarded]).toEqual([10, undefined, [TWO]])
  expect(disk.list()).toEqual(['cold-0', 'image-1-10'])
})

test('a start without the cold files reports and deletes all images', async () => {
  const disk = diskWithImages()
  disk.remove('cold-0')
  const { discarded } = await start(disk)
  expect([discarded, disk.list()]).toEqual([[TWO, ONE], []])
})

test('a start does not use an old copy of an image whose blocks have other data by now', async () => {
  const disk = diskWithImages()
  const old = disk.open('image-1-10').read(0, 10_000)
  const { images: before } = await start(disk)
  before.remove(ONE)
  write(before, TWO, 30)
  disk.open('image-1-10', 0).write(0, old)
  const { images, discarded } = await start(disk.clone())
  expect([indexOf(images, ONE), indexOf(images, TWO), discarded]).toEqual([undefined, 30, [ONE]])
})

test('an image that was removed stays away after a power failure', async () => {
  for (let seed = 1; seed <= 8; seed++) {
    const disk = diskWithImages().clone({ random: new SeededRandom(seed) })
    const { images } = await start(disk)
    images.remove(ONE)
    disk.crash()
    expect(disk.reopen().list()).not.toContain('image-1-10')
  }
})

test.each(['kill', 'crash'] as const)(
  'after a %s at any step of a start and of the next image, a start finds a whole image or none, and no other files',
  { tags: 'long' },
  async (end) => {
    const found = new Set<number | undefined>()
    for (let steps = 1, isOver = false; !isOver; steps++) {
      let left = steps
      const before = (): void => {
        if (--left <= 0) throw new RangeError('the process has ended')
      }
      const disk = diskWithImages().clone({ random: new SeededRandom(steps), before })
      disk.writeBack(() => true)
      await start(disk)
        .then(({ images }) => write(images, ONE, 30))
        .catch((error: unknown) => error instanceof RangeError || Promise.reject(error))
      isOver = left > 0
      disk[end]()
      const next = disk.reopen({ random: new SeededRandom(1) })
      const { images } = await start(next)
      const index = indexOf(images, ONE)
      found.add(index)
      expect(indexOf(images, TWO)).toBe(20)
      expect(next.list()).toEqual(['cold-0', ...(index === undefined ? [] : [`image-1-${index}`]), 'image-2-20'])
    }
    // Only a power failure may lose the blocks of the new image.
    if (end === 'crash') found.add(30).delete(undefined)
    expect(found).toEqual(new Set([10, 30]))
  },
)

test('if the disk refuses any step of a new image, a whole image stays, and no block or open file is left over', () => {
  for (let steps = 1, isOver = false; !isOver; steps++) {
    let left = Number.POSITIVE_INFINITY
    const disk = newDisk({
      before: () => {
        if (--left === 0) throw new TroupeError('DISK_FAILED', 'the disk refuses')
      },
    })
    const images = new ImageFiles(disk, STILL)
    write(images, ONE, 10)
    const blocks = [put(images, 30), put(images, 30)]
    const open = vi.spyOn(disk, 'open')
    left = steps
    const draft = images.begin(ONE, headerAt(30))
    for (const block of blocks) draft.keep(block, SHAPE)
    draft.write(new Uint8Array(1000).fill(30))
    draft.finish(() => {})
    isOver = left > 0
    left = Number.POSITIVE_INFINITY
    const opened = open.mock.results.filter(({ type }) => type === 'return')
    for (const { value } of opened) expect(() => value.read(0, 1)).toThrow('is open')
    expect([draft.isOver, [10, 30].includes(indexOf(images, ONE) ?? 0)]).toEqual([true, true])
    for (const block of blocks) images.cold.delete(block)
    images.remove(ONE)
    expect([disk.open('cold-0').size, disk.list().filter((name) => name.endsWith('.partial'))]).toEqual([0, []])
  }
})

test('when the disk has no room for a block, all images and drafts give up theirs, and an open image cannot be read on', async () => {
  let capacity = Number.POSITIVE_INFINITY
  const disk = diskWithImages().clone({ random: new SeededRandom(1), capacity: () => capacity })
  const { images, discarded } = await start(disk)
  const loading = required(images.open(ONE), 'an image')
  const draft = images.begin(TWO, headerAt(30))
  capacity = disk.bytes
  expect(images.cold.put(new Uint8Array(BLOCK_BYTES), SHAPE)).toBeUndefined()
  expect([draft.isOver, disk.bytes, discarded]).toEqual([true, 0, []])
  expect(() => loading.read(0, 10)).toThrow(expect.objectContaining({ code: 'DATA_DAMAGED' }))
  put(images, 1)
})
