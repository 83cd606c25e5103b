/** Ends an ephemeral lease soon after its holder's connection has closed, without waiting for its ttl. See decision 100. */

import { NO_BYTES } from '../../../../base/binary/bytes.ts'
import type { NodeId } from '../../../../base/identity.ts'
import type { Millis, Timer } from '../../../../base/time.ts'
import { anonymousCommand } from '../../../format/command/command.ts'
import { encodeEphemeral, encodeLease, LEASE_COMMAND } from '../../../format/command/lease.ts'
import type { HandoverNote } from '../../../format/wire/handover-note.ts'
import { REPLY } from '../../../format/wire/request.ts'
import type { Source } from '../stream/source.ts'
import { CLAIM_MS } from './delivery-leases.ts'
import type { LeasePorts } from './leases.ts'

export interface EphemeralPorts extends LeasePorts {
  inherited(): HandoverNote | undefined
  peers(): readonly NodeId[]
  /** `-Infinity` for a peer that is not connected. */
  lastHeard(peer: NodeId): Millis
}

/** How long a holder may take to connect again. A peer that sends nothing for as long counts as cut off. */
const RETURN_MS: Millis = 500
const STREAMS_LIMIT = 65_536

interface Presence {
  readonly source: Source
  readonly id: number
}

export class EphemeralLeases {
  readonly #ports: EphemeralPorts
  /** The newest stream of each lease. The connection of an earlier one may be dead. */
  readonly #present = new Map<number, Presence>()
  readonly #absent = new Map<number, Timer>()
  /** Whether each holder that has just connected runs beside this node. The log must say so. */
  readonly #places = new Map<number, boolean>()
  #isLeading = false

  constructor(ports: EphemeralPorts) {
    this.#ports = ports
  }

  get absent(): readonly number[] {
    return [...this.#absent.keys()]
  }

  /** @param isNear whether the holder runs beside this node, and so may die with it */
  open(source: Source, id: number, lease: number, isNear: boolean): void {
    this.#absent.get(lease)?.cancel()
    this.#absent.delete(lease)
    this.#dismiss(lease)
    if (this.#present.size >= STREAMS_LIMIT) {
      source.reply(id, REPLY.ended, NO_BYTES)
      return
    }
    const presence = { source, id }
    source.open(id, { credit() {}, resume() {}, close: () => this.#close(lease, presence) })
    this.#present.set(lease, presence)
    source.reply(id, REPLY.event, NO_BYTES)
    this.#places.set(lease, isNear)
    this.advance()
  }

  advance(): void {
    if ((this.#isLeading && this.#places.size === 0) || !this.#ports.isActive()) return
    if (!this.#isLeading) this.#takeOver()
    for (const [lease, isNear] of this.#places) {
      this.#places.delete(lease)
      if (isNear !== this.#ports.leases().ephemeral.has(lease))
        this.#propose(anonymousCommand(LEASE_COMMAND.ephemeral, (writer) => encodeEphemeral(writer, lease, isNear)))
    }
  }

  /** Awaits the holders that may have died with the last leader, or just before it. Others may only be blocked. */
  #takeOver(): void {
    this.#isLeading = true
    const absent = this.#ports.inherited()?.absent
    for (const lease of absent ?? this.#ports.leases().ephemeral)
      if (!this.#present.has(lease)) this.#await(lease, absent === undefined ? CLAIM_MS : RETURN_MS)
  }

  stepDown(): void {
    this.#isLeading = false
    for (const timer of this.#absent.values()) timer.cancel()
    this.#absent.clear()
    for (const lease of this.#present.keys()) this.#dismiss(lease)
    this.#places.clear()
  }

  /** Ends the stream of a lease. A holder that still reads it opens another one. */
  #dismiss(lease: number): void {
    const presence = this.#present.get(lease)
    this.#present.delete(lease)
    presence?.source.ended(presence.id)
    presence?.source.reply(presence.id, REPLY.ended, NO_BYTES)
  }

  #close(lease: number, presence: Presence): void {
    presence.source.ended(presence.id)
    if (this.#present.get(lease) !== presence) return
    this.#present.delete(lease)
    this.#await(lease, RETURN_MS)
  }

  #await(lease: number, timeout: Millis): void {
    const { clock, scheduler } = this.#ports
    this.#absent.get(lease)?.cancel()
    this.#absent.set(
      lease,
      scheduler.at(clock.now() + timeout, () => this.#expire(lease)),
    )
  }

  #expire(lease: number): void {
    this.#absent.delete(lease)
    if (!this.#ports.isActive()) this.#await(lease, RETURN_MS)
    else if (this.#ports.leases().has(lease) && !this.#isAnyPeerSilent())
      this.#propose(anonymousCommand(LEASE_COMMAND.leaseExpire, (writer) => encodeLease(writer, lease)))
  }

  /** Ignores the reply: if the command is lost, the lease ends after its ttl. */
  #propose(command: Uint8Array): void {
    this.#ports.propose({ reply(): void {} }, 0, command)
  }

  /** A silent peer may be cut off, and the holder may still work beside it. */
  #isAnyPeerSilent(): boolean {
    const ports = this.#ports
    const heard = ports.peers().map((peer) => ports.lastHeard(peer))
    return heard.some((at) => Number.isFinite(at) && at < ports.clock.now() - RETURN_MS)
  }
}
