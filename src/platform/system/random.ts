/** Random numbers from the operating system, for a node's seed, its secret and its handshakes. */

import { createHmac, randomBytes } from 'node:crypto'
import type { HashSecret } from '../../native/engine/records/key-hash.ts'
import type { HandshakeCrypto } from '../../native/format/wire/handshake.ts'
import { NONCE_BYTES } from '../../native/format/wire/handshake.ts'

/** Returns a seed that is unique to this process. */
export function randomSeed(): number {
  return randomBytes(6).readUIntLE(0, 6)
}

/** Returns a secret that is unique to this process. */
export function randomSecret(): HashSecret {
  const bytes = randomBytes(8)
  return { low: bytes.readInt32LE(0), high: bytes.readInt32LE(4) }
}

export const systemCrypto: HandshakeCrypto = {
  nonce: () => randomBytes(NONCE_BYTES),
  hmac: (key, bytes) => createHmac('sha256', key).update(bytes).digest(),
}
