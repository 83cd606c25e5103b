/** Lets one process at a time write a file. The lock is that of a directory beside the file, `FILE.lock`. */

import { mkdirSync, rmdirSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import { DirectoryLock, watchLock } from './directory-lock.ts'
import { tolerate } from './disk-error.ts'

export interface FileLock {
  /** Throws `CONFLICT` if this process was suspended, and another one has taken the lock. */
  check(): void
  release(): void
}

/**
 * Takes the lock of a file. Rejects with `CONFLICT` if another process has it. Resolves with undefined if the file system
 * cannot make a lock, because it is full or has no hard links.
 */
export async function lockFile(path: string): Promise<FileLock | undefined> {
  const directory = `${path}.lock`
  // `acquire` fails without the directory, and nobody may delete it while it has the lock of another process.
  tolerate(() => mkdirSync(directory))
  const remove = (): void => tolerate(() => rmdirSync(directory))
  try {
    const lock = DirectoryLock.acquire(directory, await watchLock(directory, setTimeout, () => {}))
    return {
      check() {
        try {
          lock.check()
        } catch (error) {
          throw isTroupeError(error, 'DIRECTORY_IN_USE') ? inUse(path) : error
        }
      },
      release() {
        lock.release()
        remove()
      },
    }
  } catch (error) {
    if (isTroupeError(error, 'DIRECTORY_IN_USE')) throw inUse(path)
    remove()
    return undefined
  }
}

function inUse(path: string): TroupeError {
  return new TroupeError('CONFLICT', `another process writes ${path}: wait until it has ended, or name another file`)
}
