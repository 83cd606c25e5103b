/**
 * Recovers a node whose data directory was replaced by an older copy. The node notes that on its disk before it sends
 * anything else, tells its peers, and votes again once all its replicas are up to date
 * (`native/engine/protocol/raft/recovery.ts`). Also reports the record that `troupe recover` has left in the cluster.
 */

import type { GroupId, NodeId } from '../../../../../base/identity.ts'
import { isLocal } from '../../../host/local-log.ts'
import type { Group } from '../../group/group.ts'
import type { Groups } from '../../group/groups.ts'
import { appliedRecovery } from '../../group/meta.ts'
import type { NodeEvent } from '../shared/ports.ts'
import { withDamaged } from './charter.ts'
import type { Introductions } from './introductions.ts'

export interface NodeRecoveryPorts {
  readonly node: NodeId
  readonly groups: Groups
  readonly introductions: Introductions
  /** Ends all connections at once: nothing more is sent, and received data is dropped. */
  disconnect(): void
  /** Deletes the data of this node that is not in the log of any group of replicas. */
  forget(): void
  /** Whether the node has got back all data that is not in the log of any group of replicas. */
  hasRest(): boolean
  /** Calls `task` once everything that the log has by now is on disk. */
  whenCommitted(task: () => void): void
  observe(event: Extract<NodeEvent, { readonly type: 'outdated' | 'recovered' | 'repaired' | 'rescued' }>): void
}

export class NodeRecovery {
  readonly #ports: NodeRecoveryPorts
  /**
   * Whether the disk has no note yet that this node is outdated. Until then the node has no connections, so it can't
   * vote.
   */
  isNoting = false
  /** The time of the last recovery of the cluster that this node has reported. */
  #reportedAt: number | undefined

  constructor(ports: NodeRecoveryPorts) {
    this.#ports = ports
  }

  /** Called when the node starts. */
  begin(): void {
    const { node, introductions } = this.#ports
    const { isOutdated, damaged } = introductions.charter
    if (isOutdated) {
      this.#ports.observe({ type: 'outdated', node })
      this.#ports.forget()
    }
    // A damaged store of this node begins empty, so nothing of it is left to repair.
    const replicas = damaged.filter(({ group }) => !isLocal(group))
    if (replicas.length === damaged.length) return
    this.#ports.whenCommitted(() => introductions.remember({ damaged: replicas }, () => introductions.introduceAgain()))
  }

  /** Called when a peer or a group's leader has noticed that this node's directory is an older copy. */
  start(): void {
    const { node, groups, introductions } = this.#ports
    if (introductions.charter.isOutdated || groups.members.length === 1) return
    this.#ports.observe({ type: 'outdated', node })
    this.isNoting = true
    this.#ports.disconnect()
    introductions.remember({ isOutdated: true }, () => {
      this.isNoting = false
      this.#ports.forget()
      for (const group of groups.all.values()) group.submit({ type: 'recover' })
      introductions.introduceAgain()
    })
  }

  /**
   * Replaces a replica whose data the disk has damaged, once another node leads the group. Before that, this node stores
   * what the old replica had confirmed, and tells the leader to send everything again.
   */
  #renew(group: Group): void {
    const { groups, introductions } = this.#ports
    const confirmed = group.core.last
    group.stop()
    const damaged = withDamaged(introductions.charter.damaged, [{ id: group.id, confirmed }])
    introductions.remember({ damaged }, () => {
      introductions.introduceAgain()
      groups.renew(group)
    })
  }

  /** Notes that a replica has received everything that it had lost. */
  arrived(id: GroupId): void {
    const { groups, introductions } = this.#ports
    const damaged = introductions.charter.damaged.filter(({ group }) => group !== id)
    const isRepaired = damaged.length < introductions.charter.damaged.length
    introductions.remember({ ...groups.arrived(id), damaged }, () => {
      if (!isRepaired) return
      this.#ports.observe({ type: 'repaired', group: id })
      introductions.introduceAgain()
    })
  }

  #reportRescue(meta: Group): void {
    const record = appliedRecovery(meta)
    if (record === undefined || record.at === this.#reportedAt) return
    this.#reportedAt = record.at
    this.#ports.observe({ type: 'rescued', record })
  }

  /** @param reviewed the replicas to which something has happened since the last review */
  review(reviewed: Iterable<Group>): void {
    const { node, groups, introductions } = this.#ports
    for (const group of reviewed) {
      const { leader } = group.core
      if (group === groups.meta) this.#reportRescue(group)
      if (group.isDamaged && !group.isStopped && leader !== undefined && leader !== node) this.#renew(group)
    }
    // While the disk notes that the node is outdated, its replicas do not know it yet, and seem to be whole.
    if (!introductions.charter.isOutdated || this.isNoting) return
    groups.forgetGone()
    if (!groups.areWhole || !this.#ports.hasRest()) return
    introductions.remember({ isOutdated: false }, () => {
      this.#ports.observe({ type: 'recovered', node })
      introductions.introduceAgain()
    })
  }
}
