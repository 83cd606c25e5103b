/** The parts of a node that need neither a leader nor a shard map: every member answers such requests by itself. */

import { hashText } from '../../../../../base/binary/hash.ts'
import type { GroupId, NodeId } from '../../../../../base/identity.ts'
import type { Millis } from '../../../../../base/time.ts'
import { FRAME, OPERATION, REPLY, type Request } from '../../../../format/wire/request.ts'
import { LOCAL_GROUP, LocalLog } from '../../../host/local-log.ts'
import { LoggedStore } from '../../../host/local-store.ts'
import type { Holding } from '../../../host/log-device.ts'
import { EventualMaps } from '../../eventual/eventual-maps.ts'
import type { Groups } from '../../group/groups.ts'
import { staying } from '../../member/plan.ts'
import type { AcceptorReport, MemberRequest } from '../../member/request.ts'
import { AcceptorChanges } from '../../paxos/acceptor-changes.ts'
import { PaxosRegisters } from '../../paxos/registers.ts'
import { DEFAULT_COMPACTION } from '../../snapshot/snapshotter.ts'
import { LEFT, leaderHint, refusal } from '../../stream/refusal.ts'
import type { ReplyTarget } from '../../stream/source.ts'
import type { Introductions } from '../join/introductions.ts'
import type { NodePorts } from '../shared/ports.ts'
import type { NodeSettings } from '../shared/settings.ts'
import type { DiskBudget } from './disk-budget.ts'

export interface LeaderlessPorts {
  readonly node: NodePorts
  /** Sends a frame to another node. False if there is no room for it. */
  send(to: NodeId, frame: Uint8Array): boolean
  /** Sends messages about Paxos registers to another node. False if there is no room for them. */
  sendPaxos(to: NodeId, frame: Uint8Array): boolean
  readonly groups: Groups
  readonly disk: Pick<DiskBudget, 'isFull' | 'refusalForAll'>
  readonly introductions: Pick<Introductions, 'charter' | 'isFounded'>
  isAlive(node: NodeId): boolean
  /** Sends a request to the leader of the meta group. */
  tell(leader: NodeId, request: MemberRequest): void
  members(): readonly NodeId[]
  /** Asks for a call of `flush` at the end of this turn of the event loop. */
  schedule(): void
  /** Calls `task` once everything that the log has by now is on disk. */
  whenCommitted(task: () => void): void
  /** Runs a task, and stops the node if the task throws. */
  guard(task: () => void): void
}

const STRANDED = refusal(
  'UNREACHABLE',
  'this node is leaving the cluster, and reaches no member that stays: connect to another node',
)

const LACKING = refusal(
  'UNREACHABLE',
  'this node has not got the eventually consistent maps from the other members yet: try again, or connect to another node',
)

export class Leaderless {
  readonly #ports: LeaderlessPorts
  readonly #logs: readonly LocalLog[]
  readonly #registerLog: LocalLog
  readonly #eventual: EventualMaps
  readonly #registers: PaxosRegisters
  readonly #acceptors: AcceptorChanges
  readonly #self: NodeId
  /** When this node learned that it leaves the cluster. */
  #leavesSince: Millis | undefined

  constructor(ports: LeaderlessPorts, settings: NodeSettings) {
    const { node, starts = [], directory, generation, compaction = DEFAULT_COMPACTION } = settings
    this.#ports = ports
    this.#self = node
    const isVolatile = settings.durability === 'memory'
    const isDamaged = (group: GroupId): boolean =>
      ports.introductions.charter.damaged.some((replica) => replica.group === group)
    const isDiskFull = (): boolean => ports.disk.isFull
    const newLog = (group: GroupId, options = {}): LocalLog =>
      new LocalLog(
        { ...ports.node, ...ports, isDiskFull },
        { group, isVolatile, isDamaged: isDamaged(group), ...options },
      )
    // Eventually consistent maps get as much log as all shards together, and registers an eighth of that.
    const log = newLog(LOCAL_GROUP.eventual, { bytesBetween: compaction.bytesBetween })
    const registers = newLog(LOCAL_GROUP.paxos, { bytesBetween: compaction.bytesBetween / 8 })
    this.#logs = [log, registers]
    this.#registerLog = registers
    this.#eventual = new EventualMaps({
      ...ports.node,
      ...ports,
      self: node,
      life: starts.at(-1) ?? hashText(directory) * 2 ** 20 + generation,
      log,
      hashSecret: settings.hashSecret,
      hasLost: isDamaged(LOCAL_GROUP.eventual),
      isFounder: () => ports.introductions.charter.membership.founders.some((one) => one.directory === directory),
      isFull: () => ports.node.memory?.isFull === true,
      diskRefusal: (bytes) => ports.disk.refusalForAll(bytes),
      conflicted: (keys) => ports.node.meters?.conflicted(keys),
      repaired: (keys) => ports.node.meters?.repaired(keys),
      hinted: (event, hints) => ports.node.meters?.hinted(event, hints),
    })
    this.#registers = new PaxosRegisters({
      ...ports.node,
      ...ports,
      self: node,
      store: new LoggedStore(registers),
      durability: settings.durability,
      send: (to, frame) => ports.sendPaxos(to, frame),
      unusedAt: () => this.#acceptors.unusedAt,
      isFull: () => ports.node.memory?.isFull === true,
      diskRefusal: (bytes) => ports.disk.refusalForAll(bytes),
    })
    this.#acceptors = new AcceptorChanges({ ...ports.node, ...ports, registers: this.#registers })
  }

  /** The eventually consistent maps, for figures and checks. */
  get eventual(): EventualMaps {
    return this.#eventual
  }

  /** The stores, as the sweeps of the disk see them. */
  get holdings(): readonly Holding[] {
    return this.#logs
  }

  /** The Paxos registers, for figures and checks. */
  get registers(): PaxosRegisters {
    return this.#registers
  }

  /** Notes, on the leader of the meta group, what a node reports about its registers. */
  reported(report: AcceptorReport): void {
    this.#acceptors.reported(report)
    // The first call of a register waits for the acceptors, so choose them before the next regular review.
    if (report.isUsed) this.#acceptors.review()
  }

  /** Whether this node has all data that it should have. */
  get isWhole(): boolean {
    return this.#registers.isWhole
  }

  /**
   * Whether the cluster needs this node for its eventually consistent maps. A node that leaves is needed until the
   * members that stay have everything that it had when it began to leave. Those that are down do not count.
   */
  keepsData(isUp: (node: NodeId) => boolean): boolean {
    if (this.#eventual.isEmpty) return false
    const nodes = staying(this.#ports.groups.memberList)
    this.#leavesSince = nodes.includes(this.#self) ? undefined : (this.#leavesSince ?? this.#ports.node.clock.now())
    if (this.#leavesSince === undefined) return true
    const heirs = nodes.filter(isUp)
    return heirs.length === 0 || !this.#eventual.isConfirmedBy(heirs, this.#leavesSince)
  }

  /** Called when this node's data directory turns out to be an older copy. */
  outdated(): void {
    this.#registers.outdated()
  }

  /** Called when another node, whose version has these protocols, is connected. */
  connected(node: NodeId): void {
    this.#eventual.connected(node)
  }

  disconnected(node: NodeId): void {
    this.#eventual.disconnected(node)
  }

  /** Handles a frame of another node. False if the frame belongs to another part of this node. */
  received(from: NodeId, frame: Uint8Array): boolean {
    if (frame[0] === FRAME.eventual) this.#eventual.received(from, frame)
    else if (frame[0] === FRAME.paxos) this.#registers.received(from, frame)
    else return false
    return true
  }

  /** Answers a request. False if its operation belongs to another part, or is unknown. */
  answer(source: ReplyTarget, request: Request): boolean {
    if (request.operation !== OPERATION.register && request.operation !== OPERATION.eventual) return false
    // A new node has no data yet, and may never become a member. So it sends the client to another node.
    if (!this.#ports.introductions.isFounded) source.reply(request.id, REPLY.notLeader, leaderHint(undefined))
    else if (request.operation === OPERATION.register) {
      const isFirst = !this.#registers.isUsed
      this.#registers.request(source, request)
      if (isFirst) this.#acceptors.review()
    }
    // Refuse the request if this node was removed from the cluster, because nobody would get its changes.
    else if (this.#ports.groups.hasLeft) source.reply(request.id, REPLY.refused, LEFT)
    else if (this.#isStranded) source.reply(request.id, REPLY.refused, STRANDED)
    else if (this.#eventual.isLacking) source.reply(request.id, REPLY.refused, LACKING)
    else this.#eventual.request(source, request)
    return true
  }

  /** Whether this node leaves, and reaches no member that stays. The others then remove it without its new changes. */
  get #isStranded(): boolean {
    const list = this.#ports.groups.memberList
    for (const { node, departure } of list.members) {
      if (departure !== undefined && node === this.#self)
        return !staying(list).some((other) => this.#ports.isAlive(other))
    }
    return false
  }

  /** Sends the messages and answers that this turn of the event loop has produced. */
  flush(): void {
    this.#eventual.flush()
    this.#registers.flush()
    this.#registerLog.flush()
  }

  /** Shortens the logs of the stores, and reviews the acceptors. Returns whether another review is needed soon. */
  review(): boolean {
    this.reviewStores()
    return this.#acceptors.review()
  }

  /** Shortens the logs of the stores that are long, or that keep old segments. */
  reviewStores(): void {
    for (const log of this.#logs) log.review()
  }

  /** Called when the meta group may have agreed on other acceptors. */
  decided(): void {
    this.#acceptors.review()
  }

  stop(): void {
    this.#eventual.stop()
    this.#registers.stop()
    for (const log of this.#logs) log.stop()
  }
}
