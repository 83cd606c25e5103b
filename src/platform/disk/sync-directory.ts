/** Makes the names in a directory durable. */

import { closeSync, fsyncSync, openSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { hasCode } from './disk-error.ts'

export function syncDirectorySync(directory: string): void {
  try {
    const descriptor = openSync(directory, flags())
    try {
      fsyncSync(descriptor)
    } finally {
      closeSync(descriptor)
    }
  } catch (error) {
    if (!isUnsupported(error)) throw error
  }
}

export async function syncDirectory(directory: string): Promise<void> {
  try {
    const handle = await open(directory, flags())
    try {
      await handle.sync()
    } finally {
      await handle.close()
    }
  } catch (error) {
    if (!isUnsupported(error)) throw error
  }
}

/** Windows syncs a directory only if it is open for writing, which other systems forbid. */
function flags(): string {
  return process.platform === 'win32' ? 'r+' : 'r'
}

/** Windows does not promise this sync, and its file systems refuse it with various codes. */
function isUnsupported(error: unknown): boolean {
  return process.platform === 'win32' && !hasCode(error, 'EIO', 'ENOSPC', 'ENOENT')
}
