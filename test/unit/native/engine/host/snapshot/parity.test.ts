import { expect, test } from 'vitest'
import { PAGE_BYTES } from '../../../../../../src/native/engine/host/cold/blocks.ts'
import { toPromise } from '../../../../../../src/native/engine/host/port.ts'
import { SnapshotFiles } from '../../../../../../src/native/engine/host/snapshot/snapshot-files.ts'
import { group, virtualDisk } from '../log/scene.ts'

/** Writes a snapshot with a parity. Returns its number of pages, and a reader that first destroys some. */
async function written(length: number) {
  const disk = virtualDisk()
  const content = Buffer.from(Uint8Array.from({ length }, (_, at) => at % 251))
  const files = Object.assign(new SnapshotFiles(disk), { needsParity: () => true })
  const writer = files.begin(group(1), { position: { index: 3, term: 1 }, chain: 0, configuration: new Uint8Array(0) })
  writer.write(content)
  await toPromise((done) => writer.finish(done))
  const [name = ''] = disk.list()
  const isWholeWithout = (...pages: readonly number[]): boolean => {
    const copy = disk.clone()
    for (const page of pages) copy.open(name).write(page * PAGE_BYTES, new Uint8Array(PAGE_BYTES))
    return content.equals(new SnapshotFiles(copy).newest(group(1))?.read(0, length) ?? new Uint8Array(0))
  }
  return { pages: disk.open(name).size / PAGE_BYTES, isWholeWithout }
}

test.each([10, 261_616, 261_617])(
  'a snapshot of %i bytes survives the loss of any one page',
  { tags: 'long' },
  async (length) => {
    const { pages, isWholeWithout } = await written(length)
    expect([...Array(pages).keys()].filter((page) => !isWholeWithout(page))).toEqual([])
  },
)

test('a snapshot survives the loss of one page in each stripe, and reports two in the same one', async () => {
  const { isWholeWithout } = await written(400_000)
  expect(isWholeWithout(3, 90)).toBe(true)
  expect(() => isWholeWithout(3, 40)).toThrow(expect.objectContaining({ code: 'DATA_DAMAGED' }))
})
