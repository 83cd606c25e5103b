/**
 * Tells the other nodes whether this node is ready to lead, and which groups it leads. They need the announcement for the
 * groups of which they have no replica: to forward requests, and to show the state of the cluster.
 *
 * An announcement can be lost: a node ignores it until it trusts the sender, and a connection may have no room. So a
 * leader repeats it, at first often.
 */

import { ByteReader, ByteWriter } from '../../../../../base/binary/bytes.ts'
import type { GroupId, NodeId } from '../../../../../base/identity.ts'
import type { Millis } from '../../../../../base/time.ts'
import { FRAME } from '../../../../format/wire/request.ts'
import type { Term } from '../../../protocol/core.ts'
import type { Group } from '../../group/group.ts'
import type { Groups } from '../../group/groups.ts'
import type { NodeContext, NodePart } from '../shared/context.ts'
import type { LeaderPlacement } from './leader-placement.ts'
import type { Leaders, Led } from './leaders.ts'
import type { Readiness } from './readiness.ts'
import type { Transport } from './transport.ts'

interface AnnouncerParts {
  readonly transport: Transport
  readonly groups: Groups
  readonly readiness: Readiness
  readonly leaderPlacement: LeaderPlacement
  readonly leaders: Leaders
  readonly leaderless: { keepsData(): boolean; readonly isBehind: boolean }
  readonly disk: { isBehind(): boolean }
}

/** How long after a new connection each review repeats the announcement, and how often it is repeated later. */
const REPEAT_MS: Millis = 10_000

export class Announcer implements NodePart {
  readonly frames: readonly number[] = [FRAME.leaders]
  readonly #context: NodeContext
  readonly #parts: AnnouncerParts
  /** The terms that were announced, of the groups that this node has led. */
  readonly #announced = new Map<GroupId, Term>()
  /** When the last node was connected. */
  #metAt: Millis = -Infinity
  #repeatedAt: Millis = -Infinity
  /** Whether this node has ever had all data that it should have. Replicas that it gets later do not change this. */
  #hasArrived = false

  constructor(context: NodeContext, parts: AnnouncerParts) {
    this.#context = context
    this.#parts = parts
  }

  received(from: NodeId, frame: Uint8Array): void {
    if (this.#parts.leaders.announced(from, readAnnouncement(frame))) this.#context.changeTopology()
  }

  trusted(node: NodeId): void {
    this.#metAt = this.#context.ports.clock.now()
    this.#send(this.#led(), [node])
  }

  /** Announces the groups that this node has begun to lead since the last call. */
  topologyChanged(): void {
    const led = this.#led().filter(({ group, term }) => this.#announced.get(group) !== term)
    for (const { group, term } of led) this.#announced.set(group, term)
    this.#send(led, this.#parts.transport.peers)
  }

  review(reviewed: readonly Group[]): boolean {
    const isUnsettled = this.rebalance(reviewed)
    const now = this.#context.ports.clock.now()
    if (now - this.#metAt < REPEAT_MS || now - this.#repeatedAt >= REPEAT_MS) {
      this.#repeatedAt = now
      this.#send(this.#led(), this.#parts.transport.peers)
    }
    return isUnsettled
  }

  /** Reports this node's readiness, and moves leaderships. Returns true if this must be done again soon. */
  rebalance(reviewed?: readonly Group[]): boolean {
    const { host, settings, ports } = this.#context
    const { groups, readiness, leaderPlacement, leaders, leaderless, disk } = this.#parts
    const isDiskWell = !this.#context.isDiskFull && !host.hasStalled(settings.timing.electionTimeoutMs)
    const isBehind = disk.isBehind() || leaderless.isBehind
    this.#hasArrived ||= groups.shardMap !== undefined && !groups.hasNew
    readiness.report({
      keepsData: leaderless.keepsData(),
      isReady: isDiskWell && !isBehind && groups.loaded === 1 && this.#hasArrived,
      isCurrent: readiness.hasCaughtUp() || groups.wereCurrent,
      // A new range shard does not make the copy partial, because its keys come from other shards.
      hasCopy: settings.choosesRoles === true && groups.isKeeper && (readiness.hasCopy() || groups.hasCopy),
      hasAllShards: settings.choosesRoles === true && groups.hasAllShards,
      choosesRoles: settings.choosesRoles,
      isDiskFull: this.#context.isDiskFull,
      isMemoryFull: ports.memory?.isFull === true,
      isBehind,
      meta: groups.meta,
      shardMap: groups.shardMap,
    })
    return leaders.review(ports.clock.now(), isDiskWell, leaderPlacement.choose() ? undefined : reviewed)
  }

  #send(led: readonly Led[], to: Iterable<NodeId>): void {
    if (led.length === 0) return
    const frame = frameOf(led)
    for (const node of to) this.#parts.transport.sendFrame(node, frame)
  }

  #led(): readonly Led[] {
    const groups = [...this.#parts.groups.all.values()].filter(({ isLeader }) => isLeader)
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

function readAnnouncement(frame: Uint8Array): readonly Led[] {
  const reader = new ByteReader(frame, 1)
  const led: Led[] = []
  while (reader.remaining > 0) led.push({ group: reader.u32() as GroupId, term: reader.u53() })
  return led
}
