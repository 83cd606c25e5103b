/** Signs the tokens of the HTTP API with HMAC-SHA256. */

import { createHmac, timingSafeEqual } from 'node:crypto'
import type { Signer } from '../server/access/token.ts'

const SIGNATURE_BYTES = 32

/**
 * Signs and checks tokens.
 *
 * @param keys the key that signs, and others whose signatures are accepted
 */
export function signer(...keys: readonly [Uint8Array, ...Uint8Array[]]): Signer {
  const digest = (key: Uint8Array, text: string): Buffer => createHmac('sha256', key).update(text).digest()
  return {
    verified: new Map(),
    sign: (text) => digest(keys[0], text).toString('base64url'),
    isSigned: (text, signature) => {
      const given = Buffer.from(signature, 'base64url')
      return given.length === SIGNATURE_BYTES && keys.some((key) => timingSafeEqual(given, digest(key, text)))
    },
  }
}
