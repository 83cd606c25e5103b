/** Deletes a file without waiting until the file system has freed its blocks. */

import { close, openSync, statSync, unlinkSync } from 'node:fs'

/** The size from which freeing a file takes noticeable time. This is an estimate: 64 MiB take about 10 ms. */
const LARGE_BYTES = 4 * 1024 * 1024

/**
 * The name is gone when this returns. A large file keeps its blocks until another thread has closed it. Windows may keep
 * the name of an open file, so there the caller waits.
 */
export function removeFile(path: string): void {
  const descriptor = process.platform === 'win32' ? undefined : openIfLarge(path)
  try {
    unlinkSync(path)
  } finally {
    if (descriptor !== undefined) close(descriptor, () => {})
  }
}

/** Returns undefined for a file that cannot be opened, because it may still be possible to delete it. */
function openIfLarge(path: string): number | undefined {
  try {
    return statSync(path).size >= LARGE_BYTES ? openSync(path, 'r') : undefined
  } catch {
    return undefined
  }
}
