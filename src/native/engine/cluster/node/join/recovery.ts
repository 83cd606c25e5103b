/**
 * Recovers a node whose data directory was replaced by an older copy. The node notes that on its disk before it sends
 * anything else, tells its peers, and votes again once all its replicas are up to date
 * (`native/engine/protocol/raft/recovery.ts`). Also reports the record that `troupe recover` has left in the cluster.
 */

import type { GroupId } from '../../../../../base/identity.ts'
import { isLocal } from '../../../host/local-log.ts'
import type { Group } from '../../group/group.ts'
import type { Groups } from '../../group/groups.ts'
import { appliedRecovery } from '../../group/meta.ts'
import type { Transport } from '../contact/transport.ts'
import type { NodeContext, NodePart, PartPorts } from '../shared/context.ts'
import type { Introductions } from './introductions.ts'
import { type StoredManifest, withDamaged } from './manifest.ts'

interface RecoveryParts {
  readonly manifest: StoredManifest
  readonly transport: Transport
  readonly groups: Groups
  readonly introductions: Introductions
  /** The data of this node that is not in the log of any group. */
  readonly leaderless: { readonly isWhole: boolean; forget(): void }
}

export class NodeRecovery implements NodePart {
  readonly #ports: PartPorts
  readonly #parts: RecoveryParts
  /** The time of the last recovery of the cluster that this node has reported. */
  #reportedAt: number | undefined

  constructor({ ports }: NodeContext, parts: RecoveryParts) {
    this.#ports = ports
    this.#parts = parts
  }

  start(): void {
    const { manifest, introductions, leaderless } = this.#parts
    const { isOutdated, damaged } = manifest.facts
    if (isOutdated) {
      this.#ports.observe({ type: 'outdated', node: this.#ports.self })
      leaderless.forget()
    }
    // A damaged store of this node begins empty, so nothing of it is left to repair.
    const replicas = damaged.filter(({ group }) => !isLocal(group))
    if (replicas.length === damaged.length) return
    this.#ports.whenCommitted(() => manifest.remember({ damaged: replicas }, () => introductions.introduceAgain()))
  }

  /** Called when a peer or a group's leader has noticed that this node's directory is an older copy. */
  outdated(): void {
    const { manifest, transport, groups, introductions, leaderless } = this.#parts
    if (manifest.facts.isOutdated || groups.members.length === 1) return
    this.#ports.observe({ type: 'outdated', node: this.#ports.self })
    // The node must not vote before its disk has the note, so it has no connections until then.
    transport.suspend()
    manifest.remember({ isOutdated: true }, () => {
      transport.resume()
      leaderless.forget()
      for (const group of groups.all.values()) group.submit({ type: 'recover' })
      introductions.introduceAgain()
    })
  }

  /**
   * Replaces a replica whose data the disk has damaged, once another node leads the group. Before that, this node stores
   * what the old replica had confirmed, and tells the leader to send everything again.
   */
  #renew(group: Group): void {
    const { manifest, groups, introductions } = this.#parts
    const confirmed = group.core.last
    group.stop()
    const damaged = withDamaged(manifest.facts.damaged, [{ id: group.id, confirmed }])
    manifest.remember({ damaged }, () => {
      introductions.introduceAgain()
      groups.renew(group)
    })
  }

  /** Notes that a replica has received everything that it had lost. */
  arrived(id: GroupId): void {
    const { manifest, groups, introductions } = this.#parts
    const damaged = manifest.facts.damaged.filter(({ group }) => group !== id)
    const isRepaired = damaged.length < manifest.facts.damaged.length
    manifest.remember({ ...groups.arrived(id), damaged }, () => {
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

  review(reviewed: readonly Group[]): boolean {
    const { manifest, transport, groups, introductions, leaderless } = this.#parts
    for (const group of reviewed) {
      const { leader } = group.core
      if (group === groups.meta) this.#reportRescue(group)
      if (group.isDamaged && !group.isStopped && leader !== undefined && leader !== this.#ports.self) this.#renew(group)
    }
    // While the disk notes that the node is outdated, its replicas do not know it yet, and seem to be whole.
    if (!manifest.facts.isOutdated || transport.isSuspended) return false
    groups.forgetGone()
    if (!groups.areWhole || !leaderless.isWhole) return false
    manifest.remember({ isOutdated: false }, () => {
      this.#ports.observe({ type: 'recovered', node: this.#ports.self })
      introductions.introduceAgain()
    })
    return false
  }
}
