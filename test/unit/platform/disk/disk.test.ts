import { spawnSync } from 'node:child_process'
import {
  chmodSync,
  closeSync,
  existsSync,
  fdatasync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { isTroupeError } from '../../../../src/base/error.ts'
import type { DiskFile } from '../../../../src/native/engine/host/port.ts'
import { type DirectoryDisk, openDirectory } from '../../../../src/platform/disk/disk.ts'
import type { SyncPlace } from '../../../../src/platform/disk/syncs.ts'
import { DiskPool } from '../../../../src/platform/disk/syncs.ts'

let directory: string
let disk: DirectoryDisk | undefined

beforeEach(() => {
  directory = join(mkdtempSync(join(tmpdir(), 'troupe-disk-')), 'data')
})

afterEach(async () => {
  disk?.close()
  disk = undefined
  // A closed file stays open until its last read ends, and Windows removes its directory only then.
  await rm(dirname(directory), { recursive: true, force: true, maxRetries: 20 })
})

type Place = SyncPlace | 'pool'

function opened(place: Place = 'engine'): DirectoryDisk {
  disk = openDirectory(directory, place === 'pool' ? { sync: 'thread', ownsProcess: true } : { sync: place })
  return disk
}

function synced(file: DiskFile): Promise<Error | undefined> {
  return new Promise((resolve) => file.sync(resolve))
}

function caught(action: () => unknown): unknown {
  try {
    action()
  } catch (error) {
    return error
  }
  return
}

describe.each(['engine', 'thread', 'pool', 'adaptive'] as const)("a data directory with sync in '%s'", (sync) => {
  test('the disk returns written bytes, even after the directory was opened again', async () => {
    const file = opened(sync).open('a', 4096)
    file.write(100, new Uint8Array([1, 2, 3]))
    expect(await synced(file)).toBeUndefined()
    expect(file.read(99, 5)).toEqual(new Uint8Array([0, 1, 2, 3, 0]))
    expect(file.read(4095, 10)).toHaveLength(1)
    file.close()
    disk?.close()
    const again = opened(sync).open('a')
    expect(again.read(100, 3)).toEqual(new Uint8Array([1, 2, 3]))
    again.close()
  })

  test('the disk can sync several files at the same time', async () => {
    const files = Array.from({ length: 9 }, (_, at) => current(sync).open(`f${at}`, 512))
    for (const file of files) file.write(0, new Uint8Array(512).fill(1))
    expect(await Promise.all(files.map(synced))).toEqual(files.map(() => undefined))
    for (const file of files) file.close()
  })

  test.runIf(process.platform === 'linux')('a failed sync is reported as DISK_FAILED', async () => {
    opened(sync)
    symlinkSync('/dev/null', join(directory, 'a'))
    const file = current(sync).open('a')
    expect(isTroupeError(await synced(file), 'DISK_FAILED')).toBe(true)
    file.close()
  })

  function current(kind: Place): DirectoryDisk {
    return disk ?? opened(kind)
  }
})

test('after a disk was closed, none of its waiting callbacks is called', async () => {
  const file = join(mkdtempSync(join(tmpdir(), 'troupe-pool-')), 'a')
  const descriptor = openSync(file, 'w')
  const heard: unknown[] = []
  const pool = new DiskPool()
  await new Promise<void>((resolve) => pool.sync(descriptor, () => resolve()))
  pool.sync(descriptor, (error) => heard.push(error))
  pool.close()
  // Wait for eight other calls of Node's thread pool, which has finished the sync by then.
  for (let at = 0; at < 8; at++) await new Promise((resolve) => fdatasync(descriptor, resolve))
  closeSync(descriptor)
  rmSync(dirname(file), { recursive: true })
  expect(heard).toEqual([])
})

describe('a data directory', () => {
  test.skipIf(process.platform === 'win32')('only the owner of a data directory may access it and its files', () => {
    opened().open('a', 10).close()
    expect(statSync(directory).mode & 0o777).toBe(0o700)
    expect(statSync(join(directory, 'a')).mode & 0o777).toBe(0o600)
  })

  test('a data directory does not list its lock file', () => {
    const { open, list } = { open: (name: string) => current().open(name, 1).close(), list: () => current().list() }
    open('b')
    open('a')
    expect(list()).toEqual(['a', 'b'])
    current().rename('a', 'c')
    current().syncDirectory()
    current().remove('b')
    expect(list()).toEqual(['c'])
  })

  test('a directory in use is refused, and the error names the process that uses it', () => {
    opened()
    const error = caught(() => openDirectory(directory))
    expect(isTroupeError(error, 'DIRECTORY_IN_USE') && error.details.pid).toBe(process.pid)
    disk?.close()
    opened()
  })

  test('a process takes over a data directory whose owner was killed', () => {
    opened().close()
    const gone = spawnSync(process.execPath, ['-e', '']).pid
    writeFileSync(join(directory, 'lock'), lockOf({ pid: gone }))
    opened()
    expect(JSON.parse(readFileSync(join(directory, 'lock'), 'utf8')).pid).toBe(process.pid)
  })

  test('a process takes over a data directory if the process id in its lock file belongs to another program by now', () => {
    opened().close()
    writeFileSync(join(directory, 'lock'), lockOf({ pid: process.pid, started: '1' }))
    expect(opened().list()).toEqual([])
  })

  test('a data directory that another container has locked is refused, and one whose lock file has no valid content is opened', () => {
    opened().close()
    writeFileSync(join(directory, 'lock'), lockOf({ pid: 1, namespace: 'pid:[1]', kernel: undefined }))
    expect(isTroupeError(caught(opened), 'DIRECTORY_IN_USE')).toBe(true)
    writeFileSync(join(directory, 'lock'), 'garbage')
    opened()
  })

  test('a process that lost the lock of its data directory does not remove the lock of the next owner', () => {
    opened()
    writeFileSync(join(directory, 'lock'), 'another')
    disk?.close()
    expect(readFileSync(join(directory, 'lock'), 'utf8')).toBe('another')
  })

  test('a data directory that cannot be created is refused with DIRECTORY_UNUSABLE', () => {
    const file = join(dirname(directory), 'file')
    writeFileSync(file, '')
    expect(
      isTroupeError(
        caught(() => openDirectory(join(file, 'data'))),
        'DIRECTORY_UNUSABLE',
      ),
    ).toBe(true)
  })

  // For a path below `/proc`, `mkdirSync` with `recursive` never returns.
  test.skipIf(process.platform !== 'linux')('a directory below /proc is refused with DIRECTORY_UNUSABLE', () => {
    expect(
      isTroupeError(
        caught(() => openDirectory('/proc/no/such')),
        'DIRECTORY_UNUSABLE',
      ),
    ).toBe(true)
  })

  test.skipIf(process.platform === 'win32')(
    'a directory without write permission is refused with DIRECTORY_UNUSABLE',
    () => {
      opened().close()
      chmodSync(directory, 0o500)
      // Permissions do not stop root, but the kernel's own file system does.
      const sealed = process.getuid?.() === 0 ? '/proc/self/fd' : directory
      expect(
        isTroupeError(
          caught(() => openDirectory(sealed)),
          'DIRECTORY_UNUSABLE',
        ),
      ).toBe(true)
      chmodSync(directory, 0o700)
    },
  )

  test('`prepare` of a disk creates a file of zeros, and does not change a file of this size that exists', async () => {
    const prepare = (name: string, bytes: number) =>
      new Promise((resolve) => {
        current().prepare(name, bytes, resolve)
      })
    expect(await prepare('a', 3_000_000)).toBeUndefined()
    const file = current().open('a')
    expect(file.size).toBe(3_000_000)
    expect(file.read(2_999_999, 1)).toEqual(new Uint8Array(1))
    file.write(0, new Uint8Array([7]))
    file.close()
    expect(await prepare('a', 3_000_000)).toBeUndefined()
    expect(readFileSync(join(directory, 'a'))[0]).toBe(7)
    expect(isTroupeError(await prepare('../missing/a', 1), 'DISK_FAILED')).toBe(true)
  })

  test.each([
    { due: 0, sizes: [0, 1, 2, 3, 4, 5, 6, 7] },
    { due: 4, sizes: [0, 4, 5, 6, 7] },
  ])('`prepare` fills a file in small steps, once it has the $due steps that are due', async ({ due, sizes }) => {
    const step = 256 * 1024
    const seen: number[] = []
    const dueBytes = (): number => {
      seen.push(statSync(join(directory, 'a')).size / step)
      return due * step
    }
    expect(await new Promise((resolve) => current().prepare('a', 8 * step, resolve, dueBytes))).toBeUndefined()
    // A file system that refuses direct writes makes the disk begin again.
    expect(seen.slice(seen.lastIndexOf(0))).toEqual(sizes)
    expect(statSync(join(directory, 'a')).size).toBe(8 * step)
  })

  test.runIf(process.platform === 'linux')(
    'on a full disk, a file that could not be allocated is removed',
    async () => {
      opened()
      for (const name of ['a', 'b']) symlinkSync('/dev/full', join(directory, name))
      const refused = await new Promise((resolve) => current().prepare('a', 4096, resolve))
      expect(isTroupeError(refused, 'DISK_FAILED')).toBe(true)
      expect(
        isTroupeError(
          caught(() => current().open('b', 4096)),
          'DISK_FAILED',
        ),
      ).toBe(true)
      expect(readdirSync(directory)).toEqual(['lock'])
    },
  )

  test('a closed data directory stays locked while a file is still being prepared', async () => {
    current().prepare('a', 1024 ** 3, () => {})
    const closed = new Promise<void>((resolve) => current().close(resolve))
    expect(
      isTroupeError(
        caught(() => openDirectory(directory)),
        'DIRECTORY_IN_USE',
      ),
    ).toBe(true)
    await closed
    expect(readdirSync(directory)).toEqual([])
    opened()
  })

  test('closing a data directory removes its lock', () => {
    opened().close()
    expect(existsSync(join(directory, 'lock'))).toBe(false)
  })

  function current(): DirectoryDisk {
    return disk ?? opened()
  }

  /** A lock as this machine would write it, with some fields changed. */
  function lockOf(changes: object): string {
    opened()
    const lock = JSON.parse(readFileSync(join(directory, 'lock'), 'utf8'))
    disk?.close()
    return JSON.stringify({ ...lock, ...changes })
  }
})

/** Opens a new file whose bytes count from 1 to 100. */
function counting(one: DirectoryDisk, name: string): DiskFile {
  const file = one.open(name, 0)
  file.write(
    0,
    Uint8Array.from({ length: 100 }, (_, at) => at + 1),
  )
  return file
}

function fetched(file: DiskFile, at: number): Promise<number[]> {
  const into = new Uint8Array(2)
  return new Promise((resolve) => file.fetch(at, into, (bytes) => resolve([...into.subarray(0, bytes)])))
}

test('many fetches at once return their bytes, and fewer at the end of the file', async () => {
  const file = counting(opened(), 'data')
  const all = await Promise.all(Array.from({ length: 101 }, (_, at) => fetched(file, at)))
  expect(all).toEqual([...Array.from({ length: 99 }, (_, at) => [at + 1, at + 2]), [100], []])
  file.close()
})

test('the fetches of a file that is closed are never called back, and those of other files go on', async () => {
  const one = opened()
  const [closed, other] = [counting(one, 'closed'), counting(one, 'other')]
  let calls = 0
  for (let count = 0; count < 100; count++) closed.fetch(0, new Uint8Array(1), () => calls++)
  const last = fetched(other, 5)
  closed.close()
  expect([await last, calls]).toEqual([[6, 7], 0])
  other.close()
})
