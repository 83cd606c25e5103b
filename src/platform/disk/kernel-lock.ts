/** A lock that the kernel releases when its process ends. Node can take one on macOS and Windows, by opening a file. */

import { closeSync, constants, fstatSync, openSync, statSync, unlinkSync } from 'node:fs'
import { isBusy } from './busy-file.ts'
import { hasCode, tolerate } from './disk-error.ts'

export interface KernelLock {
  /** Releases the lock, and deletes its file. Call it once. */
  close(): void
}

/** The values of libuv's `UV_FS_O_EXLOCK`, which Node passes on but does not export. */
const EXLOCK = { darwin: 0x20, win32: 0x1000_0000 }

export function hasKernelLocks(): boolean {
  return process.platform in EXLOCK
}

/** Does not wait. Returns undefined if the system or the file system has no such locks. */
export function takeKernelLock(path: string): KernelLock | 'taken' | undefined {
  if (!hasKernelLocks()) return undefined
  try {
    return process.platform === 'win32' ? takeOnWindows(path) : takeOnMacOs(path)
  } catch (error) {
    return isBusy(error) || hasCode(error, 'EAGAIN') ? 'taken' : undefined
  }
}

/** Locks a named stream of the file. A lock of the file itself would make watchers of the project's files fail. */
function takeOnWindows(path: string): KernelLock {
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

function takeOnMacOs(path: string): KernelLock | 'taken' {
  const descriptor = openSync(path, constants.O_RDWR | constants.O_CREAT | constants.O_NONBLOCK | EXLOCK.darwin, 0o600)
  const hasName = (): boolean => fstatSync(descriptor).ino === statSync(path, { throwIfNoEntry: false })?.ino
  const close = (): void => {
    tolerate(() => hasName() && unlinkSync(path))
    tolerate(() => closeSync(descriptor))
  }
  if (hasName()) return { close }
  // The former holder has deleted the file after the kernel had found it.
  close()
  return 'taken'
}
