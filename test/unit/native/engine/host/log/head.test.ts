import { expect, test } from 'vitest'
import { append, commit, contents, entry, group, node, open, virtualDisk } from './scene.ts'

const SECTOR = 512

test('a log that was closed and then lost its last entries is refused, and one that lost only its end mark is accepted', async () => {
  const disk = virtualDisk()
  const log = await open(disk)
  for (let index = 1; index <= 3; index++) append(log, 1, entry(index, 1))
  log.close()
  disk.kill()
  const closed = disk.reopen()
  const name = closed.list().findLast((file) => file.startsWith('log-')) ?? ''
  const bytes = closed.open(name).read(0, closed.open(name).size)
  const marker = Math.floor(bytes.findLastIndex((byte) => byte !== 0) / SECTOR) * SECTOR
  const unmarked = closed.clone()
  unmarked.open(name).write(0, bytes.slice().fill(0, marker))
  expect(contents(await open(unmarked), 1)).toEqual(['1@1', '2@1', '3@1'])
  closed.open(name).write(0, bytes.slice().fill(0, marker - SECTOR))
  await expect(open(closed)).rejects.toMatchObject({
    code: 'DATA_DAMAGED',
    details: { file: name, offset: marker - SECTOR },
  })
})

test('a stored vote can still be read after damage to its log batch, and after damage to the marker that follows', async () => {
  const disk = virtualDisk()
  const log = await open(disk)
  append(log, 1, entry(1, 1))
  log.stage(group(1), { type: 'hard-state', term: 5, vote: node('n2') })
  commit(log)
  disk.kill()
  const name =
    disk
      .reopen()
      .list()
      .findLast((file) => file.startsWith('log-')) ?? ''
  const { size } = disk.reopen().open(name)
  const marker =
    Math.floor(
      disk
        .reopen()
        .open(name)
        .read(0, size)
        .findLastIndex((byte) => byte !== 0) / SECTOR,
    ) * SECTOR
  for (const sector of [marker - SECTOR, marker]) {
    const damaged = disk.reopen().clone()
    damaged.flip(name, sector + 70)
    const found = await open(damaged, { salt: 2, accept: async () => {} })
    expect(found.recovered.get(group(1))).toMatchObject({ term: 5, vote: 'n2' })
  }
})
