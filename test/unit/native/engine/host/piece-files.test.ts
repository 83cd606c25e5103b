import { describe, expect, test } from 'vitest'
import { crc32 } from '../../../../../src/base/binary/crc.ts'
import { TroupeError } from '../../../../../src/base/error.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { PieceFiles } from '../../../../../src/native/engine/host/piece-files.ts'
import { VirtualDisk } from '../../../../../src/testing/simulation/world/disk.ts'
import { append, entry, group, open } from './log/scene.ts'

function content(length: number, salt = 0): Uint8Array {
  return Uint8Array.from({ length }, (_, at) => at * 7 + (at >> 8) + salt)
}

function pieceOf(upload: number, offset: number, bytes: Uint8Array) {
  return { upload, offset, length: bytes.length, crc: crc32(bytes) }
}

function diskOf(seed = 1): VirtualDisk {
  return new VirtualDisk({ random: new SeededRandom(seed) })
}

/** A log that is always durable. */
const DURABLE = { whenDurable: (task: () => void): void => task() }

describe('piece files', () => {
  test('pieces of large payloads can be read back, even if there are more payloads than the node keeps files open', () => {
    const store = new PieceFiles(diskOf(), DURABLE).of(group(1))
    const pieces = Array.from({ length: 60 }, (_, at) => ({ upload: at % 20, offset: 100 * Math.floor(at / 20) }))
    for (const { upload, offset } of pieces) {
      expect(store.put(upload, offset, content(100, upload + offset))).toBe(crc32(content(100, upload + offset)))
    }
    for (const { upload, offset } of pieces) {
      const bytes = content(100, upload + offset)
      expect(store.get(pieceOf(upload, offset, bytes))).toEqual(bytes)
    }
  })

  test('a sync that begins during another one does not end before the pieces of both are on the disk', () => {
    const ends: (() => void)[] = []
    const scheduler = { at: (_: number, end: () => void) => ({ cancel() {}, id: ends.push(end) }), defer() {} }
    const time = { clock: { now: () => 0, wallTime: () => 0 }, scheduler, syncMillis: () => 1 }
    const disk = new VirtualDisk({ random: new SeededRandom(1), time })
    const files = new PieceFiles(disk, DURABLE)
    for (const upload of [7, 8]) files.of(group(1)).put(upload, 0, content(5000))
    let isSynced = false
    files.sync(group(1), () => {})
    files.sync(group(1), () => {
      isSynced = true
    })
    while (!isSynced) ends.shift()?.()
    disk.crash()
    const store = new PieceFiles(disk.reopen(), DURABLE).of(group(1))
    for (const upload of [7, 8]) expect(store.get(pieceOf(upload, 0, content(5000)))).toEqual(content(5000))
  })

  test('a piece can be stored again after somebody has deleted the file of its payload', () => {
    const disk = diskOf()
    const files = new PieceFiles(disk, DURABLE)
    const store = files.of(group(1))
    for (const offset of [0, 100]) store.put(7, offset, content(100))
    files.close()
    disk.remove('pieces-1-7')
    store.put(7, 100, content(100))
    expect([0, 100].map((offset) => store.get(pieceOf(7, offset, content(100))))).toEqual([undefined, content(100)])
  })

  test('a damaged or missing piece of a payload is reported as missing', () => {
    const disk = diskOf()
    const store = new PieceFiles(disk, DURABLE).of(group(1))
    store.put(7, 0, content(1000))
    disk.flip('pieces-1-7', 999)
    expect(store.get(pieceOf(7, 0, content(1000)))).toBeUndefined()
    expect(store.get(pieceOf(7, 1000, content(10)))).toBeUndefined()
    expect(store.get(pieceOf(8, 0, content(10)))).toBeUndefined()
  })

  test('a piece of a payload that the disk cannot read is missing until it is written again', () => {
    let isReadable = true
    const before = (operation: string): void => {
      if (operation === 'read' && !isReadable) throw new TroupeError('DISK_FAILED', 'a sector cannot be read')
    }
    const store = new PieceFiles(new VirtualDisk({ random: new SeededRandom(1), before }), DURABLE).of(group(1))
    store.put(7, 0, content(1000))
    isReadable = false
    expect(store.get(pieceOf(7, 0, content(1000)))).toBeUndefined()
    isReadable = true
    store.put(7, 0, content(1000))
    expect(store.get(pieceOf(7, 0, content(1000)))).toEqual(content(1000))
  })

  test('pieces of payloads are removed when they are deleted, or when the recovered state does not refer to them', () => {
    const disk = diskOf()
    const files = new PieceFiles(disk, DURABLE)
    for (const upload of [1, 2, 3]) files.of(group(4)).put(upload, 0, content(10))
    files.of(group(5)).put(1, 0, content(10))
    files.of(group(4)).delete(2)
    files.of(group(4)).delete(2)
    expect(disk.list()).toEqual(['pieces-4-1', 'pieces-4-3', 'pieces-5-1'])
    disk.kill()
    const next = disk.reopen()
    const store = new PieceFiles(next, DURABLE).of(group(4))
    store.retain(new Set([3, 9]))
    expect(next.list()).toEqual(['pieces-4-3', 'pieces-5-1'])
    expect(store.get(pieceOf(3, 0, content(10)))).toEqual(content(10))
  })

  test("with durability 'os', a deleted payload keeps its file until the log is on disk", async () => {
    const disk = diskOf()
    const log = await open(disk, { durability: 'os' })
    const files = (): readonly string[] => disk.list().filter((file) => file.startsWith('pieces-'))
    const store = new PieceFiles(disk, log).of(group(1))
    for (const upload of [1, 2]) store.put(upload, 0, content(10))
    log.stage(group(1), { type: 'entries', entries: [entry(1, 1)] })
    store.retain(new Set())
    expect([store.get(pieceOf(1, 0, content(10))), files()]).toEqual([undefined, ['pieces-1-1', 'pieces-1-2']])
    store.put(2, 0, content(10))
    append(log, 1, entry(2, 1))
    expect(files()).toEqual(['pieces-1-2'])
    expect(store.get(pieceOf(2, 0, content(10)))).toEqual(content(10))
  })

  test('synced pieces of payloads survive a power failure; a sync covers only the pieces of its group', () => {
    const lost = { synced: 0, other: 0 }
    for (let seed = 1; seed <= 20; seed++) {
      const disk = diskOf(seed)
      const files = new PieceFiles(disk, DURABLE)
      // Write to more files than the store keeps open.
      for (let upload = 0; upload < 12; upload++) files.of(group(1)).put(upload, 0, content(2000, upload))
      files.of(group(2)).put(1, 0, content(2000))
      const done: (Error | undefined)[] = []
      files.sync(group(1), (error) => done.push(error))
      expect(done).toEqual([undefined])
      disk.crash()
      const after = new PieceFiles(disk.reopen(), DURABLE)
      for (let upload = 0; upload < 12; upload++) {
        const bytes = content(2000, upload)
        if (after.of(group(1)).get(pieceOf(upload, 0, bytes)) === undefined) lost.synced++
      }
      if (after.of(group(2)).get(pieceOf(1, 0, content(2000))) === undefined) lost.other++
    }
    expect(lost.synced).toBe(0)
    expect(lost.other).toBeGreaterThan(0)
  })

  test('a failed sync of the pieces of a payload is reported as DISK_FAILED', () => {
    const disk = new VirtualDisk({
      random: new SeededRandom(1),
      before: (operation) => {
        if (operation === 'sync') throw diskFailed()
      },
    })
    const files = new PieceFiles(disk, DURABLE)
    files.of(group(1)).put(1, 0, content(10))
    const errors: unknown[] = []
    files.sync(group(1), (error) => errors.push(error))
    expect(errors).toMatchObject([{ code: 'DISK_FAILED' }])
  })
})

function diskFailed(): Error {
  return new TroupeError('DISK_FAILED', 'the disk refuses to sync')
}
