/**
 * Moves the leadership of the meta group when a member that has no link to its leader misses a change of the ranges.
 * Other members relay requests to the leader, but only the leader replicates the shard map. Without the link, the member
 * could neither begin a move of keys nor learn where keys have gone. Its request also shows that the member is not gone.
 */

import { hashText } from '../../../../base/binary/hash.ts'
import type { NodeId } from '../../../../base/identity.ts'
import type { Clock, Millis } from '../../../../base/time.ts'
import type { Term } from '../../protocol/core.ts'
import type { Group } from '../group/group.ts'
import type { Groups } from '../group/groups.ts'
import type { BridgeRequest, MemberRequests } from './request.ts'

/** How long a member is without a leader before it asks, and how long a leader leads before it hands over. */
const CUT_MS: Millis = 2000

export interface BridgePorts {
  readonly self: NodeId
  readonly choosesRoles?: boolean | undefined
  readonly clock: Clock
  readonly groups: Groups
  /** The last reports of the nodes about themselves. */
  readonly readiness: {
    isReady(peer: NodeId): boolean
    leadsMeta(peer: NodeId): boolean
    readonly knowsOfRanges: boolean
  }
  readonly liveness: { isInContact(node: NodeId): boolean }
  readonly requests: MemberRequests
}

export class Bridge {
  readonly #ports: BridgePorts
  /** When this node lost its link to the leader, or last asked for another leader. Undefined while it has a link. */
  #cutSince: Millis | undefined
  /** The last term that this node has led, and since when. */
  #led: { readonly term: Term; readonly since: Millis } | undefined
  #cursor = 0

  constructor(ports: BridgePorts) {
    this.#ports = ports
  }

  /** Asks the leader, through another voter, to hand over to that voter. Returns whether this node lacks a leader. */
  review({ isLeader, leader, core }: Group): boolean {
    const { self, clock, groups, readiness, liveness } = this.#ports
    if (isLeader && this.#led?.term !== core.term) this.#led = { term: core.term, since: clock.now() }
    // A replica that hears nothing from the new leader goes on following the former one.
    const isLinked = isLeader || (leader !== undefined && liveness.isInContact(leader) && readiness.leadsMeta(leader))
    // Only range shards hand keys over. Without them, a node with an outdated shard map still finds each key.
    if (isLinked || !(readiness.knowsOfRanges || this.#ports.choosesRoles)) {
      this.#cutSince = undefined
      return false
    }
    this.#cutSince ??= clock.now()
    if (clock.now() - this.#cutSince < CUT_MS) return true
    this.#cutSince = clock.now()
    const voters = core.configuration.incoming.filter((node) => node !== self && liveness.isInContact(node))
    const to = voters[this.#cursor++ % voters.length]
    if (to !== undefined) this.#ports.requests.tell(to, { type: 'bridge', node: self, to, digest: digestOf(groups) })
    return true
  }

  /** Handles such a request on the leader. Its arrival shows that the voter has links to both nodes. */
  handle({ node, to, digest }: BridgeRequest, meta: Group): void {
    const { self, clock, groups, readiness, liveness } = this.#ports
    const { term, configuration, isTransferring } = meta.core
    if (isTransferring || this.#led?.term !== term || clock.now() - this.#led.since < CUT_MS) return
    const mayLead = to !== self && configuration.incoming.includes(to) && readiness.isReady(to)
    // If no node reaches all others, some member always asks. Only those that have missed something move the leader.
    if (mayLead && !liveness.isInContact(node) && digest !== digestOf(groups)) meta.submit({ type: 'transfer', to })
  }
}

/**
 * A digest of the ranges and the rules for their moves. It leaves out the places of replicas: a leader takes them from a
 * member that it does not reach, the next leader would give them back, and so on for ever.
 */
function digestOf({ shardMap, pace }: Groups): number {
  return hashText(JSON.stringify([shardMap?.ranges, pace.rules])) >>> 0
}
