/** Encrypts the connections of this process. All frames run inside. */

import { constants } from 'node:crypto'
import { isIP, type Socket } from 'node:net'
import { connect, createSecureContext, createServer, type SecureContext, type Server, type TLSSocket } from 'node:tls'
import type { Address } from '../../api/runtime/address.ts'
import { messageOf, TroupeError } from '../../base/error.ts'
import type { Certificates } from './certificate.ts'
import { HANDSHAKE_LIMITS, isTls } from './handshake.ts'

/** Without tickets, nobody can resume a connection whose certificate has expired since. */
const RULES = { minVersion: 'TLSv1.3', secureOptions: constants.SSL_OP_NO_TICKET } as const
/**
 * Both sides accept any certificate at first. The handshake then checks it, and can tell the other side what is wrong
 * with it, while TLS itself would only close the connection.
 */
const CHECKED_LATER = { rejectUnauthorized: false } as const

interface Arrival {
  readonly raw: Socket
  readonly authority: string
  readonly ready: (socket: Socket | undefined) => void
}

export class Tls {
  #context: SecureContext
  #authority: string
  /** The authority that checked the other side of each connection. */
  readonly #authorities = new WeakMap<Socket, string>()
  /** This server never listens: it gets connections that were accepted elsewhere. */
  readonly #server: Server
  readonly #arrivals = new Map<string, Arrival>()

  /** Throws `INVALID_ARGUMENT` if OpenSSL does not accept the certificates. */
  constructor(certificates: Certificates) {
    this.#context = contextOf(certificates)
    this.#authority = certificates.authority
    this.#server = createServer({
      ...optionsOf(certificates),
      ...CHECKED_LATER,
      requestCert: true,
      handshakeTimeout: HANDSHAKE_LIMITS.timeoutMs,
    })
    this.#server.on('secureConnection', (socket) => this.#arrived(socket))
    this.#server.on('tlsClientError', (_error, socket) => socket.destroy())
  }

  /** Uses these certificates for new connections. Throws `INVALID_ARGUMENT` if OpenSSL does not accept them. */
  use(certificates: Certificates): void {
    this.#context = contextOf(certificates)
    this.#authority = certificates.authority
    this.#server.setSecureContext(optionsOf(certificates))
  }

  /** Whether this process has replaced its certificate authority since the connection began. */
  hasFormerAuthority(socket: Socket): boolean {
    return this.#authorities.get(socket) !== this.#authority
  }

  /** @param raw a connection to encrypt, instead of a new one */
  connect({ host, port }: Address, raw?: Socket): TLSSocket {
    const socket = connect({
      ...CHECKED_LATER,
      host,
      port,
      socket: raw,
      secureContext: this.#context,
      checkServerIdentity: () => undefined,
      ...(isIP(host) === 0 ? { servername: host } : {}),
    })
    this.#authorities.set(socket, this.#authority)
    return socket.setNoDelay(true)
  }

  /**
   * Encrypts a connection that was accepted. A connection without TLS stays as it is, so that the handshake can tell the
   * other side what it lacks.
   *
   * @param ready gets the socket to use, or undefined if the connection has ended
   */
  accept(raw: Socket, ready: (socket: Socket | undefined) => void): void {
    const key = endsOf(raw)
    this.#arrivals.set(key, { raw, ready, authority: this.#authority })
    raw.on('error', () => {})
    raw.once('close', () => this.#take(key, raw)?.ready(undefined))
    raw.setTimeout(HANDSHAKE_LIMITS.timeoutMs, () => raw.destroy())
    raw.once('data', (first: Uint8Array) => {
      raw.setTimeout(0)
      raw.pause()
      raw.unshift(first)
      if (isTls(first)) {
        this.#server.emit('connection', raw)
        return
      }
      this.#take(key, raw)?.ready(raw)
      raw.resume()
    })
  }

  #arrived(socket: TLSSocket): void {
    const arrival = this.#take(endsOf(socket))
    if (arrival === undefined) {
      socket.destroy()
      return
    }
    this.#authorities.set(socket, arrival.authority)
    arrival.ready(socket)
  }

  #take(key: string, raw?: Socket): Arrival | undefined {
    const arrival = this.#arrivals.get(key)
    if (arrival === undefined || (raw !== undefined && arrival.raw !== raw)) return undefined
    this.#arrivals.delete(key)
    return arrival
  }
}

function contextOf(certificates: Certificates): SecureContext {
  try {
    return createSecureContext(optionsOf(certificates))
  } catch (cause) {
    throw new TroupeError(
      'INVALID_ARGUMENT',
      `\`tlsCertificate\` must be a certificate that OpenSSL accepts, but OpenSSL reports: ${messageOf(cause)}`,
      { cause },
    )
  }
}

function optionsOf({ certificate, key, authority }: Certificates): object {
  return { ...RULES, cert: certificate, key, ca: authority }
}

/** Identifies a connection by its two ends, because Node does not say which socket a TLS socket encrypts. */
function endsOf({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`
}
