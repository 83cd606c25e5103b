import { expect, test } from 'vitest'
import { required } from '../../../../../../src/base/assert.ts'
import { Scrubber } from '../../../../../../src/native/engine/cluster/snapshot/scrubber.ts'
import { SnapshotFiles } from '../../../../../../src/native/engine/host/snapshot/snapshot-files.ts'
import { EventQueue } from '../../../../../../src/testing/simulation/world/event-queue.ts'
import { append, entry, group, open, virtualDisk } from '../../host/log/scene.ts'

const DAY_MS = 24 * 3_600_000

test('a node reads its log and snapshots once a day, at most 1 MiB a second, and reports damage in each group', {
  tags: 'long',
}, async () => {
  const disk = virtualDisk()
  const log = await open(disk, { segmentBytes: 4 * 1024 * 1024, cacheBytes: 0 })
  for (let index = 1; index <= 30; index++) append(log, 1, entry(index, 1, 'x'.repeat(100_000)))
  append(log, 2, entry(1, 1, 'the entry that the disk damages'))
  const store = new SnapshotFiles(disk)
  const writer = store.begin(group(3), { position: { index: 1, term: 1 }, chain: 0, configuration: new Uint8Array(0) })
  writer.write(new Uint8Array(200_000))
  writer.finish(() => {})
  const time = new EventQueue()
  const found: unknown[] = []
  let read = 0
  const scrubber = new Scrubber({
    clock: time,
    scheduler: time,
    log: {
      verify: (id, from, bytes) => {
        read += bytes
        return log.verify(id, from, bytes)
      },
    },
    snapshots: store,
    guard: (task) => task(),
    damaged: (id, error) => found.push([id, error.details.file]),
  })
  const groups = [1, 2, 3].map(group)
  const pass = (ms: number): void => {
    for (const end = time.now() + ms; time.now() < end;) {
      const before = read
      scrubber.review(groups)
      const next = time.now() + 1000
      time.at(next, () => {})
      while (time.step(next));
      expect(read - before).toBeLessThanOrEqual(1024 * 1024)
    }
  }
  pass(3_700_000)
  expect([found, read >= 30 * 64 * 1024]).toEqual([[], true])
  const file = required(
    disk
      .list()
      .find((name) => name.startsWith('log-') && Buffer.from(disk.open(name).read(0, 9e9)).includes('the disk')),
    'the segment with the entry',
  )
  disk.flip(file, Buffer.from(disk.open(file).read(0, 9e9)).indexOf('the disk'))
  disk.flip('snapshot-3-0000000000000001', 150_000)
  pass(DAY_MS)
  expect(found).toEqual([
    [2, file],
    [3, 'snapshot-3-0000000000000001'],
  ])
})
