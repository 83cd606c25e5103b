/** The key that signs the tokens of the HTTP API. All nodes of a cluster have the same one. */

import { createHmac, randomBytes } from 'node:crypto'
import { linkSync, readFileSync, rmSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import type { Settings } from '../../api/runtime/options.ts'
import { messageOf } from '../../base/error.ts'
import { whenFreeSync } from '../disk/busy-file.ts'
import { writePrivateFile } from '../disk/private-file.ts'
import { secretOf } from '../network/secret-file.ts'

/** The text that separates this use of the secret from all others. */
const PURPOSE = 'troupe: tokens of the HTTP API, 1'
const KEY_BYTES = 32

/**
 * Derives the key from the cluster's secret. Without a secret, all nodes run on this machine: then the key is in a file
 * that only the user who runs them can read, as Erlang's cookie is.
 *
 * @param warn called if the file cannot be written: then the tokens end with this process
 */
export function httpKey(
  settings: Pick<Settings, 'secret' | 'secretFile'>,
  warn: (message: string) => void,
): Uint8Array {
  const secret = secretOf(settings)
  if (secret !== undefined) return keyOf(secret)
  const path = join(homedir(), '.troupe-http-key')
  try {
    return readKey(path) ?? createKey(path)
  } catch (error) {
    warn(
      `cannot keep the key of the HTTP API in ${path}, so its tokens end with this process: ${messageOf(error)}. ` +
        'Set `secret` (or TROUPE_SECRET), from which all nodes derive the key.',
    )
    return randomBytes(KEY_BYTES)
  }
}

/** Derives the key from a secret. */
export function keyOf(secret: Uint8Array): Uint8Array {
  return createHmac('sha256', secret).update(PURPOSE).digest()
}

function readKey(path: string): Uint8Array | undefined {
  try {
    const key = readFileSync(path)
    if (key.length === KEY_BYTES) return key
    throw new Error(`the file ${path} must have ${KEY_BYTES} bytes, got ${key.length}: delete it`)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}

/**
 * Creates the file with a new key by a link, which only one of several nodes that start together can make, and only of
 * a complete file.
 */
function createKey(path: string): Uint8Array {
  const draft = `${path}.${process.pid}`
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
