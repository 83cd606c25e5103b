/**
 * Encrypts a connection whose handshake has agreed on a secret. The secret determines the key of a certificate authority,
 * with which each side issues its own certificate for mutual TLS (docs/decisions/0131).
 */

import { createECDH, createPrivateKey, hkdfSync, type KeyObject } from 'node:crypto'
import type { Socket } from 'node:net'
import { clearTimeout, setTimeout } from 'node:timers'
import type { TLSSocket } from 'node:tls'
import { TroupeError } from '../../base/error.ts'
import { HANDSHAKE_LIMITS } from './handshake.ts'
import { issueCertificate, makeAuthority } from './issue-certificate.ts'
import { Tls } from './tls.ts'

/** The text that separates this use of the secret from all others. */
const PURPOSE = 'troupe: authority of TLS, 1'
const DOMAIN = 'troupe.invalid'
/** A secret does not expire, and works with any clock. */
const ALWAYS = { from: new Date(0), until: new Date('9999-12-31T23:59:59Z') }

const TLS_OF_SECRETS = new WeakMap<Uint8Array, Tls>()

export interface Encryption {
  readonly side: 'dialer' | 'listener'
  readonly secret: Uint8Array
  readonly connectionId: Uint8Array
}

/**
 * Calls `done` once: with the encrypted socket, whose errors the caller must listen to at once, or with an error.
 *
 * @param raw a paused socket
 */
export function encrypt(raw: Socket, encryption: Encryption, done: (result: Socket | TroupeError) => void): void {
  const tls = tlsOf(encryption.secret)
  // The name ties TLS to the handshake. Without it, a relay could swap two connections of the same cluster.
  const host = `${Buffer.from(encryption.connectionId.subarray(0, 16)).toString('hex')}.${DOMAIN}`
  let isDone = false
  const end = (socket?: Socket, isTrusted = false): void => {
    if (isDone) return
    isDone = true
    clearTimeout(timer)
    if (!isTrusted) (socket ?? raw).destroy()
    done(socket === undefined ? ended() : isTrusted ? socket.pause() : untrusted())
  }
  const timer = setTimeout(end, HANDSHAKE_LIMITS.timeoutMs)
  if (encryption.side === 'listener') {
    tls.accept(raw, (socket) => {
      const { authorized, servername } = (socket ?? {}) as Partial<TLSSocket>
      end(socket, authorized === true && servername === host)
    })
    raw.resume()
    return
  }
  const socket = tls.connect(
    { host, port: 0 },
    raw.on('error', () => end()),
  )
  socket.on('error', () => end()).once('close', () => end())
  socket.once('secureConnect', () => end(socket, socket.authorized))
}

function ended(): TroupeError {
  return new TroupeError('UNREACHABLE', 'the connection ended before TLS was ready', { details: { wasClosed: true } })
}

function untrusted(): TroupeError {
  return new TroupeError('UNAUTHENTICATED', 'TLS comes from another side than the handshake: check the network')
}

function tlsOf(secret: Uint8Array): Tls {
  const known = TLS_OF_SECRETS.get(secret)
  if (known !== undefined) return known
  const authority = makeAuthority('Troupe secret', ALWAYS, keyOf(secret))
  const own = issueCertificate(authority, { ...ALWAYS, name: 'Troupe', hosts: [`*.${DOMAIN}`], isForNodes: true })
  const tls = new Tls({ ...own, authority: authority.certificate, all: [] })
  TLS_OF_SECRETS.set(secret, tls)
  return tls
}

function keyOf(secret: Uint8Array): KeyObject {
  // The first byte keeps the number above zero, and below the order of the curve.
  const scalar = Buffer.concat([Uint8Array.of(1), new Uint8Array(hkdfSync('sha256', secret, '', PURPOSE, 31))])
  const curve = createECDH('prime256v1')
  curve.setPrivateKey(scalar)
  const point = curve.getPublicKey()
  const [x, y] = [point.toString('base64url', 1, 33), point.toString('base64url', 33)]
  return createPrivateKey({ format: 'jwk', key: { kty: 'EC', crv: 'P-256', d: scalar.toString('base64url'), x, y } })
}
