/** Runs the handshakes of incoming connections, and limits how many run at once. */

import type { Socket } from 'node:net'
import { performance } from 'node:perf_hooks'
import type { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { Handshake } from '../../native/format/wire/handshake.ts'
import { checkCertificate } from './certificate.ts'
import type { HandshakeLimits, HandshakeResult, Identify } from './handshake.ts'
import { openConnection } from './privacy.ts'
import type { Tls } from './tls.ts'

export interface ReceptionPorts {
  handshake(identify: Identify | undefined): Handshake
  /** See `shakeHands` for the state of the socket. */
  done(socket: Socket, result: HandshakeResult): void
  /** Called when strangers were refused, at most once a minute. `from` is the IP address of the last one. */
  refused(from: string, error: TroupeError): void
  /** Called when a connection was closed to make room for others. */
  dropped(): void
  readonly tls: Tls | undefined
  readonly limits: { readonly handshakes: number; readonly handshake: HandshakeLimits }
}

/** How often refusals are reported, so that strangers cannot fill the log. */
const REPORT_MS: Millis = 60_000

export class IncomingHandshakes {
  readonly #ports: ReceptionPorts
  #reportedAt: Millis = Number.NEGATIVE_INFINITY
  /** The accepted sockets whose handshakes have not ended, the oldest first. */
  readonly #sockets = new Set<Socket>()

  constructor(ports: ReceptionPorts) {
    this.#ports = ports
  }

  answer(accepted: Socket): void {
    this.#makeRoom()
    this.#sockets.add(accepted)
    const { tls } = this.#ports
    if (tls === undefined) {
      this.#shakeHands(accepted, accepted)
      return
    }
    tls.accept(accepted, (socket) => {
      if (socket === undefined) this.#sockets.delete(accepted)
      else this.#shakeHands(accepted, socket, (peer) => checkCertificate(socket, peer))
    })
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy()
  }

  #shakeHands(accepted: Socket, socket: Socket, identify?: Identify): void {
    const { remoteAddress = 'an unknown address' } = accepted
    openConnection(socket, this.#ports.handshake(identify), this.#ports.limits.handshake, (opened, result) => {
      if (!this.#sockets.delete(accepted)) return
      if (result.type === 'refused') this.#report(remoteAddress, result.error)
      this.#ports.done(opened, result)
    })
  }

  #report(from: string, error: TroupeError): void {
    const now = performance.now()
    const isStranger = error.code === 'UNAUTHENTICATED' || error.details.level !== undefined
    if (!isStranger || now < this.#reportedAt + REPORT_MS) return
    this.#reportedAt = now
    this.#ports.refused(from, error)
  }

  /** Drops the oldest handshake when there are too many, so that silent connections keep nobody out. */
  #makeRoom(): void {
    if (this.#sockets.size < this.#ports.limits.handshakes) return
    for (const oldest of this.#sockets) {
      this.#sockets.delete(oldest)
      this.#ports.dropped()
      oldest.destroy()
      return
    }
  }
}
