/** A lock that the kernel releases when its process ends. Node can take one on macOS and Windows, by opening a file. */

import { closeSync, constants, fstatSync, openSync, statSync, unlinkSync } from 'node:fs'
import { join } from 'node:path'
import { isBusy } from './busy-file.ts'
import { hasCode, tolerate } from './disk-error.ts'

export interface KernelLock {
  /** Releases the lock. Call it once. */
  close(): void
}

/** Undefined if the system or the file system has no such locks. */
type Outcome = KernelLock | 'taken' | undefined

/** The values of libuv's `UV_FS_O_EXLOCK`, which Node passes on but does not export. */
const EXLOCK = { darwin: 0x20, win32: 0x1000_0000 }

export function hasKernelLocks(): boolean {
  return process.platform in EXLOCK
}

/** Locks a directory. Does not wait. */
export function takeKernelLock(directory: string): Outcome {
  const take = process.platform === 'win32' ? takeOnWindows : takeOnMacOs
  const lock = attempt(() => take(directory))
  if (typeof lock !== 'object') return lock
  // A shared folder may grant every lock. There, a free lock would not prove that its owner has ended.
  const second = attempt(() => take(directory))
  if (second === 'taken') return lock
  second?.close()
  lock.close()
  return undefined
}

/** Locks a file that exists only while it is locked. Does not wait. */
export function lockStartOnMacOs(path: string): Outcome {
  return attempt(() => {
    const descriptor = openSync(
      path,
      constants.O_RDWR | constants.O_CREAT | constants.O_NONBLOCK | EXLOCK.darwin,
      0o600,
    )
    const hasName = (): boolean => fstatSync(descriptor).ino === statSync(path, { throwIfNoEntry: false })?.ino
    const close = (): void => {
      tolerate(() => hasName() && unlinkSync(path))
      tolerate(() => closeSync(descriptor))
    }
    if (hasName()) return { close }
    // The former holder has deleted the file after the kernel had found it.
    close()
    return 'taken'
  })
}

function attempt(take: () => Outcome): Outcome {
  if (!hasKernelLocks()) return undefined
  try {
    return take()
  } catch (error) {
    return isBusy(error) || hasCode(error, 'EAGAIN') ? 'taken' : undefined
  }
}

/** Locks a named stream of a file. A lock of the file itself would make watchers of the project's files fail. */
function takeOnWindows(directory: string): KernelLock {
  const path = join(directory, 'lock.kernel')
  const stream = `${path}:held`
  const descriptor = openSync(stream, constants.O_RDWR | constants.O_CREAT | EXLOCK.win32)
  return {
    close() {
      tolerate(() => closeSync(descriptor))
      // Windows refuses this if the next process has the lock already.
      for (const name of [stream, path]) tolerate(() => unlinkSync(name))
    },
  }
}

/** Locks the directory itself, because macOS lets a user delete a locked file. */
function takeOnMacOs(directory: string): KernelLock {
  const descriptor = openSync(directory, constants.O_RDONLY | constants.O_NONBLOCK | EXLOCK.darwin)
  return { close: () => tolerate(() => closeSync(descriptor)) }
}
