import { describe, expect, test } from 'vitest'
import { isTroupeError, TroupeError } from '../../../../../../src/base/error.ts'
import { FIRST_BYTES } from '../../../../../../src/native/engine/host/log/segments.ts'
import type { LogDevice } from '../../../../../../src/native/engine/host/log-device.ts'
import type { VirtualDisk } from '../../../../../../src/testing/simulation/world/disk.ts'
import { append, commit, contents, entry, group, node, open, virtualDisk } from './scene.ts'

describe('a write-ahead log', () => {
  test('committed writes are in the write-ahead log after a restart', async () => {
    const disk = virtualDisk()
    const log = await open(disk)
    log.stage(group(1), { type: 'hard-state', term: 3, vote: node('n2') })
    log.stage(group(1), { type: 'entries', entries: [entry(1, 3), entry(2, 3)] })
    log.stage(group(7), { type: 'entries', entries: [{ ...entry(1, 1), kind: 'configuration' }] })
    expect(commit(log)).toBeUndefined()
    disk.crash()
    const again = await open(disk.reopen())
    expect(again.recovered.get(group(1))).toEqual({
      term: 3,
      vote: 'n2',
      start: { index: 0, term: 0 },
      log: [
        { term: 3, size: 3 },
        { term: 3, size: 3 },
      ],
      configurations: [],
    })
    expect(again.recovered.get(group(7))?.configurations).toEqual([1])
    expect(contents(again, 1)).toEqual(['1@3', '2@3'])
    expect(again.entries(group(7), { from: 1, until: 2, bytes: 0 })[0]?.kind).toBe('configuration')
    expect(again.chainAt(group(1), 2)).toBe(log.chainAt(group(1), 2))
  })

  test('a recovered log has one object for all entries of the same size and term, so that a long log needs little memory', async () => {
    const disk = virtualDisk()
    append(await open(disk), 1, entry(1, 1), entry(2, 1, 'longer'), entry(3, 1), entry(4, 2), entry(5, 2))
    disk.crash()
    const entries = (await open(disk.reopen())).recovered.get(group(1))?.log ?? []
    expect(entries.map(({ term }) => term)).toEqual([1, 1, 1, 2, 2])
    expect(new Set(entries).size).toBe(3)
  })

  test('writes to the log that were not committed are lost when the process ends', async () => {
    const disk = virtualDisk()
    const log = await open(disk)
    append(log, 1, entry(1, 1))
    log.stage(group(1), { type: 'entries', entries: [entry(2, 1)] })
    expect(log.isDirty).toBe(true)
    expect(contents(log, 1)).toEqual(['1@1', '2@1'])
    disk.crash()
    expect(contents(await open(disk.reopen()), 1)).toEqual(['1@1'])
  })

  test('when an entry is written to the log at an index that exists, it replaces that entry and all later ones', async () => {
    const disk = virtualDisk()
    const log = await open(disk)
    append(log, 1, entry(1, 1), entry(2, 1), entry(3, 1))
    append(log, 1, entry(2, 2))
    expect(contents(log, 1)).toEqual(['1@1', '2@2'])
    disk.crash()
    const again = await open(disk.reopen())
    expect(contents(again, 1)).toEqual(['1@1', '2@2'])
    expect(again.chainAt(group(1), 2)).toBe(log.chainAt(group(1), 2))
  })

  test('entries that are no longer cached are read from their segments', async () => {
    const log = await open(virtualDisk(), { cacheBytes: 100 })
    for (let index = 1; index <= 500; index++) append(log, 1, entry(index, 1))
    expect(contents(log, 1)).toEqual(Array.from({ length: 500 }, (_, at) => `${at + 1}@1`))
  })

  test('`entries` returns at most the requested number of bytes, but at least one entry', async () => {
    const log = await open(virtualDisk())
    append(log, 1, entry(1, 1, 'x'.repeat(100)), entry(2, 1, 'y'.repeat(100)), entry(3, 1, 'z'))
    const range = { from: 1, until: 4 }
    expect(log.entries(group(1), { ...range, bytes: 10 })).toHaveLength(1)
    expect(log.entries(group(1), { ...range, bytes: 200 })).toHaveLength(2)
    expect(log.entries(group(1), { ...range, bytes: 201 })).toHaveLength(3)
  })

  test('the log starts after an installed snapshot and continues its hash chain', async () => {
    const disk = virtualDisk()
    const log = await open(disk)
    append(log, 1, entry(1, 1), entry(2, 1))
    log.stage(group(1), { type: 'snapshot', position: { index: 50, term: 4 }, chain: 12345 })
    append(log, 1, entry(51, 4))
    disk.crash()
    const again = await open(disk.reopen())
    expect(again.recovered.get(group(1))).toMatchObject({ start: { index: 50, term: 4 }, log: [{ term: 4, size: 4 }] })
    expect(again.chainAt(group(1), 50)).toBe(12345)
    expect(again.chainAt(group(1), 49)).toBeUndefined()
    expect(contents(again, 1, 50)).toEqual(['51@4'])
  })

  test('a batch of log entries may be larger than a segment file of the log', async () => {
    const disk = virtualDisk()
    const log = await open(disk)
    append(log, 1, entry(1, 1, 'x'.repeat(50_000)), entry(2, 1))
    append(log, 1, entry(3, 1))
    disk.crash()
    expect((await open(disk.reopen())).recovered.get(group(1))?.log.map(({ size }) => size)).toEqual([50_000, 3, 3])
  })

  test('a log asks for no snapshot while it wastes no more bytes than its caller allows', async () => {
    const log = await open(virtualDisk(), { limitBytes: 64 * 1024 })
    append(log, 2, entry(1, 1))
    for (let index = 1; index <= 1000; index++) append(log, 1, entry(index, 1))
    log.compact(group(1), { index: 1000, term: 1 })
    expect(log.groupsToCompact(64 * 1024)).toEqual([2])
    expect(log.groupsToCompact(64 * 1024 * 1024)).toEqual([])
  })

  test('log files whose entries are no longer needed are reused, and a restarted node reads the log from the others', async () => {
    const disk = virtualDisk()
    const log = await open(disk, { limitBytes: 64 * 1024 })
    append(log, 2, entry(1, 1))
    for (let index = 1; index <= 1000; index++) {
      append(log, 1, entry(index, 1))
      for (const id of log.groupsToCompact()) log.compact(id, { index: id === 2 ? 1 : index - 10, term: 1 })
    }
    const segments = disk.list().filter((name) => name.startsWith('log-'))
    expect(segments.length).toBeLessThan(8)
    disk.crash()
    const again = await open(disk.reopen())
    const start = again.recovered.get(group(1))?.start.index ?? 0
    expect(start).toBeGreaterThan(800)
    expect(contents(again, 1, start).at(-1)).toBe('1000@1')
    expect(again.recovered.get(group(2))).toMatchObject({ start: { index: 1, term: 1 }, log: [] })
  })

  test('a log can be closed after a bug has ended a commit, so that its node can report the error', async () => {
    let isBroken = false
    const before = (): void => {
      if (isBroken) throw new TypeError('a bug')
    }
    const log = await open(virtualDisk({ before }))
    isBroken = true
    expect(() => append(log, 1, entry(1, 1))).toThrow('a bug')
    let isClosed = false
    log.close(() => {
      isClosed = true
    })
    expect(isClosed).toBe(true)
  })

  test('the old content of a reused log file does not count as a torn write', { tags: 'long' }, async () => {
    const disk = virtualDisk()
    const log = await open(disk)
    const told: unknown[] = []
    for (let index = 1; index <= 150; index++) {
      if (index > 1) log.compact(group(1), { index: index - 1, term: 1 })
      append(log, 1, entry(index, 1))
      await open(disk.clone(), { dropped: (tail) => told.push(tail) })
    }
    expect(told).toEqual([])
  })

  test('a busy log reuses up to eight files that became free together, and keeps only one after a rest', async () => {
    const disk = virtualDisk()
    const log = await open(disk)
    const files = (): number => disk.list().filter((name) => name.startsWith('log-')).length
    let index = 0
    const fill = (): void => {
      for (let count = 0; count < 12; count++) append(log, 1, entry(++index, 1, 'x'.repeat(3000)))
    }
    for (let count = 0; count < 5; count++) fill()
    log.compact(group(1), { index, term: 1 })
    commit(log)
    const kept = files()
    expect(kept).toBe(9)
    fill()
    expect(files()).toBe(kept)
    expect(contents(await open(disk.clone()), 1, index - 12)).toHaveLength(12)
    log.compact(group(1), { index, term: 1 })
    commit(log)
    for (const now of [1000, 20_999]) log.review?.(now)
    expect(files()).toBe(kept)
    log.review?.(21_000)
    expect(files()).toBe(2)
    fill()
    expect(contents(await open(disk.clone()), 1, index - 12)).toHaveLength(12)
  })

  test('a busy log prepares its next large file in a pause', { tags: 'long' }, async () => {
    const disk = virtualDisk()
    const log = await open(disk, { segmentBytes: 6 * FIRST_BYTES })
    const files = (): number => disk.list().filter((name) => name.startsWith('log-')).length
    for (let index = 1; index <= 22; index++) {
      append(log, 1, entry(index, 1, 'x'.repeat(1_000_000)))
      log.review?.(index)
      log.review?.(index)
    }
    expect(files()).toBe(3)
    for (const now of [1000, 2000]) log.review?.(now)
    expect(files()).toBe(4)
  })

  /** Opens a log, and gives it eight spare files. */
  async function withSpares(disk: VirtualDisk): Promise<LogDevice> {
    const log = await open(disk)
    for (let index = 1; index <= 60; index++) append(log, 1, entry(index, 1, 'x'.repeat(3000)))
    log.compact(group(1), { index: 59, term: 1 })
    commit(log)
    return log
  }

  test.each([10, 20_000])(
    'a log starts on a full disk if it can delete spare files, also after an entry of %i bytes',
    async (bytes) => {
      let capacity = Number.POSITIVE_INFINITY
      const disk = virtualDisk({ capacity: () => capacity })
      append(await withSpares(disk), 1, entry(61, 1, 'x'.repeat(bytes)))
      capacity = disk.bytes
      disk.kill()
      expect(contents(await open(disk.reopen()), 1, 59)).toHaveLength(2)
    },
  )

  test('a log fails if it cannot delete a spare file while a commit is under way', async () => {
    const disk = virtualDisk()
    let duringSync = (): void => {}
    const openAppended = disk.openAppended.bind(disk)
    disk.openAppended = (name) => {
      const file = openAppended(name)
      const sync = file.sync.bind(file)
      file.sync = (done) => {
        duringSync()
        sync(done)
      }
      return file
    }
    const log = await withSpares(disk)
    const error = new TroupeError('DISK_FAILED', 'the disk has failed')
    disk.remove = () => {
      throw error
    }
    duringSync = () => {
      for (const now of [0, 30_000]) log.review?.(now)
    }
    expect(append(log, 1, entry(61, 1))).toBe(error)
  })

  test('the files of a log grow in steps after a start, so that a new node fills few zeros', {
    tags: 'long',
  }, async () => {
    const disk = virtualDisk()
    const log = await open(disk, { segmentBytes: 8 * FIRST_BYTES })
    for (let index = 1; index <= 7; index++) append(log, 1, entry(index, 1, 'x'.repeat(FIRST_BYTES / 4)))
    const segments = disk.list().filter((name) => name.startsWith('log-'))
    expect(segments.map((name) => disk.open(name).size / FIRST_BYTES)).toEqual([1, 4, 8])
  })

  test('a log lets the disk prepare its next file at the pace of its own writes', async () => {
    const disk = virtualDisk()
    let dueBytes: (() => number) | undefined
    disk.prepare = (_name, _bytes, _ready, due?: () => number) => {
      dueBytes = due
    }
    const log = await open(disk, { segmentBytes: 64_000 })
    const due = Array.from({ length: 9 }, (_, at) => {
      append(log, 1, entry(at + 1, 1, 'x'.repeat(7000)))
      return dueBytes && Math.min(10, Math.round(dueBytes() / 6400))
    })
    expect(due).toEqual([undefined, undefined, undefined, undefined, 2, 5, 8, 10, 10])
  })

  test('a log whose next file is not prepared in time continues in a small file, so that writes hardly wait', async () => {
    const disk = virtualDisk()
    disk.prepare = () => {}
    const log = await open(disk, { segmentBytes: 16 * FIRST_BYTES })
    for (let index = 1; index <= 6; index++) append(log, 1, entry(index, 1, 'x'.repeat(FIRST_BYTES / 4)))
    const segments = disk.list().filter((name) => name.startsWith('log-'))
    expect(segments.map((name) => disk.open(name).size)).toEqual([FIRST_BYTES, FIRST_BYTES])
    disk.crash()
    expect(contents(await open(disk.reopen(), { segmentBytes: 16 * FIRST_BYTES }), 1)).toHaveLength(6)
  })

  test('if the disk has no room to prepare the next log file, the log tries that only once for each file', async () => {
    let prepared = 0
    const disk = virtualDisk({
      before: (operation) => {
        if (operation !== 'prepare') return
        prepared++
        throw new TroupeError('DISK_FAILED', 'ENOSPC')
      },
    })
    const log = await open(disk)
    for (let index = 1; index <= 200; index++) expect(append(log, 1, entry(index, 1))).toBeUndefined()
    const segments = disk.list().filter((name) => name.startsWith('log-'))
    expect(segments.length).toBeGreaterThan(5)
    expect(prepared).toBeLessThanOrEqual(segments.length)
    expect(contents(await open(disk.clone()), 1)).toHaveLength(200)
  })

  test('after one disk error, every further commit of the log fails', async () => {
    let refuse = false
    let syncs = 0
    const disk = virtualDisk({
      before: (operation) => {
        if (operation !== 'sync') return
        syncs++
        if (refuse) throw new TroupeError('DISK_FAILED', 'EIO')
      },
    })
    const log = await open(disk)
    append(log, 1, entry(1, 1))
    refuse = true
    expect(isTroupeError(append(log, 1, entry(2, 1)), 'DISK_FAILED')).toBe(true)
    refuse = false
    const tries = syncs
    expect(isTroupeError(append(log, 1, entry(3, 1)), 'DISK_FAILED')).toBe(true)
    expect(syncs).toBe(tries)
  })

  test('the log keeps all entries over ten restarts with writes in between', async () => {
    let disk = virtualDisk()
    for (let round = 0; round < 10; round++) {
      const log = await open(disk)
      expect(contents(log, 1)).toHaveLength(round * 2)
      append(log, 1, entry(round * 2 + 1, 1), entry(round * 2 + 2, 1))
      if (round % 2 === 0) log.close()
      disk.crash()
      disk = disk.reopen()
    }
  })
})
