/** Linux has no lock of the kernel. There, test/process/system runs these tests under Wine and on a faked macOS. */

import fs, { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { DirectoryLock, liveOwner } from '../../../../src/platform/disk/directory-lock.ts'
import { tolerate } from '../../../../src/platform/disk/disk-error.ts'

const IN_USE = expect.objectContaining({ code: 'DIRECTORY_IN_USE' })
/** The lock that this process would write with version 0.3.0 on macOS and Windows. */
const RELEASED = { pid: process.pid, started: '', boot: '', host: hostname(), namespace: hostname() }
/** The flags for a lock on Windows and on macOS. */
const EXLOCKS = 0x1000_0000 | 0x20

let directory: string
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-lock-'))
})
afterEach(() => rmSync(directory, { recursive: true }))

const acquire = (): DirectoryLock => DirectoryLock.acquire(directory)
const leave = (changes: object): void =>
  writeFileSync(join(directory, 'lock'), JSON.stringify({ ...RELEASED, ...changes }))

test('a lock from another system is not taken over at once, and the refusal leaves no file', () => {
  leave({ kernel: process.platform === 'win32' ? 'darwin' : 'win32' })
  expect(acquire).toThrow(IN_USE)
  expect(readdirSync(directory)).toEqual(['lock'])
})

describe.runIf(process.platform !== 'linux')('the lock of the kernel', { tags: 'other-system' }, () => {
  test('the kernel keeps a directory locked even if a user deletes all files that can be deleted', () => {
    const lock = acquire()
    for (const name of readdirSync(directory)) tolerate(() => rmSync(join(directory, name)))
    expect(acquire).toThrow(IN_USE)
    lock.release()
    expect(readdirSync(directory)).toEqual([])
  })

  test('a directory has one owner on a file system that grants every lock', () => {
    const { openSync } = fs
    const ignoring = vi
      .spyOn(fs, 'openSync')
      .mockImplementation((path, flags) => openSync(path, typeof flags === 'number' ? flags & ~EXLOCKS : flags))
    syncBuiltinESMExports()
    onTestFinished(() => {
      ignoring.mockRestore()
      syncBuiltinESMExports()
    })
    const lock = acquire()
    expect(acquire).toThrow(IN_USE)
    lock.release()
  })

  test('a process that only has the id of the former owner is no owner', () => {
    leave({ kernel: process.platform })
    expect(liveOwner(directory)).toBeUndefined()
    acquire().release()
  })

  test('this version and the released ones respect the lock files of each other', () => {
    const lock = acquire()
    expect(JSON.parse(readFileSync(join(directory, 'lock'), 'utf8'))).toMatchObject(RELEASED)
    lock.release()
    leave({})
    expect(acquire).toThrow(IN_USE)
  })
})

describe.runIf(process.platform === 'darwin')('on macOS', { tags: 'other-system' }, () => {
  test('a Mac that has changed its name still knows whether the owner runs', () => {
    const lock = acquire()
    leave({ kernel: 'darwin', namespace: 'former.local' })
    expect(liveOwner(directory)?.pid).toBe(process.pid)
    lock.release()
    acquire().release()
  })
})
