/** Passes the Raft messages of other nodes, and the events of their connections, to the replicas of this node. */

import { ByteReader } from '../../../../../base/binary/bytes.ts'
import type { NodeId } from '../../../../../base/identity.ts'
import type { Millis, WallMillis } from '../../../../../base/time.ts'
import { FRAME } from '../../../../format/wire/request.ts'
import type { RaftMessage } from '../../../protocol/raft/message.ts'
import { readGroupMessage } from '../../../wire/envelope.ts'
import type { Groups } from '../../group/groups.ts'
import type { MajorityClock } from '../../leader/majority-clock.ts'
import type { Announcer } from '../contact/announcer.ts'
import type { Transport } from '../contact/transport.ts'
import type { NodeContext, NodePart } from '../shared/context.ts'
import type { FullDisks } from './full-disks.ts'

interface ReplicaParts {
  readonly groups: Groups
  readonly disk: FullDisks
  readonly announcer: Announcer
  readonly majority: MajorityClock
  readonly transport: Transport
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
      if (message.type === 'append' && message.isDeclined !== true && disk.declines(group, message))
        groups.receive(from, group, { ...message, entries: [], isDeclined: true })
      else if (!this.#lacksClock(from, message)) groups.receive(from, group, message)
    }
  }

  /** A vote counts only once the voter has told its wall clock. So a new leader knows the clocks of a majority. */
  #lacksClock(from: NodeId, message: RaftMessage): boolean {
    if (message.type !== 'vote-reply' && message.type !== 'pre-vote-reply') return false
    if (!message.granted || this.#parts.majority.knows(from)) return false
    this.#askTime(from)
    return message.type === 'vote-reply'
  }

  #askTime(node: NodeId): void {
    this.#parts.transport.askTime(node, this.#context.ports.clock.now())
  }

  toldTime(node: NodeId, asked: Millis, wallTime: WallMillis): void {
    this.#parts.majority.told(node, asked, wallTime)
  }

  trusted(node: NodeId): void {
    this.#askTime(node)
    this.#context.isTopologyStale = true
    this.#parts.groups.submit({ type: 'reachable', node })
    this.#parts.announcer.rebalance()
  }

  silent(node: NodeId): void {
    this.#parts.groups.submit({ type: 'silent', node })
  }

  disconnected(node: NodeId): void {
    this.#parts.majority.forget(node)
    for (const { core } of this.#parts.groups.all.values()) core.noteContact(this.#context.ports.clock.now())
  }

  lost(node: NodeId): void {
    this.#parts.groups.submit({ type: 'unreachable', node })
  }

  review(): boolean {
    const { groups, majority } = this.#parts
    majority.review()
    groups.reviewLevel()
    if (this.#context.ports.memory?.lacksRoom === true)
      for (const group of groups.all.values()) group.dropOutdatedCopies()
    return false
  }

  stop(): void {
    for (const group of this.#parts.groups.all.values()) group.stop()
  }
}
