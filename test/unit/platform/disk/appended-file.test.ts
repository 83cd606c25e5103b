import { mkdtempSync, readdirSync, readFileSync, readlinkSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { performance } from 'node:perf_hooks'
import * as fc from 'fast-check'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import type { DiskFile, Done } from '../../../../src/native/engine/host/port.ts'
import { AppendedFile } from '../../../../src/platform/disk/appended-file.ts'
import { DIRECT } from '../../../../src/platform/disk/direct-file.ts'
import { type DirectoryDisk, openDirectory } from '../../../../src/platform/disk/disk.ts'
import { type SyncPlace, Syncs } from '../../../../src/platform/disk/syncs.ts'
import { testRuns } from '../../../seeds.ts'

const PAGE = 4096
const MEBIBYTE = 1024 * 1024

let directory: string
let disk: DirectoryDisk

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-appended-'))
})

afterEach(() => {
  vi.restoreAllMocks()
  disk.close()
  rmSync(directory, { recursive: true, force: true })
})

/** An appended file filled with ones, so that zeros written by `write` are visible. */
function appended(sync: SyncPlace, bytes: number): DiskFile {
  disk = openDirectory(directory, { sync })
  const file = disk.open('log', bytes)
  file.write(0, new Uint8Array(bytes).fill(1))
  file.close()
  return disk.openAppended('log')
}

function synced(file: DiskFile): Promise<Error | undefined> {
  return new Promise((resolve) => file.sync(resolve))
}

/** The flags of each descriptor that this process has open for the file. */
function flagsOf(name: string): number[] {
  const path = join(directory, name)
  return readdirSync('/proc/self/fd')
    .filter((fd) => linkOf(fd) === path)
    .map((fd) => Number.parseInt(/flags:\s+(\d+)/.exec(readFileSync(`/proc/self/fdinfo/${fd}`, 'utf8'))?.[1] ?? '', 8))
}

function linkOf(fd: string): string | undefined {
  try {
    return readlinkSync(`/proc/self/fd/${fd}`)
  } catch {
    return
  }
}

describe.each(['engine', 'thread'] as const)("an appended file with sync in '%s'", (sync) => {
  testRuns(
    'after a write of any size, an appended file has zeros up to the next page, and later pages keep their content',
    10,
    async (numRuns) => {
      await fc.assert(
        fc.property(fc.array(fc.integer({ min: 1, max: 3 * PAGE }), { maxLength: 12 }), async (sizes) => {
          const length = 64 * PAGE
          const file = appended(sync, length)
          const expected = new Uint8Array(length).fill(1)
          let end = 0
          for (const [at, size] of sizes.entries()) {
            const bytes = new Uint8Array(size).fill(at + 2)
            file.write(end, bytes)
            expected.set(bytes, end)
            end += size
            // Without direct I/O, a write changes only its own bytes.
            if (DIRECT !== undefined) expected.fill(0, end, Math.ceil(end / PAGE) * PAGE)
          }
          expect(await synced(file)).toBeUndefined()
          expect(Buffer.compare(file.read(0, length), expected)).toBe(0)
          file.close()
          expect(Buffer.compare(readFileSync(join(directory, 'log')), expected)).toBe(0)
          disk.close()
        }),
        { numRuns },
      )
    },
  )

  test('a single write to an appended file may be larger than its buffer', async () => {
    const file = appended(sync, 4 * MEBIBYTE)
    const bytes = new Uint8Array(3 * MEBIBYTE).map((_, at) => at % 251)
    file.write(0, bytes.subarray(0, 700))
    file.write(700, bytes.subarray(700))
    expect(await synced(file)).toBeUndefined()
    expect(Buffer.compare(file.read(0, bytes.length), bytes)).toBe(0)
    file.close()
  })
})

describe('an appended file', () => {
  test.runIf(process.platform === 'linux')('an appended file uses direct I/O, and closes every descriptor', () => {
    const file = appended('engine', PAGE)
    const O_DIRECT = 0o40000
    expect(flagsOf('log').some((flags) => (flags & O_DIRECT) !== 0)).toBe(true)
    file.close()
    expect(flagsOf('log')).toEqual([])
  })

  test('where memory cannot be aligned to pages, an appended file writes through the cache of the operating system', async () => {
    vi.stubGlobal('WebAssembly', undefined)
    const file = appended('engine', 4 * PAGE)
    vi.unstubAllGlobals()
    for (const at of [0, 1, 2]) file.write(at * 3000, new Uint8Array(3000).fill(at))
    expect(await synced(file)).toBeUndefined()
    expect([0, 1, 2].map((at) => file.read(at * 3000, 3000).every((byte) => byte === at))).toEqual([true, true, true])
    file.close()
    await new Promise((resolve) => disk.prepare('next', 4 * PAGE, resolve))
    expect(readFileSync(join(directory, 'next'))).toEqual(Buffer.alloc(4 * PAGE))
  })

  test('a sync that is requested during another one begins after it', () => {
    const synced: Done[] = []
    const cache: Partial<DiskFile> = { write: () => {}, sync: (done) => synced.push(done) }
    const file = new AppendedFile({
      name: 'log',
      file: cache as DiskFile,
      direct: { write: () => false, close: () => {} },
      syncs: new Syncs('engine'),
      pages: new Uint8Array(PAGE),
    })
    file.write(0, new Uint8Array(10))
    const said: string[] = []
    file.sync(() => said.push('first'))
    file.sync(() => said.push('second'))
    expect(said).toEqual([])
    synced[0]?.(undefined)
    file.write(10, new Uint8Array(10))
    file.sync(() => said.push('third'))
    synced[1]?.(undefined)
    expect(said).toEqual(['first', 'second'])
    synced[2]?.(undefined)
    file.sync(() => said.push('at once'))
    expect(said).toEqual(['first', 'second', 'third', 'at once'])
  })

  test.runIf(process.platform === 'linux')(
    'an appended file refuses a write that does not continue the last one',
    () => {
      const file = appended('engine', 4 * PAGE)
      file.write(0, new Uint8Array(512))
      expect(() => file.write(1024, new Uint8Array(512))).toThrow(/front to back/)
      file.close()
    },
  )

  test.runIf(process.platform === 'linux')(
    'after the disk was slow, an appended file writes through the cache for a while, and returns the same bytes',
    async () => {
      // Only the test moves this clock, so that the speed of the real device does not matter.
      let now = 0
      const clock = vi.spyOn(performance, 'now').mockImplementation(() => now)
      const file = appended('adaptive', 4 * PAGE)
      const expected: number[] = []
      const write = async (readings: number): Promise<void> => {
        const at = expected.length / 512
        clock.mockClear()
        file.write(expected.length, new Uint8Array(512).fill(at))
        expect(clock).toHaveBeenCalledTimes(readings)
        expected.push(...Array<number>(512).fill(at))
        expect([...file.read(0, expected.length)]).toEqual(expected)
        expect(await synced(file)).toBeUndefined()
      }
      // A direct write reads the clock four times: is the disk fast, start, lock check, end. A cached write: is the disk
      // fast, lock check.
      for (const time of [0, 0, 0, 60]) clock.mockReturnValueOnce(time)
      await write(4)
      now = 70
      await write(2)
      now = 80
      await write(2)
      now = 1300
      await write(4)
      file.close()
    },
  )
})

describe('the thread in which a sync waits', () => {
  test('after a slow sync, other threads do all syncs for twenty times as long as the slow one took', () => {
    let now = 0
    vi.spyOn(performance, 'now').mockImplementation(() => now)
    const syncs = new Syncs('adaptive')
    expect(syncs.isQuick(512)).toBe(true)
    expect(syncs.isQuick(2 * MEBIBYTE)).toBe(false)
    const slow = (): string => {
      now += 60
      return 'done'
    }
    expect(syncs.wait(slow)).toBe('done')
    expect(syncs.isQuick(512)).toBe(false)
    now += 20 * 60
    expect(syncs.isQuick(512)).toBe(true)
  })
})
