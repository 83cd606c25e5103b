/** Keeps a connection without certificates private: by TLS if there is a secret, and else by the key of the user. */

import { createHmac, randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import { TroupeError } from '../../base/error.ts'
import type { Handshake, HandshakeSettings } from '../../native/format/wire/handshake.ts'
import type { Credentials } from './credentials.ts'
import { type HandshakeLimits, type HandshakeResult, shakeHands } from './handshake.ts'
import { encrypt } from './tls-of-secret.ts'
import { userKey } from './user-key.ts'

/** Returns the `userKey` of a handshake. */
export function userKeyFor({ tls }: Credentials): HandshakeSettings['userKey'] {
  return tls === undefined ? readableKey : undefined
}

/** Runs the handshake, and then TLS if the sides have agreed on it. `done` gets the socket to use. */
export function openConnection(
  socket: Socket,
  handshake: Handshake,
  limits: HandshakeLimits,
  done: (socket: Socket, result: HandshakeResult) => void,
): void {
  shakeHands(socket, handshake, limits, (result) => {
    const { secret, connectionId } = result.type === 'accepted' ? result.agreement : {}
    if (secret === undefined || connectionId === undefined) return done(socket, result)
    encrypt(socket, { side: handshake.side, secret, connectionId }, (outcome) =>
      outcome instanceof TroupeError ? done(socket, { type: 'refused', error: outcome }) : done(outcome, result),
    )
  })
}

/** Without the file, a random key lets the handshake fail, and its refusal names the file. */
function readableKey(): Uint8Array {
  try {
    return createHmac('sha256', userKey()).update('troupe: proofs of the user, 1').digest()
  } catch {
    return randomBytes(32)
  }
}
