/** Connects to one address, and retries with growing pauses. */

import type { Socket } from 'node:net'
import { clearTimeout, setTimeout } from 'node:timers'
import { Backoff, withJitter } from '../../base/backoff.ts'
import { TroupeError } from '../../base/error.ts'
import type { NodeId } from '../../base/identity.ts'
import type { Random } from '../../base/random.ts'
import type { Millis } from '../../base/time.ts'
import type { Agreement, Party } from '../../native/format/wire/handshake.ts'
import { type HandshakeLimits, showsVacancy } from './handshake.ts'
import { ParallelDial, type ParallelDialPorts } from './parallel-dial.ts'

export interface DialerPorts extends Pick<ParallelDialPorts, 'handshake' | 'tls' | 'namesOf'> {
  /** Called when a connection was established. The socket is paused. */
  connected(socket: Socket, agreement: Agreement, dialer: Dialer): void
  failed(dialer: Dialer, error: TroupeError): void
  /** Whether this node already has a connection to the other one. */
  isConnected(node: NodeId): boolean
  /** Whether another connection already leads to this very process. */
  reaches(peer: Party, dialer: Dialer): boolean
  readonly random: Random
  readonly limits: {
    readonly handshake: HandshakeLimits
    readonly firstRetryMs: Millis
    readonly lastRetryMs: Millis
  }
}

/** The pause between the attempts to reach a node that has stopped in order. */
const STOPPED_MS: Millis = 60_000

export class Dialer {
  readonly address: string
  /** The node that answered last at this address; undefined before the first answer. */
  node: NodeId | undefined
  /** The address that this node has named as its own. It may be another name of the dialled one. */
  announced: string | undefined
  /** The process that has introduced itself in the running handshake. */
  meeting: Party | undefined
  /** Whether the last attempt has shown that no node of this cluster runs at the address. Silence does not show that. */
  isVacant = false
  /** How often the node has answered since the last lasting connection. */
  knocks = 0
  readonly #ports: DialerPorts
  #dial: ParallelDial | undefined
  #timer: NodeJS.Timeout | undefined
  readonly #backoff: Backoff
  /** Whether the node has stopped in order, and connects by itself when it returns. */
  #awaitsKnock = false
  #stopped = false

  constructor(address: string, ports: DialerPorts) {
    this.address = address
    this.#ports = ports
    const { firstRetryMs, lastRetryMs } = ports.limits
    this.#backoff = new Backoff({ firstMs: firstRetryMs, longestMs: lastRetryMs }, ports.random)
  }

  /** Dials at once, unless an attempt is in progress, and resets the pause to the shortest. */
  dial(): void {
    this.isVacant = this.#stopped
    this.#awaitsKnock = false
    this.#backoff.reset()
    if (this.#dial === undefined) this.#attempt()
  }

  /** Dials after a pause that grows with each call. */
  retry(): void {
    this.#later(this.#awaitsKnock ? withJitter(STOPPED_MS, this.#ports.random) : this.#backoff.next())
  }

  /** Dials after the longest pause, to rest. */
  rest(): void {
    this.#later(withJitter(this.#ports.limits.lastRetryMs, this.#ports.random))
  }

  /** Dials rarely from now on, because the node has stopped, and knocks when it returns. */
  awaitKnock(): void {
    this.isVacant = this.#awaitsKnock = true
    this.retry()
  }

  stop(): void {
    this.#stopped = this.isVacant = true
    clearTimeout(this.#timer)
    this.#dial?.cancel()
  }

  #attempt(): void {
    clearTimeout(this.#timer)
    if (this.#stopped || (this.node !== undefined && this.#ports.isConnected(this.node))) return
    this.#dial = new ParallelDial(this.address, {
      handshake: (identify) =>
        this.#ports.handshake((peer) => {
          identify?.(peer)
          this.#meet(peer)
        }),
      tls: this.#ports.tls,
      namesOf: this.#ports.namesOf,
      limits: this.#ports.limits.handshake,
      done: (socket, result) => {
        this.#dial = this.meeting = undefined
        this.isVacant = result.type === 'refused' && showsVacancy(result.error)
        // If there is a connection already, the next attempt finds it and does nothing. When that connection is lost,
        // the network dials again.
        this.retry()
        if (result.type === 'accepted') this.#ports.connected(socket, result.agreement, this)
        else if (result.error.details.isSuperfluous !== true) this.#ports.failed(this, result.error)
      },
    })
  }

  /** A node can have several addresses. Ends a second handshake with it, which would replace a working connection. */
  #meet(peer: Party): void {
    if (!this.#ports.reaches(peer, this)) {
      this.meeting = peer
      return
    }
    this.node = peer.node as NodeId
    this.announced = peer.address
    throw new TroupeError('CLOSED', 'the two nodes already have a connection', { details: { isSuperfluous: true } })
  }

  #later(pauseMs: Millis): void {
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => this.#attempt(), pauseMs)
    this.#timer.unref()
  }
}
