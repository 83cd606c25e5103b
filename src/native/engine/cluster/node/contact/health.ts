/** Reports when this node loses another node, a leader or the majority, and when it is back: one event for each. */

import { type GroupId, META_GROUP, type NodeId } from '../../../../../base/identity.ts'
import type { Millis, TimePorts } from '../../../../../base/time.ts'
import type { Groups } from '../../group/groups.ts'

export type HealthEvent =
  | ({ readonly type: 'node-lost' | 'node-back'; readonly node: NodeId } & Reach)
  | ({ readonly type: 'majority-lost' | 'majority-back' } & Reach)
  | { readonly type: 'leader-lost'; readonly shards: number }
  /** Every shard of the cluster has a leader again. */
  | { readonly type: 'leader-back' }
  /** The cluster has had exactly two members for a while. */
  | { readonly type: 'two-members' }

export interface Reach {
  /** The number of members that this node reaches, itself included. */
  readonly reached: number
  readonly members: number
}

export interface HealthPorts extends TimePorts {
  readonly self: NodeId
  members(): readonly NodeId[]
  isConnected(node: NodeId): boolean
  /** The groups of this node, with their leaders. The meta group owns no shards. */
  groups(): Iterable<{ readonly id: GroupId; readonly leader: NodeId | undefined; readonly shards: number }>
  report(event: HealthEvent): void
}

/** The time that a planned change of leader may take before the leader counts as lost. */
const HANDOVER_MS: Millis = 250

/** A node waits this long before it warns of two members, because a third may be joining. */
const GROWTH_MS: Millis = 10_000

export class Health {
  readonly #ports: HealthPorts
  readonly #lost = new Set<NodeId>()
  /** The members that were connected at some time. */
  readonly #met = new Set<NodeId>()
  /** The groups that have had a leader. */
  readonly #led = new Set<GroupId>()
  #hasMajority = true
  #isLeaderless = false
  #isChecking = false
  #isPair = false

  constructor(ports: HealthPorts) {
    this.#ports = ports
  }

  /** Call this when a connection or a leader has changed. */
  review(): void {
    this.#reviewNodes()
    this.#reviewSize()
    if (this.#leaderless() > 0) this.#checkLater()
    else if (this.#isLeaderless) {
      this.#isLeaderless = false
      this.#ports.report({ type: 'leader-back' })
    }
  }

  /** The number of shards that have lost their leader. The shards of a new group have no leader to lose. */
  #leaderless(): number {
    let count = 0
    for (const { id, leader, shards } of this.#ports.groups()) {
      if (leader !== undefined) this.#led.add(id)
      else if (this.#led.has(id)) count += shards
    }
    return count
  }

  #reviewSize(): void {
    const { clock, scheduler } = this.#ports
    const wasPair = this.#isPair
    this.#isPair = this.#ports.members().length === 2
    if (!this.#isPair || wasPair) return
    scheduler.at(clock.now() + GROWTH_MS, () => {
      if (this.#isPair) this.#ports.report({ type: 'two-members' })
    })
  }

  #reviewNodes(): void {
    const ports = this.#ports
    const all = ports.members()
    const up = all.filter((node) => node === ports.self || ports.isConnected(node))
    const reach = { reached: up.length, members: all.length }
    const hasMajority = up.length * 2 > all.length
    for (const node of all) {
      if (!up.includes(node)) {
        if (!this.#met.has(node) || this.#lost.has(node)) continue
        this.#lost.add(node)
        ports.report({ type: 'node-lost', node, ...reach })
        continue
      }
      this.#met.add(node)
      if (this.#lost.delete(node)) ports.report({ type: 'node-back', node, ...reach })
    }
    if (hasMajority === this.#hasMajority || this.#met.size * 2 <= all.length) return
    this.#hasMajority = hasMajority
    ports.report({ type: hasMajority ? 'majority-back' : 'majority-lost', ...reach })
  }

  /** Waits before it reports a lost leader, because a planned change of leader takes a moment, too. */
  #checkLater(): void {
    const { clock, scheduler } = this.#ports
    if (this.#isChecking || this.#isLeaderless) return
    this.#isChecking = true
    scheduler.at(clock.now() + HANDOVER_MS, () => {
      this.#isChecking = false
      const shards = this.#leaderless()
      if (shards === 0) return
      this.#isLeaderless = true
      this.#ports.report({ type: 'leader-lost', shards })
    })
  }
}

interface NodeParts extends Pick<HealthPorts, 'clock' | 'scheduler' | 'self'> {
  readonly groups: Groups
  readonly transport: { isTrusted(node: NodeId): boolean }
  observe(event: HealthEvent): void
}

/** @param isEnding whether the node drains or has stopped. It hands over on purpose then, and its peers may stop, too. */
export function newHealth(parts: NodeParts, isEnding: () => boolean): Health {
  return new Health({
    ...parts,
    members: () => parts.groups.members,
    isConnected: (node) => parts.transport.isTrusted(node),
    groups: () => groupLeaders(parts.groups),
    report: (event) => {
      if (!isEnding()) parts.observe(event)
    },
  })
}

function groupLeaders(groups: Groups): ReturnType<HealthPorts['groups']> {
  return [...groups.all.values()].map(({ id, core }) => ({
    id,
    leader: core.leader,
    shards: id === META_GROUP ? 0 : groups.shardsOf(id).length,
  }))
}
