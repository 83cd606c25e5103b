/** The key that signs the tokens of the HTTP API. All nodes of a cluster have the same one. */

import { createHmac, randomBytes } from 'node:crypto'
import type { Settings } from '../../api/runtime/options.ts'
import { messageOf } from '../../base/error.ts'
import { secretOf } from '../network/secret-file.ts'
import { KEY_BYTES, userKey } from '../network/user-key.ts'

/** The text that separates this use of the secret from all others. */
const PURPOSE = 'troupe: tokens of the HTTP API, 1'

/**
 * Derives the key from the cluster's secret. Without a secret, all nodes run on this machine: then it is the key
 * of the user who runs them.
 *
 * @param warn called if the file cannot be written: then the tokens end with this process
 */
export function httpKey(
  settings: Pick<Settings, 'secret' | 'secretFile'>,
  warn: (message: string) => void,
): Uint8Array {
  const secret = secretOf(settings)
  if (secret !== undefined) return keyOf(secret)
  try {
    return userKey()
  } catch (error) {
    warn(`the tokens of the HTTP API end with this process, because it ${messageOf(error)}`)
    return randomBytes(KEY_BYTES)
  }
}

/** Derives the key from a secret. */
export function keyOf(secret: Uint8Array): Uint8Array {
  return createHmac('sha256', secret).update(PURPOSE).digest()
}
