import { REPLY } from '../../../format/wire/request.ts'
import type { ReplyTarget, Source } from '../stream/source.ts'

/** The name of a command, by which a copy of the command is recognised. */
export interface SettlementName {
  readonly session: number
  readonly sequence: number
}

/**
 * A command that ends leases, with the source that waits for the reply. Without a source it comes from the leader
 * itself, because the lease has run out. `Lease` is a type parameter, because a lease refers to its settlement.
 */
export class Settlement<Lease> implements ReplyTarget {
  readonly leases: readonly Lease[]
  readonly session: number
  readonly sequence: number
  readonly #source: Source | undefined
  readonly #settled: (settlement: Settlement<Lease>, status: number, machineStatus: number) => void

  constructor(
    leases: readonly Lease[],
    name: SettlementName,
    source: Source | undefined,
    settled: (settlement: Settlement<Lease>, status: number, machineStatus: number) => void,
  ) {
    this.leases = leases
    this.session = name.session
    this.sequence = name.sequence
    this.#source = source
    this.#settled = settled
  }

  get isExpiry(): boolean {
    return this.#source === undefined
  }

  reply(id: number, status: number, bytes: Uint8Array): void {
    this.#source?.reply(id, status, bytes)
    this.#settled(this, status, status === REPLY.answered ? (bytes[0] ?? 0) : 0)
  }
}
