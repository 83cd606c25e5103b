/**
 * Moves the leadership of the meta group when a member has no link to its leader. Only the leader replicates the shard
 * map and accepts reports. Without the link, the member could neither end a move of keys nor learn where keys have gone.
 */

import type { NodeId } from '../../base/identity.ts'
import type { Clock, Millis } from '../../base/time.ts'
import type { Group } from '../group/group.ts'
import type { BridgeRequest } from './request.ts'

/** How long a member is without a leader before it asks. Each leader thus has this long, even if none reaches all. */
const CUT_MS: Millis = 2000

export interface BridgePorts {
  readonly self: NodeId
  readonly clock: Clock
  /** Whether this node and another one hear each other. */
  readonly isInContact: (node: NodeId) => boolean
  tell(node: NodeId, request: BridgeRequest): void
}

export class Bridge {
  readonly #ports: BridgePorts
  /** Since when this node has neither had contact with a leader nor asked for another one. */
  #cutSince: Millis | undefined
  #turn = 0

  constructor(ports: BridgePorts) {
    this.#ports = ports
  }

  /** Asks the leader, through another voter, to hand over to that voter. Returns whether this node lacks a leader. */
  review({ isLeader, leader, core }: Group): boolean {
    const { self, clock, isInContact } = this.#ports
    if (isLeader || (leader !== undefined && isInContact(leader))) {
      this.#cutSince = undefined
      return false
    }
    this.#cutSince ??= clock.now()
    if (clock.now() - this.#cutSince < CUT_MS) return true
    this.#cutSince = clock.now()
    const voters = core.configuration.incoming.filter((node) => node !== self && isInContact(node))
    const to = voters[this.#turn++ % voters.length]
    if (to !== undefined) this.#ports.tell(to, { type: 'bridge', node: self, to })
    return true
  }

  /** Handles such a request on the leader. Its arrival shows that the voter has links to both nodes. */
  handle({ node, to }: BridgeRequest, meta: Group): void {
    const { self, isInContact } = this.#ports
    const mayLead = to !== self && meta.core.configuration.incoming.includes(to)
    if (mayLead && !isInContact(node) && !meta.core.isTransferring) meta.submit({ type: 'transfer', to })
  }
}
