/** The key of a cluster without a secret. It is in a file that only one user can read, as Erlang's cookie is. */

import { randomBytes } from 'node:crypto'
import { linkSync, readFileSync, rmSync, statSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { messageOf, TroupeError } from '../../base/error.ts'
import { whenFreeSync } from '../disk/busy-file.ts'
import { writePrivateFile } from '../disk/private-file.ts'

const FILE = '.troupe-http-key'
export const KEY_BYTES = 32

/** Reads the file, or creates it. Throws `INSECURE` if neither is possible. */
export function userKey(): Uint8Array {
  try {
    const path = join(homedir(), FILE)
    return readKey(path) ?? createKey(path)
  } catch (cause) {
    throw new TroupeError(
      'INSECURE',
      `cannot use the file ~/${FILE}, whose key keeps other users out: ${messageOf(cause)}. ` +
        'Set `secret` (or TROUPE_SECRET), or set HOME to a folder that only this user can write to.',
      { cause },
    )
  }
}

function readKey(path: string): Uint8Array | undefined {
  try {
    const key = readFileSync(path)
    // Another user may have put it into a shared home folder. Kubernetes opens the files of a volume to a group.
    if (process.platform !== 'win32' && (statSync(path).mode & 0o006) !== 0)
      throw new Error(`all users may read or write the file ${path}: delete it`)
    if (key.length === KEY_BYTES) return key
    throw new Error(`the file ${path} must have ${KEY_BYTES} bytes, got ${key.length}: delete it`)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}

/**
 * Creates the file with a new key by a link, which only one of several threads that start together can make, and only of
 * a complete file.
 */
function createKey(path: string): Uint8Array {
  const draft = `${path}.${randomBytes(8).toString('hex')}`
  writePrivateFile(draft, randomBytes(KEY_BYTES))
  try {
    whenFreeSync(() => linkSync(draft, path))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
  } finally {
    whenFreeSync(() => rmSync(draft, { force: true }))
  }
  return readKey(path) ?? randomBytes(KEY_BYTES)
}
