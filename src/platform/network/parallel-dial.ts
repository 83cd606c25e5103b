/**
 * Opens a connection with several attempts in parallel. After an outage, the operating system repeats a running attempt
 * at growing intervals, while a new attempt succeeds at once.
 */

import { connect, type Socket } from 'node:net'
import { clearInterval, setInterval } from 'node:timers'
import { parseAddress } from '../../api/runtime/address.ts'
import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { Handshake } from '../../native/format/wire/handshake.ts'
import { checkCertificate } from './certificate.ts'
import { type HandshakeLimits, type HandshakeResult, hangUp, type Identify } from './handshake.ts'
import { openConnection } from './privacy.ts'
import type { Tls } from './tls.ts'

/** How long an attempt to connect runs alone before another one starts beside it. */
const NEXT_ATTEMPT_MS: Millis = 1_000

export interface ParallelDialPorts {
  handshake(identify: Identify | undefined): Handshake
  readonly tls: Tls | undefined
  /** The host names that stand for an IP address. The certificate there may have one of them instead. */
  readonly namesOf?: ((address: string) => readonly string[]) | undefined
  readonly limits: HandshakeLimits
  /** Called once, unless the dial was cancelled; see `shakeHands` for the state of the socket. */
  done(socket: Socket, result: HandshakeResult): void
}

export class ParallelDial {
  readonly #address: ReturnType<typeof parseAddress>
  readonly #hosts: readonly string[]
  readonly #ports: ParallelDialPorts
  readonly #attempts = new Set<Socket>()
  readonly #timer: NodeJS.Timeout
  #elapsedMs = 0

  constructor(address: string, ports: ParallelDialPorts) {
    this.#address = parseAddress(address)
    this.#hosts = [...(ports.namesOf?.(address) ?? []), this.#address.host]
    this.#ports = ports
    this.#timer = setInterval(() => this.#attemptAgain(), NEXT_ATTEMPT_MS)
    this.#attempt()
  }

  cancel(): void {
    this.#keep(undefined)
  }

  #attemptAgain(): void {
    this.#elapsedMs += NEXT_ATTEMPT_MS
    // Without time for another attempt, the running ones may use the time that is left.
    if (this.#elapsedMs + NEXT_ATTEMPT_MS > this.#ports.limits.timeoutMs) clearInterval(this.#timer)
    else this.#attempt()
  }

  #attempt(): void {
    const { limits, tls } = this.#ports
    const socket = tls?.connect(this.#address) ?? connect({ ...this.#address, noDelay: true })
    const identify: Identify = (peer) => checkCertificate(socket, peer, this.#hosts)
    this.#attempts.add(socket)
    const left = { ...limits, timeoutMs: limits.timeoutMs - this.#elapsedMs }
    const handshake = this.#ports.handshake(tls && identify)
    openConnection(socket, handshake, left, (opened, result) => this.#ended(socket, opened, result))
    // The network works again, so end the other attempts: a busy node need not answer them, too.
    socket.once('connect', () => this.#keep(socket))
  }

  /** Ends all attempts to connect except this one. */
  #keep(kept: Socket | undefined): void {
    clearInterval(this.#timer)
    for (const socket of this.#attempts) {
      if (socket === kept) continue
      this.#attempts.delete(socket)
      socket.destroy()
    }
  }

  #ended(attempt: Socket, socket: Socket, result: HandshakeResult): void {
    if (!this.#attempts.delete(attempt)) {
      if (result.type === 'accepted') hangUp(socket)
      return
    }
    this.#keep(undefined)
    this.#ports.done(socket, result)
  }
}

/** Whether a node closed the connection without an answer: it is starting, or has too many connections. */
export function isClosedUnanswered(error: unknown): boolean {
  return error instanceof TroupeError && error.details.wasClosed === true
}
