/**
 * Announces which groups a node leads. The others need it for the groups of which they have no replica: to forward
 * requests, and to show the state of the cluster.
 *
 * An announcement can be lost: a node ignores it until it trusts the sender, and a connection may have no room. So a
 * leader repeats it, at first often.
 */

import { ByteReader, ByteWriter } from '../../../../../base/binary/bytes.ts'
import type { GroupId, NodeId } from '../../../../../base/identity.ts'
import type { Millis } from '../../../../../base/time.ts'
import { FRAME } from '../../../../format/wire/request.ts'
import type { Term } from '../../../protocol/core.ts'
import type { Groups } from '../../group/groups.ts'

export interface Led {
  readonly group: GroupId
  readonly term: Term
}

interface Peers {
  readonly peers: Iterable<NodeId>
  sendFrame(to: NodeId, frame: Uint8Array): boolean
}

/** How long after a new connection each review repeats the announcement, and how often it is repeated later. */
const REPEAT_MS: Millis = 10_000

export class Announcer {
  readonly #groups: Groups
  readonly #peers: Peers
  /** The terms that were announced, of the groups that this node has led. */
  readonly #announced = new Map<GroupId, Term>()
  /** When the last node was connected. */
  #metAt: Millis = -Infinity
  #repeatedAt: Millis = -Infinity

  constructor(groups: Groups, peers: Peers) {
    this.#groups = groups
    this.#peers = peers
  }

  /** Announces the groups that this node has begun to lead since the last call. */
  announceNews(): void {
    const led = this.#led().filter(({ group, term }) => this.#announced.get(group) !== term)
    for (const { group, term } of led) this.#announced.set(group, term)
    this.#send(led, this.#peers.peers)
  }

  /** Announces all groups that this node leads to a node that has just connected. */
  met(node: NodeId, now: Millis): void {
    this.#metAt = now
    this.#send(this.#led(), [node])
  }

  /** Announces all groups again, if that is due. */
  repeat(now: Millis): void {
    if (now - this.#metAt >= REPEAT_MS && now - this.#repeatedAt < REPEAT_MS) return
    this.#repeatedAt = now
    this.#send(this.#led(), this.#peers.peers)
  }

  #send(led: readonly Led[], to: Iterable<NodeId>): void {
    if (led.length === 0) return
    const frame = frameOf(led)
    for (const node of to) this.#peers.sendFrame(node, frame)
  }

  #led(): readonly Led[] {
    const groups = [...this.#groups.all.values()].filter(({ isLeader }) => isLeader)
    return groups.map(({ id, core }) => ({ group: id, term: core.term }))
  }
}

function frameOf(led: readonly Led[]): Uint8Array {
  const writer = new ByteWriter(1 + led.length * 12)
  writer.u8(FRAME.leaders)
  for (const { group, term } of led) {
    writer.u32(group)
    writer.u53(term)
  }
  return writer.take()
}

export function readAnnouncement(frame: Uint8Array): readonly Led[] {
  const reader = new ByteReader(frame, 1)
  const led: Led[] = []
  while (reader.remaining > 0) led.push({ group: reader.u32() as GroupId, term: reader.u53() })
  return led
}
