/** The addresses that a node dials: those that it was given, and those of nodes that have knocked. */

import { parseAddress } from '../../api/runtime/address.ts'
import type { TroupeError } from '../../base/error.ts'
import type { NodeId } from '../../base/identity.ts'
import type { Party } from '../../native/format/wire/handshake.ts'
import { Dialer, type DialerPorts } from './dialer.ts'
import { NameWatch } from './name-watch.ts'

/** The most addresses to which a node connects, including those that it learned from other nodes. */
const MOST_DIALERS = 1_024

export class Dialers {
  readonly #ports: DialerPorts
  readonly #all = new Map<string, Dialer>()
  /** The dialers of addresses that were not given. Each ends when it fails, because its node can knock again. */
  readonly #learned = new WeakSet<Dialer>()
  readonly #names = new NameWatch((addresses) => this.#dialExactly(addresses))
  #isStarted = false

  constructor(ports: DialerPorts) {
    this.#ports = {
      ...ports,
      namesOf: (address) => this.#names.namesOf(address),
      connected: (socket, agreement, dialer) => {
        this.#names.answered(dialer.address)
        ports.connected(socket, agreement, dialer)
      },
      reaches: (peer, dialer) => {
        const isReached = ports.reaches(peer, dialer) || this.#isMeeting(peer)
        if (isReached) this.#names.answered(dialer.address)
        return isReached
      },
      failed: (dialer, error) => this.#failed(dialer, error, ports),
    }
  }

  start(): void {
    this.#isStarted = true
    for (const dialer of this.#all.values()) dialer.dial()
  }

  /** Dials these addresses from now on, and no others. */
  dial(addresses: readonly string[]): void {
    this.#names.dial(addresses)
  }

  /** Dials a node that has knocked. */
  dialBack(node: NodeId, address: string): void {
    const hasMoved = this.of(node).every((dialer) => dialer.announced !== address)
    if (hasMoved && this.#all.size < MOST_DIALERS && isAddress(address)) {
      const isNew = !this.#all.has(address)
      const dialer = this.#keepDialing(address)
      dialer.node = node
      if (isNew) this.#learned.add(dialer)
    }
    for (const dialer of this.of(node)) dialer.dial()
  }

  of(node: NodeId): readonly Dialer[] {
    return [...this.#all.values()].filter((dialer) => dialer.node === node)
  }

  /** Whether one of the given addresses leads to a node, so that the next start finds it, too. */
  leadsTo(node: NodeId): boolean {
    return this.of(node).some((dialer) => !this.#learned.has(dialer))
  }

  /** The addresses at which a node may run, but is not connected. */
  get unanswered(): readonly string[] {
    const isOpen = ({ isVacant, node }: Dialer): boolean =>
      !isVacant && (node === undefined || !this.#ports.isConnected(node))
    return [
      ...new Set([...this.#names.unknown, ...[...this.#all.values()].filter(isOpen).map(({ address }) => address)]),
    ]
  }

  close(): void {
    this.#names.close()
    for (const dialer of this.#all.values()) dialer.stop()
  }

  #isMeeting({ node, start }: Party): boolean {
    return [...this.#all.values()].some(({ meeting }) => meeting?.node === node && meeting.start === start)
  }

  #dialExactly(addresses: readonly string[]): void {
    for (const dialer of this.#all.values()) if (!addresses.includes(dialer.address)) this.#forget(dialer)
    for (const address of addresses) this.#learned.delete(this.#keepDialing(address))
  }

  #keepDialing(address: string): Dialer {
    const known = this.#all.get(address)
    if (known !== undefined) return known
    parseAddress(address)
    const dialer = new Dialer(address, this.#ports)
    this.#all.set(address, dialer)
    if (this.#isStarted) dialer.dial()
    return dialer
  }

  #failed(dialer: Dialer, error: TroupeError, ports: DialerPorts): void {
    if (this.#learned.has(dialer)) this.#forget(dialer)
    if (dialer.isVacant) this.#names.vacated(dialer.address)
    ports.failed(dialer, error)
  }

  #forget(dialer: Dialer): void {
    dialer.stop()
    this.#all.delete(dialer.address)
  }
}

function isAddress(text: string): boolean {
  try {
    return parseAddress(text).port > 0
  } catch {
    return false
  }
}
