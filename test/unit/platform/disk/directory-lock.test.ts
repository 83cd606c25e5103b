import { mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { performance } from 'node:perf_hooks'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import type { TroupeError } from '../../../../src/base/error.ts'
import { DirectoryLock, watchLock } from '../../../../src/platform/disk/directory-lock.ts'
import { withIdleDirectory } from '../../../../src/platform/disk/idle-directory.ts'

let directory: string
let file: string
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-lock-'))
  file = join(directory, 'lock')
})
afterEach(() => {
  vi.restoreAllMocks()
  rmSync(directory, { recursive: true })
})

/** Leaves a lock as this process would write it, with some fields changed. */
function leave(changes: object): void {
  const lock = DirectoryLock.acquire(directory)
  const text = readFileSync(file, 'utf8')
  lock.release()
  writeFileSync(file, JSON.stringify({ ...JSON.parse(text), ...changes }))
}

/** Watches the lock without waiting; calls `between` before the third check. */
async function watch(between: () => void = () => {}): Promise<{ abandoned: string | undefined; waitedMs: number }> {
  let waitedMs = 0
  let looks = 0
  const pause = async (ms: number): Promise<void> => {
    waitedMs += ms
    if (++looks === 3) between()
  }
  return { abandoned: await watchLock(directory, pause, () => {}), waitedMs }
}

const CONTAINER = { pid: 1, namespace: 'pid:[1]', kernel: undefined }
const IN_USE = { code: 'DIRECTORY_IN_USE' }

describe('the lock of a process in another container', () => {
  test.each([
    ['an hour old', -3_600_000],
    ['an hour ahead', 3_600_000],
  ])(
    'the lock file of another container whose time is %s is taken over only after nobody has touched it for 10 s',
    async (_, aheadMs) => {
      leave(CONTAINER)
      const touched = new Date(Date.now() + aheadMs)
      utimesSync(file, touched, touched)
      expect(() => DirectoryLock.acquire(directory)).toThrow(expect.objectContaining(IN_USE))
      const { abandoned, waitedMs } = await watch()
      expect(waitedMs).toBe(10_000)
      DirectoryLock.acquire(directory, abandoned).release()
    },
  )

  test("the lock of a data directory is not taken over while its owner updates the file's time, even to a time long ago", async () => {
    leave(CONTAINER)
    await expect(watch(() => utimesSync(file, new Date(5), new Date(5)))).rejects.toMatchObject(IN_USE)
  })

  test("the lock of a data directory is not taken over if its owner updates the file's time just before the takeover", async () => {
    leave(CONTAINER)
    const { abandoned } = await watch()
    utimesSync(file, new Date(5), new Date(5))
    expect(() => DirectoryLock.acquire(directory, abandoned)).toThrow(expect.objectContaining(IN_USE))
  })

  test('the data directory of a stopped node can be repaired although a killed container has left its lock file', async () => {
    leave(CONTAINER)
    let waitedMs = 0
    const pause = async (ms: number): Promise<void> => {
      waitedMs += ms
    }
    expect(await withIdleDirectory(directory, async ({ isSeized }) => isSeized, pause)).toBe(true)
    expect(waitedMs).toBe(10_000)
  })

  test('a process that waits for the lock of a data directory notices at once when the owner releases it', async () => {
    leave(CONTAINER)
    expect(await watch(() => rmSync(file))).toEqual({ abandoned: undefined, waitedMs: 750 })
  })
})

test('on a local file system, the lock of a data directory from before the last boot is taken over at once', async () => {
  leave({ boot: 'another', host: 'elsewhere' })
  expect(await watch()).toEqual({ abandoned: undefined, waitedMs: 0 })
  DirectoryLock.acquire(directory).release()
})

describe('the owner of a lock that was suspended', () => {
  test('a process that was suspended refuses to use its data directory if another process has taken the directory over meanwhile', () => {
    const lock = DirectoryLock.acquire(directory)
    lock.check()
    writeFileSync(file, 'another')
    const now = performance.now()
    vi.spyOn(performance, 'now').mockReturnValue(now + 60_000)
    expect(() => lock.check()).toThrow(expect.objectContaining(IN_USE))
    lock.release()
    expect(readFileSync(file, 'utf8')).toBe('another')
  })

  test('a process that was suspended continues to use its data directory if no other process has taken it', async () => {
    const lock = DirectoryLock.acquire(directory)
    const before = new Date(5)
    utimesSync(file, before, before)
    const now = performance.now()
    vi.spyOn(performance, 'now').mockReturnValue(now + 60_000)
    lock.check()
    const after = DirectoryLock.acquire.bind(undefined, directory)
    expect(after).toThrow(expect.objectContaining(IN_USE))
    lock.release()
  })

  test('a process is told that another one has taken its data directory, even if it writes nothing itself', async () => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
    const lock = DirectoryLock.acquire(directory)
    writeFileSync(file, 'another')
    const lost = new Promise<TroupeError>((resolve) => {
      lock.onLost = resolve
    })
    vi.advanceTimersByTime(2_000)
    vi.useRealTimers()
    expect(await lost).toMatchObject(IN_USE)
    lock.release()
  })
})
