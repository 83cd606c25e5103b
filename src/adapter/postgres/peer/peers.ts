/** Lets programs see each other and exchange messages through PostgreSQL, without a port of their own. */

import { detached, type Millis } from '../../../base/time.ts'
import { orAborted } from '../../../call/pause.ts'
import type { Membership, PeerHandler, Peers } from '../../../contract/contract.ts'
import { BACKGROUND_TIME } from '../../shared/time.ts'
import type { PostgresParts } from '../part/parts.ts'
import { PostgresMembership } from './membership.ts'

/** How long a driver that closes tries to tell the others. If that fails, they find that this program is silent. */
const LEAVE_MS: Millis = 2000

export class PostgresPeers implements Peers {
  readonly #parts: PostgresParts
  /** Each membership with the promise of its end. */
  readonly #running = new Map<Membership, Promise<unknown>>()

  constructor(parts: PostgresParts) {
    this.#parts = parts
  }

  join(name: string, info: Uint8Array, handler: PeerHandler): Membership {
    this.#parts.database.calls.throwIfClosed()
    const membership = new PostgresMembership(this.#parts, { name, info, handler })
    const run = (): Promise<void> => membership.run()
    const ended = detached(BACKGROUND_TIME.scheduler, run).then(() => this.#running.delete(membership))
    this.#running.set(membership, ended)
    return membership
  }

  async close(): Promise<void> {
    for (const membership of this.#running.keys()) membership.leave()
    const ended = Promise.all(this.#running.values())
    await this.#parts.database.calls.run({ timeout: LEAVE_MS }, (signal) => orAborted(ended, signal)).catch(() => {})
  }
}
