/** Passes the Raft messages of other nodes, and the events of their connections, to the replicas of this node. */

import { ByteReader } from '../../../../../base/binary/bytes.ts'
import type { NodeId } from '../../../../../base/identity.ts'
import { FRAME } from '../../../../format/wire/request.ts'
import { readGroupMessage } from '../../../wire/envelope.ts'
import type { Groups } from '../../group/groups.ts'
import type { Announcer } from '../contact/announcer.ts'
import type { NodeContext, NodePart } from '../shared/context.ts'
import type { DiskBudget } from './disk-budget.ts'

interface ReplicaParts {
  readonly groups: Groups
  readonly disk: DiskBudget
  readonly announcer: Announcer
}

export class Replicas implements NodePart {
  readonly frames: readonly number[] = [FRAME.envelope]
  readonly #context: NodeContext
  readonly #parts: ReplicaParts

  constructor(context: NodeContext, parts: ReplicaParts) {
    this.#context = context
    this.#parts = parts
  }

  received(from: NodeId, frame: Uint8Array): void {
    const { groups, disk } = this.#parts
    const reader = new ByteReader(frame, 1)
    while (reader.remaining > 0) {
      const { group, message } = readGroupMessage(reader)
      if (!disk.declines(message)) groups.receive(from, group, message)
    }
  }

  trusted(node: NodeId): void {
    this.#context.isTopologyStale = true
    this.#parts.groups.submit({ type: 'reachable', node })
    this.#parts.announcer.rebalance()
  }

  silent(node: NodeId): void {
    this.#parts.groups.submit({ type: 'silent', node })
  }

  disconnected(): void {
    for (const { core } of this.#parts.groups.all.values()) core.noteContact(this.#context.ports.clock.now())
  }

  lost(node: NodeId): void {
    this.#parts.groups.submit({ type: 'unreachable', node })
  }

  review(): boolean {
    const { groups } = this.#parts
    groups.reviewLevel()
    if (this.#context.ports.memory?.isFull === true) for (const group of groups.all.values()) group.dropOutdatedCopies()
    return false
  }

  stop(): void {
    for (const group of this.#parts.groups.all.values()) group.stop()
  }
}
