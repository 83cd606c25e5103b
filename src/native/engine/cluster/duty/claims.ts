/** After a change of leader, gives consumers time to claim their deliveries before these are repeated. */

import type { Millis, TimePorts, Timer } from '../../../../base/time.ts'
import { REPLY } from '../../../format/wire/request.ts'
import { leaderHint } from '../stream/refusal.ts'
import type { Source } from '../stream/source.ts'

/**
 * How long consumers may claim their deliveries from a new leader. Clients find it within this time, even if it has
 * just restarted.
 */
const CLAIM_MS: Millis = 1500
const EARLY_LIMIT = 10_000
/** How long the slowest consumers of a lost leader may need to find the next one. */
const RETURN_MS: Millis = 3000
const FIRST_TERM = 1

/** A request under a lease of an earlier leader, which the consumer may still claim from this leader. */
export interface EarlyRequest {
  readonly source: Source
  readonly id: number
  readonly again: () => void
}

export class Claims {
  readonly #ports: TimePorts
  readonly #closed: () => void
  #until: Millis = Number.POSITIVE_INFINITY
  /** When the consumers of the last leader will have had time to return. */
  returnedAt: Millis = 0
  #timer: Timer | undefined
  #early: EarlyRequest[] = []

  /** @param closed called when consumers can no longer claim their deliveries */
  constructor(ports: TimePorts, closed: () => void) {
    this.#ports = ports
    this.#closed = closed
  }

  /**
   * Opens the time for claims, because this replica begins to lead. In the first term there was no earlier leader, so
   * there is nothing to claim.
   */
  begin(term: number): void {
    const { clock, scheduler } = this.#ports
    const isFirst = term === FIRST_TERM
    this.#until = clock.now() + (isFirst ? 0 : CLAIM_MS)
    this.returnedAt = clock.now() + (isFirst ? 0 : RETURN_MS)
    this.#timer = scheduler.at(this.#until, () => {
      this.retry()
      this.#closed()
    })
    this.retry()
  }

  /** Whether consumers can still claim the deliveries that they have from the former leader. */
  get areOpen(): boolean {
    return this.#ports.clock.now() < this.#until
  }

  /**
   * Keeps a request until a claim has come, or the time for claims is over. Returns false if the request must be
   * answered now.
   */
  wait(request: EarlyRequest): boolean {
    if (!this.areOpen || this.#early.length >= EARLY_LIMIT) return false
    this.#early.push(request)
    return true
  }

  /** Handles the kept requests again. Those that must still wait for claims are kept again. */
  retry(): void {
    for (const { again } of this.#early.splice(0)) again()
  }

  /** Drops the kept requests, because this replica no longer leads: clients send them to the next leader. */
  end(): void {
    this.#timer?.cancel()
    this.#until = Number.POSITIVE_INFINITY
    for (const { source, id } of this.#early.splice(0)) source.reply(id, REPLY.notLeader, leaderHint(undefined))
  }
}
