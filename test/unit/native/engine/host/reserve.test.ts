import { expect, test } from 'vitest'
import type { GroupId } from '../../../../../src/base/identity.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { catchLackOfRoom, lacksRoom } from '../../../../../src/native/engine/host/disk-error.ts'
import { openLog } from '../../../../../src/native/engine/host/log/write-ahead-log.ts'
import { PieceFiles } from '../../../../../src/native/engine/host/piece-files.ts'
import { toPromise } from '../../../../../src/native/engine/host/port.ts'
import { Reserve } from '../../../../../src/native/engine/host/reserve.ts'
import { SnapshotFiles } from '../../../../../src/native/engine/host/snapshot/snapshot-files.ts'
import { VirtualDisk } from '../../../../../src/testing/simulation/world/disk.ts'

const KB = 1024
const GROUP = 1 as GroupId
const HEADER = { position: { index: 1, term: 1 }, chain: 0, configuration: new Uint8Array(0) }

/** A disk of 1 MiB with a reserve of 128 KiB. `leave` lets another program take all but so many bytes. */
function setUp(): { disk: VirtualDisk; reserve: Reserve; leave: (bytes: number) => void } {
  let capacity = 1024 * KB
  const disk = new VirtualDisk({ random: new SeededRandom(1), capacity: () => capacity, totalBytes: 1024 * KB })
  const reserve = new Reserve(disk)
  reserve.hold(128 * KB)
  const leave = (bytes: number): void => {
    capacity = disk.bytes + bytes
  }
  return { disk, reserve, leave }
}

const errorOf = (task: (done: (error: Error | undefined) => void) => void): Promise<unknown> =>
  toPromise(task).catch((error) => error)

test('a write on a full disk gets its room from the reserve, which takes it back as soon as the file is removed', () => {
  const { reserve, leave } = setUp()
  const disk = reserve.diskFor('log')
  leave(0)
  disk.open('file', 0).write(0, new Uint8Array(100 * KB))
  expect(reserve.bytes).toBeLessThanOrEqual(28 * KB)
  disk.remove('file')
  expect(reserve.bytes).toBe(128 * KB)
})

test('a write that is larger than the reserve leaves it whole', () => {
  const { reserve, leave } = setUp()
  leave(0)
  expect(catchLackOfRoom(() => reserve.diskFor('log').open('file', 200 * KB))).toBeDefined()
  expect(reserve.bytes).toBe(128 * KB)
})

test('a snapshot without room is abandoned, and leaves the rest of the reserve to the log', async () => {
  const { disk, reserve, leave } = setUp()
  leave(0)
  const writer = new SnapshotFiles(reserve.diskFor('snapshots')).begin(GROUP, HEADER)
  for (let at = 0; at < 10; at++) writer.write(new Uint8Array(30 * KB))
  expect(lacksRoom(await errorOf((done) => writer.finish(done)))).toBe(true)
  expect(disk.list().filter((name) => name.startsWith('snapshot'))).toEqual([])
  expect(reserve.bytes).toBe(128 * KB)
})

test('a piece of a large payload without room stays readable, and no sync succeeds before it is on the disk', async () => {
  const { disk, reserve, leave } = setUp()
  const pieces = new PieceFiles(reserve.diskFor('pieces'), { whenDurable() {} })
  const bytes = new Uint8Array(200 * KB).fill(7)
  leave(0)
  const piece = { upload: 1, offset: 0, length: bytes.length, crc: pieces.of(GROUP).put(1, 0, bytes) }
  expect(pieces.of(GROUP).get(piece)?.length).toBe(bytes.length)
  expect(lacksRoom(await errorOf((done) => pieces.sync(GROUP, done)))).toBe(true)
  leave(300 * KB)
  await toPromise((done) => pieces.sync(GROUP, done))
  expect(new PieceFiles(disk, { whenDurable() {} }).of(GROUP).get(piece)?.length).toBe(bytes.length)
})

test('a log deletes its spare files when a snapshot may need their room', async () => {
  const { disk, reserve } = setUp()
  const log = await openLog({ disk: reserve.diskFor('log'), reserve, durability: 'disk', salt: 1 })
  const segments = (): number => disk.list().filter((name) => name.startsWith('log-')).length
  const entry = { index: 1, term: 1, kind: 'command', payload: new Uint8Array(20 * KB) } as const
  log.stage(GROUP, { type: 'entries', entries: [entry] })
  await toPromise((done) => log.commit(done))
  log.review?.(0)
  expect(segments()).toBe(2)
  reserve.leave(100 * KB)
  log.review?.(0)
  expect(segments()).toBe(1)
})

test('a file that waits for a commit of the log gets one, even if nothing is written and commits need no sync', async () => {
  const { reserve } = setUp()
  const log = await openLog({ disk: reserve.diskFor('log'), reserve, durability: 'os', salt: 1 })
  let isCalled = false
  log.whenDurable(() => {
    isCalled = true
  })
  log.review?.(0)
  await toPromise((done) => log.commit(done))
  expect(isCalled).toBe(true)
})
