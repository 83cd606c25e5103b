/**
 * Chooses the node that should lead each group. While one engine can carry the load, that is the same node for all
 * groups, the *hub*. The nodes tell each other their load, and the leader of the meta group decides (decision 93).
 * A node that is slow, or outside the preferred zone, lets a better one lead (decision 120).
 */

import { ByteReader, ByteWriter } from '../../../../../base/binary/bytes.ts'
import { type GroupId, META_GROUP, type NodeId } from '../../../../../base/identity.ts'
import type { Millis } from '../../../../../base/time.ts'
import type { Placed } from '../../../../format/sharding/placement.ts'
import { homesOf } from '../../../../format/sharding/ranges.ts'
import type { ShardMap } from '../../../../format/sharding/shard-map.ts'
import { FRAME } from '../../../../format/wire/request.ts'
import { isSlowItself, STANDING } from '../../../wire/score.ts'
import type { Group } from '../../group/group.ts'
import type { Groups } from '../../group/groups.ts'
import type { NodeContext, NodePart } from '../shared/context.ts'
import type { Scores } from './scores.ts'
import { type Load, Spreading } from './spreading.ts'
import type { Transport } from './transport.ts'

/** The shortest time over which a node measures its load. */
const SAMPLE_MS: Millis = 900
/** A handover takes several round trips within one election timeout, so it may fail if one takes this part of that. */
const HANDOVER_SHARE = 0.25
/** How long a node relies on the decision that it has heard last. */
const DECISION_MS: Millis = 3000

/** What follows from a shard map. */
interface Layout {
  readonly shardMap?: ShardMap | undefined
  /** The nodes that the map lets lead, the one with most groups first. An operator has taken the work from all others. */
  readonly leaders: readonly NodeId[]
  readonly homes: ReadonlyMap<GroupId, NodeId>
}

interface PlacementParts {
  readonly groups: Groups
  readonly transport: Transport
  readonly scores: Scores
}

export class LeaderPlacement implements NodePart {
  readonly frames: readonly number[] = [FRAME.load]
  /** The bytes of all requests that the leaders of this node have taken. */
  servedBytes = 0
  /** The node that should lead all groups; undefined while the shard map names their leaders. */
  hub: NodeId | undefined
  /** Whether this node may have missed a decision. It then returns no leadership, which others would only hand back. */
  #isInDoubt = false
  readonly #context: NodeContext
  readonly #groups: Groups
  readonly #transport: Transport
  readonly #scores: Scores
  readonly #spreading: Spreading
  readonly #loads = new Map<NodeId, Load>()
  #sample: { readonly at: Millis; readonly workedMs: Millis; readonly servedBytes: number }
  #layout: Layout = { leaders: [], homes: new Map() }
  /** The last known leader of the meta group. It stays the hub during an election. */
  #decider: NodeId | undefined
  #heardAt: Millis = -Infinity
  /** Whether each voter could lead a group. Only then does the shard map show whom an operator has relieved. */
  #hasShardsForAll = false

  constructor(context: NodeContext, parts: PlacementParts) {
    const { ports, settings } = context
    this.#context = context
    this.#groups = parts.groups
    this.#transport = parts.transport
    this.#scores = parts.scores
    this.#spreading = new Spreading(settings.busyMs)
    this.#sample = { at: ports.clock.now(), workedMs: ports.workedMs?.() ?? 0, servedBytes: 0 }
  }

  /** Returns the node that should lead a group. The choice of an operator comes before the hub. */
  preferred(id: GroupId): NodeId | undefined {
    const placed = this.#groups.placed(id)
    const { hub } = this
    return hub !== undefined && this.#isFree(id) && placed?.replicas.includes(hub) === true ? hub : placed?.leader
  }

  /** Whether this node is slow, so that its leaderships should move without delay. */
  get isSlow(): boolean {
    return this.standingOf(this.#context.ports.self) === STANDING.slow
  }

  standingOf(node: NodeId): number {
    return this.#scores.standingOf(node)
  }

  /** Whether this node leads a group by right, so that `successorOf` would find nobody. */
  keeps(id: GroupId): boolean {
    const { self } = this.#context.ports
    return this.standingOf(self) === STANDING.good && (id === META_GROUP || this.preferred(id) === self)
  }

  /**
   * Returns the node to which this node should hand a group that it leads; undefined if it should keep the group. The
   * preferred node gets it, unless another one is better. A node that was slow keeps what it has.
   *
   * @param able the other voters that could take over
   */
  successorOf(id: GroupId, able: readonly NodeId[]): NodeId | undefined {
    const { self } = this.#context.ports
    // Any replica can lead the meta group just as well, so it has no preferred leader.
    const preferred = id === META_GROUP || this.#isInDoubt ? undefined : this.preferred(id)
    const successor = able.find((node) => node === preferred)
    if (!this.#isFree(id)) return successor
    const least = Math.min(...[self, ...able].map((node) => this.#rankOf(node)))
    if (successor !== undefined && this.#rankOf(successor) === least) return successor
    const rank = this.#rankOf(self)
    // If each leader becomes slow in turn, the calm times of the others hold the next move back.
    const isHeld = rank === STANDING.slow && least === STANDING.wasSlow && this.#scores.hasRelapsed
    if (rank === least || rank === STANDING.wasSlow || isHeld) return undefined
    const best = able.filter((node) => this.#rankOf(node) === least)
    best.sort((one, other) => this.#scores.of(one).ms - this.#scores.of(other).ms)
    return best[this.hub === undefined ? id % best.length : 0]
  }

  /** Orders the nodes as leaders, the best first. An operator's transfer counts more than any standing. */
  #rankOf(node: NodeId): number {
    const isRelieved = this.#hasShardsForAll && !this.#layout.leaders.includes(node)
    return this.standingOf(node) + (isRelieved ? STANDING.slow + 1 : 0)
  }

  /** Whether a peer still leads what it should hand over to this node, and its link may be too slow for that. */
  #isOverdue(node: NodeId): boolean {
    const { ports, settings } = this.#context
    const score = this.#scores.of(node)
    if (!isSlowItself(score) || this.#rankOf(node) !== STANDING.slow || this.#rankOf(ports.self) >= STANDING.wasSlow)
      return false
    const linkMs = score.ms - (Number.isFinite(score.syncMs) ? score.syncMs : 0)
    const leads = ({ id, leader }: Group): boolean => leader === node && this.#isFree(id)
    return linkMs > settings.timing.electionTimeoutMs * HANDOVER_SHARE && [...this.#groups.all.values()].some(leads)
  }

  /** Whether no operator has chosen the leader of a group. */
  #isFree(id: GroupId): boolean {
    return this.#groups.placed(id)?.isChosen !== true && !this.#layout.homes.has(id)
  }

  received(from: NodeId, frame: Uint8Array): void {
    const reader = new ByteReader(frame, 1)
    this.#loads.set(from, { busy: reader.f64(), rate: reader.f64() })
    if (from !== this.#groups.meta?.leader) return
    this.#spreading.follow(reader.f64())
    this.#heardAt = this.#context.ports.clock.now()
  }

  disconnected(node: NodeId): void {
    this.#loads.delete(node)
  }

  contactLost(node: NodeId): void {
    this.#loads.delete(node)
  }

  /** Measures the load, and chooses the hub. Returns whether each group of this node may need another leader. */
  choose(): boolean {
    const { shardMap, meta, electorate } = this.#groups
    const { self, clock, workedMs } = this.#context.ports
    if (shardMap !== this.#layout.shardMap) this.#layout = layoutOf(shardMap)
    const { leaders } = this.#layout
    this.#hasShardsForAll = (shardMap?.groups.length ?? 0) >= this.#groups.voters.length
    const isEverywhere = (shardMap?.groups[0]?.replicas.length ?? 0) >= electorate.length
    const mayGather = workedMs !== undefined && isEverywhere && leaders.length > 1
    if (mayGather) this.#measure(workedMs())
    this.#isInDoubt = mayGather && meta?.isLeader !== true && clock.now() - this.#heardAt > DECISION_MS
    this.#decider = meta?.leader ?? this.#decider
    const near = leaders.filter((node) => node === self || this.#transport.liveness.isInContact(node))
    this.#transport.liveness.overdue = [...this.#transport.peers].filter((node) => this.#isOverdue(node))
    const former = this.hub
    const hub = near.find((node) => node === this.#decider) ?? near[0]
    this.hub = mayGather && !this.#spreading.isSpread && !this.#isPaced ? hub : undefined
    return this.hub !== former || this.standingOf(self) !== STANDING.good
  }

  /** Whether replicas move under a limit. The limit is for each node, so several leaders finish sooner than one. */
  get #isPaced(): boolean {
    const groups = this.#groups
    const { bytesPerSecond, isPaused } = groups.pace.rules
    const isMoving = ({ group, replicas }: Placed): boolean =>
      replicas.some((node) => !groups.holders(group).includes(node))
    return bytesPerSecond !== undefined && !isPaused && groups.shardMap?.groups.some(isMoving) === true
  }

  #measure(workedMs: Millis): void {
    const { clock, observe } = this.#context.ports
    const [before, at] = [this.#sample, clock.now()]
    const elapsedMs = at - before.at
    if (elapsedMs < SAMPLE_MS) return
    this.#sample = { at, workedMs, servedBytes: this.servedBytes }
    const busy = (workedMs - before.workedMs) / elapsedMs
    const rate = (1000 * (this.servedBytes - before.servedBytes)) / elapsedMs
    const spreading = this.#spreading
    if (
      this.#groups.meta?.isLeader === true &&
      spreading.review([{ busy, rate }, ...this.#loads.values()], elapsedMs, at)
    )
      observe({ type: spreading.isSpread ? 'spread' : 'gathered' })
    const writer = new ByteWriter(32)
    writer.u8(FRAME.load)
    for (const number of [busy, rate, spreading.capacity]) writer.f64(number)
    const frame = writer.take()
    for (const peer of this.#transport.peers) this.#transport.sendFrame(peer, frame)
  }
}

function layoutOf(shardMap: ShardMap | undefined): Layout {
  const counts = new Map<NodeId, number>()
  for (const { leader } of shardMap?.groups ?? []) counts.set(leader, (counts.get(leader) ?? 0) + 1)
  const leaders = [...counts].sort(([, one], [, other]) => other - one).map(([node]) => node)
  return { shardMap, leaders, homes: homesOf(shardMap?.ranges) }
}
