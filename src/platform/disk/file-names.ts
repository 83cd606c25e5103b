/**
 * Renames and deletes the files of a data directory, even while they are open. Windows cannot replace an open file, and
 * may keep its name after it is deleted. But it can move the file aside.
 */

import { randomUUID } from 'node:crypto'
import { existsSync, readdirSync, renameSync, unlinkSync } from 'node:fs'
import { join } from 'node:path'
import { isBusy, whenFreeSync } from './busy-file.ts'
import { tolerate } from './disk-error.ts'

const ASIDE = '.troupe-aside'
const DELETED = '.troupe-deleted'

/** Whether a file only waits for its deletion. */
export function isDiscarded(name: string): boolean {
  return name.endsWith(ASIDE) || name.endsWith(DELETED)
}

/** Renames a file. After a crash and `recoverNames`, `to` has its old or its new content. */
export function renameFile(from: string, to: string): void {
  whenFreeSync(() => {
    try {
      renameSync(from, to)
    } catch (error) {
      if (!isBusy(error) || !existsSync(to)) throw error
      replaceOpenFile(from, to)
    }
  })
  if (process.platform === 'win32' && existsSync(to + ASIDE)) deleteFile(to + ASIDE)
}

function replaceOpenFile(from: string, to: string): void {
  renameSync(to, to + ASIDE)
  try {
    renameSync(from, to)
  } catch (error) {
    renameSync(to + ASIDE, to)
    throw error
  }
}

/** Deletes a file. Its name is free at once. */
export function deleteFile(path: string): void {
  if (process.platform === 'win32') {
    const deleted = `${path}.${randomUUID()}${DELETED}`
    whenFreeSync(() => renameSync(path, deleted))
    tolerate(() => whenFreeSync(() => unlinkSync(deleted)))
  } else unlinkSync(path)
}

/** Undoes or completes the changes that a crash has interrupted. The caller must have the lock of the directory. */
export function recoverNames(directory: string): void {
  for (const name of readdirSync(directory).filter(isDiscarded)) {
    const path = join(directory, name)
    const former = path.slice(0, -ASIDE.length)
    if (name.endsWith(DELETED)) tolerate(() => unlinkSync(path))
    else if (existsSync(former)) deleteFile(path)
    else renameFile(path, former)
  }
}
