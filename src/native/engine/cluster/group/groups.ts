/** The replicas of a node: one of the meta group, and one of each group that the shard map assigns to the node. */

import { assert } from '../../../../base/assert.ts'
import { type GroupId, META_GROUP, type NodeId } from '../../../../base/identity.ts'
import type { Random } from '../../../../base/random.ts'
import type { Millis } from '../../../../base/time.ts'
import type { NoteLimit } from '../../../../telemetry/log/limits.ts'
import { expectLevel, LEVEL_0_6, type Level } from '../../../format/command/level.ts'
import type { Placed } from '../../../format/sharding/placement.ts'
import { allRanges, type RangeShard } from '../../../format/sharding/ranges.ts'
import { createShardMap, firstPlacesOf, type ShardMap, shardsByGroup } from '../../../format/sharding/shard-map.ts'
import type { Zones } from '../../../format/sharding/zones.ts'
import { NO_SHARD } from '../../../format/wire/request.ts'
import type { Host } from '../../host/host.ts'
import type { RecoveredGroup, SnapshotHeader, SnapshotStore } from '../../host/log-device.ts'
import type { PieceStores } from '../../host/piece-files.ts'
import type { DamagePolicy } from '../../machine/key-value/salvage.ts'
import { SHARD_LIMITS, Shard } from '../../machine/shard/shard.ts'
import { ShardSet } from '../../machine/shard/shard-set.ts'
import type { MachineLimits } from '../../machine/table/limits.ts'
import type { PieceStore } from '../../machine/table/pieces.ts'
import { type LogIndex, type LogPosition, ORIGIN } from '../../protocol/core.ts'
import type { RaftLimits, RaftTiming } from '../../protocol/raft/config.ts'
import { decodeConfiguration } from '../../protocol/raft/configuration.ts'
import type { RaftEvent, RaftMessage, RaftOutput, RaftRequest, RaftWrite } from '../../protocol/raft/message.ts'
import { Raft } from '../../protocol/raft/raft.ts'
import { Ranking } from '../../protocol/raft/ranking.ts'
import type { ColdStore, Spare } from '../../records/cold-store.ts'
import { type HashSecret, KeyHash } from '../../records/key-hash.ts'
import { listOf, lostOf, type MemberList, seatsOf, withVote } from '../../wire/member.ts'
import { hasSeat, isKeeper, isLeaving } from '../../wire/member-state.ts'
import { type Evict, newEvictor } from './eviction.ts'
import { Group, type GroupPorts } from './group.ts'
import {
  appliedLevel,
  appliedMembers,
  appliedMoveRules,
  appliedReplicas,
  appliedShardMap,
  proposeFirstShardMap,
  proposeLevel,
} from './meta.ts'
import { MovePace } from './pace.ts'
import { changesAfter, EMPTY, reaches } from './recovered-log.ts'

export type RaftHost = Host<RaftMessage, RaftRequest, RaftOutput, RaftWrite, RaftEvent>

interface Resources extends Pick<GroupPorts, 'clock' | 'scheduler' | 'liveness' | 'majority' | 'log' | 'meters'> {
  readonly manifest: { readonly facts: StoredFacts }
  readonly random: Random
  readonly syncs?: Ranking['syncs']
  readonly snapshots: SnapshotStore
  readonly pieces: PieceStores
  /** Takes what does not fit into memory. Default: everything stays in memory. */
  readonly cold?: ColdStore | undefined
  readonly memory?: { evict: Evict | undefined; spare: Spare }
}

/** The calls of the replicas to their node. */
export interface GroupHandlers
  extends Omit<GroupPorts, keyof Resources | 'self' | 'level' | 'awaitsLevel' | 'shardCount' | 'snapshot'> {
  /** Called when the meta group has committed a new shard map, a new level or other members. */
  decided(shardMap: ShardMap | undefined, level: Level, members: MemberList): void
  /** The highest level that all members but a lost one can execute, as far as they have introduced themselves. */
  commonLevel(lost?: NodeId): Level
  /** Whether many copies wait for the link to a node. */
  isCrowded(node: NodeId): boolean
  /** The zones that the members have named. */
  zones(): Zones
}

/** The facts in the node's manifest on which its replicas depend. */
interface StoredFacts {
  /** The last known level that the members have agreed on. */
  readonly level: Level
  /** Whether the data directory is an older copy, which lacks entries that this node has confirmed. */
  readonly isOutdated: boolean
  /** Whether replicas of this node may have promised to elect nobody for a while. */
  readonly mayHavePromised: boolean
  /** The last position that each damaged replica had confirmed. */
  readonly damaged: readonly { readonly group: GroupId; readonly confirmed: LogPosition }[]
}

export interface Foundation {
  /** The first members of the cluster. */
  readonly founders: readonly NodeId[]
  /** Whether this node is a founder. A new node in the place of a lost founder is not. */
  readonly isFounder: boolean
  readonly members: MemberList
  readonly shardMap: ShardMap | undefined
  /** The groups whose replicas this node has deleted. */
  readonly left: readonly GroupId[]
  /** The groups that this node has joined after they had begun, once it has caught up with their log. */
  readonly caughtUp: readonly GroupId[]
}

interface GroupSettings {
  readonly node: NodeId
  /** The random name of this node's data directory. */
  readonly directory: string
  readonly shards: number
  readonly groups?: number | undefined
  readonly level: Level
  readonly hashSecret: HashSecret
  readonly timing: RaftTiming
  readonly limits: RaftLimits
  readonly machine?: MachineLimits | undefined
  /** Whether leaders answer reads under a lease. */
  readonly leaseReads?: boolean | undefined
  /** Whether the level rises after an upgrade only when an operator asks for it. */
  readonly holdsLevel?: boolean | undefined
}

/** How long after its start a node waits for level 7: if all members are known to have it, and if not. */
const LEVEL_WAIT_MS = { known: 60_000, unknown: 5000 } as const
const NO_SNAPSHOT: SnapshotHeader = { position: ORIGIN, chain: 0, configuration: new Uint8Array(0) }

export class Groups {
  readonly pace: MovePace
  /** How many damaged pieces of large payloads the replicas have repaired. */
  repairedPieces = 0
  readonly #host: RaftHost
  readonly #resources: Resources
  readonly #settings: GroupSettings
  readonly #handlers: GroupHandlers
  readonly #hash: KeyHash
  readonly ranking: Ranking
  /** Whether replicas of this node may have promised, before it started, to elect nobody for a while. */
  readonly #mayHavePromised: boolean
  readonly #all = new Map<GroupId, Group>()
  readonly #placed = new Map<GroupId, Placed>()
  #founders: readonly NodeId[] = []
  /** The nodes with which each group began; undefined until the shard map is known. */
  #firstPlaces: ReadonlyMap<GroupId, readonly NodeId[]> | undefined
  #isFounder = false
  #members: MemberList = listOf([])
  /** The groups whose replicas this node has deleted, so that its log says nothing about their first members. */
  #left = new Set<GroupId>()
  #caughtUp = new Set<GroupId>()
  /** The logs of the groups whose replicas were deleted or reloaded since this node started. */
  readonly #emptied = new Map<GroupId, RecoveredGroup>()
  #shardMap: ShardMap | undefined
  #shards: ReadonlyMap<GroupId, readonly number[]> = new Map()
  /** Caches that all replicas were loaded. `takeReviewed` clears it when it finds a changed replica. */
  #wereLoaded = false
  #level: Level
  readonly #startedAt: Millis
  #hasLeft = false

  /** Starts no replica yet. */
  constructor(host: RaftHost, resources: Resources, settings: GroupSettings, handlers: GroupHandlers) {
    this.pace = new MovePace(resources.clock)
    this.ranking = new Ranking(resources.syncs)
    this.#host = host
    this.#resources = resources
    this.#settings = settings
    this.#level = resources.manifest.facts.level
    this.#startedAt = resources.clock.now()
    this.#mayHavePromised = resources.manifest.facts.mayHavePromised
    this.#handlers = handlers
    this.#hash = new KeyHash(settings.hashSecret)
    if (resources.memory === undefined || resources.cold === undefined) return
    const machines = (): readonly ShardSet[] =>
      [...this.#all.values()].filter(({ isStopped }) => !isStopped).map(({ machine }) => machine)
    resources.memory.evict = newEvictor(machines)
    resources.memory.spare = resources.cold.spare
  }

  get all(): ReadonlyMap<GroupId, Group> {
    return this.#all
  }

  get(id: GroupId): Group | undefined {
    return this.#all.get(id)
  }

  /** Returns the state of a working replica that has executed the entries up to this index. */
  machineAt(id: GroupId, index: LogIndex): ShardSet | undefined {
    const group = this.get(id)
    return group?.failure === undefined && (group?.applied.index ?? -1) >= index ? group?.machine : undefined
  }

  /** Returns the replicas to which something has happened since the last call, and those that asked for a review. */
  takeReviewed(): readonly Group[] {
    const reviewed = [...this.#all.values()].filter(({ needsReview }) => needsReview)
    for (const group of reviewed) group.needsReview = false
    this.#wereLoaded &&= reviewed.length === 0
    return reviewed
  }

  get members(): readonly NodeId[] {
    return this.#members.members.map(({ node }) => node as NodeId)
  }

  /** The members that are to keep shards and vote. */
  get voters(): readonly NodeId[] {
    return withVote(this.#members, seatsOf(this.#members))
  }

  /** The members whose majority stands for the cluster: all but those that the cluster has taken the vote from. */
  get electorate(): readonly NodeId[] {
    const lost = lostOf(this.#members)
    return withVote(this.#members, this.placed(META_GROUP)?.replicas.filter((node) => !lost.includes(node)) ?? [])
  }

  get memberList(): MemberList {
    return this.#members
  }

  /** This node's replica of the meta group; undefined before the cluster is founded. */
  get meta(): Group | undefined {
    return this.#all.get(META_GROUP)
  }

  get shardMap(): ShardMap | undefined {
    return this.#shardMap
  }

  /** Returns the shards that a group owns. The meta group has a state that is no shard. */
  shardsOf(id: GroupId): readonly number[] {
    return id === META_GROUP ? [NO_SHARD] : (this.#shards.get(id) ?? [])
  }

  /** The level that the members have agreed on. It says which commands log entries may contain. */
  get level(): Level {
    return this.#level
  }

  /** Returns a group's replicas and its preferred leader; undefined for an unknown group. */
  placed(id: GroupId): Placed | undefined {
    return this.#placed.get(id)
  }

  /** Returns the members of a group; undefined unless this node has a replica that has caught up once. */
  configurationOf(id: GroupId): Raft['configuration'] | undefined {
    const core = this.#all.get(id)?.core
    return core?.isNew === false ? core.configuration : undefined
  }

  /** Whether a replica of this node is new to its group, and has not caught up yet. */
  get hasNew(): boolean {
    return [...this.#all.values()].some(({ core }) => core.isNew)
  }

  /** Whether this node is to keep shards. */
  get isKeeper(): boolean {
    return this.#members.members.some((member) => member.node === this.#settings.node && isKeeper(member))
  }

  /** Whether this node has a replica of every group that has caught up once. */
  get hasAllShards(): boolean {
    return this.#shardMap?.groups.every(({ group }) => this.configurationOf(group) !== undefined) ?? false
  }

  /** Whether this node has no such replica of any shard. */
  get hasNoShard(): boolean {
    return [...this.#all.keys()].every((id) => id === META_GROUP || this.configurationOf(id) === undefined)
  }

  /** Whether this node has a replica of every group, and has loaded it. While moves are paused, it may be behind. */
  get hasCopy(): boolean {
    const isWhole = (group: Group | undefined): boolean =>
      group?.core.isNew === false && (group.wasCurrent || (this.pace.rules.isPaused && group.isLoaded))
    return this.#shardMap?.groups.every(({ group }) => isWhole(this.get(group))) ?? false
  }

  /** Whether each replica that has not failed has had all writes of its group at some time since this node started. */
  get wereCurrent(): boolean {
    if (this.#shardMap === undefined) return false
    return [...this.#all.values()].every(({ wasCurrent }) => wasCurrent)
  }

  /** Which part of their logs the replicas have executed since this node started, from 0 to 1. */
  get loaded(): number {
    // Idle replicas stay loaded, and `needsReview` is much faster to read.
    const loading = [...this.#all.values()].filter(
      (group) => (group.needsReview || !this.#wereLoaded) && !group.isLoaded,
    )
    this.#wereLoaded = loading.length === 0
    if (this.#wereLoaded) return 1
    const sum = (of: (group: Group) => number): number => loading.reduce((total, group) => total + of(group), 0)
    return sum(({ applied }) => applied.index) / (1 + sum(({ core }) => core.last.index))
  }

  /**
   * Whether no replica of this node still recovers data that an older copy of its directory lacks. Groups that are newer
   * than the copy count, too: the node learns of them when it has executed everything that the meta group has committed.
   */
  get areWhole(): boolean {
    const { meta } = this
    if (this.#shardMap === undefined || meta === undefined || meta.applied.index < meta.core.commit) return false
    return [...this.#all.values()].every(({ core }) => !core.isRecovering)
  }

  /** Starts the replica of the meta group, and those of the last known shard map. */
  found({ founders, isFounder, members, left, caughtUp, shardMap }: Foundation): void {
    this.#founders = founders
    this.#isFounder = isFounder
    this.#left = new Set(left)
    this.#caughtUp = new Set(caughtUp)
    this.#follow(members)
    if (shardMap !== undefined) this.#own(shardMap)
  }

  receive(from: NodeId, id: GroupId, message: RaftMessage): void {
    const group = this.#all.get(id)
    if (group !== undefined) group.receive(from, message)
    else if (message.type === 'pre-vote') this.#tellTerm(from, id)
  }

  /** Submits a request to all replicas. */
  submit(request: RaftRequest): void {
    for (const group of this.#all.values()) group.submit(request)
  }

  /**
   * Tells another node the term of a group of which this node has no replica. A replica that recovers lost data needs the
   * terms of all nodes, because any may have been a member of its group.
   */
  #tellTerm(to: NodeId, id: GroupId): void {
    const { term } = this.#emptied.get(id) ?? this.#resources.log.recovered.get(id) ?? EMPTY
    this.#handlers.send(to, id, { type: 'pre-vote-reply', term, granted: false })
    this.#host.schedule()
  }

  /** Tells the replicas which of their members have left the cluster for good. */
  forgetGone(): void {
    const { members } = this
    for (const group of this.#all.values()) {
      const { incoming, outgoing, learners } = group.core.configuration
      const gone = new Set([...incoming, ...outgoing, ...learners].filter((node) => !members.includes(node)))
      for (const node of gone) group.submit({ type: 'gone', node })
    }
  }

  /** Follows a list of members that a peer has sent. The meta group has agreed on it. */
  follow(members: MemberList): void {
    if (members.version > this.#members.version) this.#follow(members)
  }

  /**
   * Stops a replica that other nodes have taken over. Returns the facts that must be in the manifest before
   * `renew` deletes it. From now on the replica must confirm nothing, because after a restart it would not vote.
   */
  retire(group: Group): Pick<Foundation, 'left' | 'caughtUp'> {
    group.stop()
    this.#left.add(group.id)
    this.#caughtUp.delete(group.id)
    return { left: [...this.#left], caughtUp: [...this.#caughtUp] }
  }

  /** Deletes a replica. If this node is to have one, a new replica gets everything from the leader of the group. */
  renew(group: Group): void {
    const placed = this.#placed.get(group.id)
    if (placed === undefined || this.#all.get(group.id) !== group) return
    this.#empty(group)
    this.#add(placed)
  }

  /** Returns this node's replica of a group, and starts an empty one if it has none. */
  open(id: GroupId): Group | undefined {
    const placed = this.#placed.get(id)
    if (placed !== undefined) this.#add(placed, true)
    return this.#all.get(id)
  }

  /** Replaces a stopped replica by one that loads the same snapshot and log, as after a start. The log must be durable. */
  reload(group: Group): void {
    const { id, machine } = group
    const placed = this.#placed.get(id)
    if (placed === undefined || this.#all.get(id) !== group) return
    machine.discard()
    this.#all.delete(id)
    this.#emptied.set(id, this.#resources.log.stored(id))
    this.#host.remove(group)
    this.#add(placed)
  }

  /** Stops a replica and deletes its data, except its term and its vote. */
  #empty(group: Group): void {
    const { id, core } = group
    group.stop()
    group.machine.discard()
    this.#all.delete(id)
    this.#emptied.set(id, { ...EMPTY, term: core.term, vote: core.vote })
    this.#host.remove(group)
    this.#resources.log.stage(id, { type: 'snapshot', position: ORIGIN, chain: 0 })
    this.#resources.snapshots.remove(id)
    this.#resources.pieces.of(id).retain(new Set())
  }

  /** Whether this node was a member of the cluster, and is none any more. */
  get hasLeft(): boolean {
    return this.#hasLeft
  }

  /** Stops all replicas, because this node is no member any more. */
  disband(): void {
    this.#hasLeft = true
    this.#shardMap = undefined
    for (const group of this.#all.values()) {
      group.stop()
      this.#host.remove(group)
    }
    this.#all.clear()
    this.#placed.clear()
    this.#members = listOf([])
  }

  /** Notes that a replica which was new to its group has caught up. Returns the facts for the manifest. */
  arrived(id: GroupId): Pick<Foundation, 'caughtUp'> {
    this.#caughtUp.add(id)
    return { caughtUp: [...this.#caughtUp] }
  }

  /** Follows what the meta group has committed. Its leader proposes the first shard map. */
  reviewMeta(): void {
    const meta = this.#all.get(META_GROUP)
    if (meta === undefined) return
    this.pace.rules = appliedMoveRules(meta)
    const level = appliedLevel(meta)
    const shardMap = appliedShardMap(meta)
    const members = appliedMembers(meta)
    const isRaised = level > this.#level
    if (isRaised) expectLevel('the members have agreed on entries', level, this.#settings.level)
    this.#level = Math.max(level, this.#level)
    const isNewer = shardMap !== undefined && shardMap.epoch > (this.#shardMap?.epoch ?? 0)
    if (isNewer) this.#own(shardMap)
    const isChanged = members !== undefined && members.version > this.#members.version
    if (isChanged) this.#follow(members)
    // The level comes before the first shard map, so that each shard of a new cluster begins with it.
    this.reviewLevel()
    if (shardMap === undefined && meta.isLeader)
      proposeFirstShardMap(meta, createShardMap(this.#settings, this.#founders, this.#handlers.zones()))
    if (isNewer || isRaised || isChanged) this.#handlers.decided(this.#shardMap, this.#level, this.#members)
  }

  #follow(members: MemberList): void {
    this.#members = members
    const replicas = members.members.filter((one) => hasSeat(one) || isLeaving(one)).map(({ node }) => node as NodeId)
    const leader = replicas.find((node) => this.#founders.includes(node)) ?? replicas[0]
    if (leader !== undefined) this.#add({ group: META_GROUP, replicas, leader })
  }

  /** Whether only an operator raises the level. A new cluster has no version to go back to, and does not wait. */
  get #isLevelHeld(): boolean {
    return this.#settings.holdsLevel === true && this.#shardMap !== undefined
  }

  #awaitsLevel(): boolean {
    if (this.#level >= LEVEL_0_6 || this.#settings.level < LEVEL_0_6 || this.#isLevelHeld) return false
    const wait = LEVEL_WAIT_MS[this.#handlers.commonLevel() >= LEVEL_0_6 ? 'known' : 'unknown']
    return this.#resources.clock.now() < this.#startedAt + wait
  }

  reviewLevel(): void {
    const { meta } = this
    if (meta?.isLeader !== true || (!this.#isLevelHeld && this.raiseLevel())) return
    // This node starts at the lowest level without an agreement. Members of version 0.5.0 learn it only from the log.
    proposeLevel(meta, this.#level)
  }

  /**
   * Raises the agreed level to what all members can execute, if this node leads the meta group. Returns whether there is
   * anything to raise.
   *
   * @param lost a member that never comes back, so that its version does not count
   */
  raiseLevel(lost?: NodeId): boolean {
    const meta = this.#all.get(META_GROUP)
    if (meta === undefined || !meta.isLeader) return false
    const common = this.#handlers.commonLevel(lost)
    if (common <= this.#level) return false
    proposeLevel(meta, common)
    return true
  }

  #own(shardMap: ShardMap): void {
    this.#shardMap = shardMap
    this.#shards = shardsByGroup(shardMap)
    for (const placed of shardMap.groups) this.#add(placed)
    for (const group of this.#all.values()) group.needsReview = true
  }

  /**
   * Starts this node's replica of a group, if the node has one. This includes a replica that the shard map does not
   * name any more: the group may still need its vote. It retires once others have taken over.
   */
  #add(placed: Placed, isWanted = false): void {
    const { group: id, replicas } = placed
    this.#placed.set(id, placed)
    const isPlaced = id === META_GROUP || replicas.includes(this.#settings.node)
    const isNeeded = isWanted || isPlaced || this.#mayVote(id) || this.#isOnDisk(id)
    if (!isNeeded || this.#all.has(id)) return
    const ports: GroupPorts = {
      self: this.#settings.node,
      level: () => this.#level,
      awaitsLevel: () => this.#awaitsLevel(),
      shardCount: () => this.#shardMap?.shards.length ?? 0,
      snapshot: (group) => this.#resources.snapshots.newest(group),
      ...this.#resources,
      ...this.#handlers,
    }
    const hasInterval = this.#rangeOf(id) !== undefined
    // Only the leader of an entry notes it, so that neither replicas nor restarts repeat a note.
    const reached: NoteLimit = (...note) => {
      if (group.isLeader && group.applied.term === group.core.term) this.#resources.meters?.reached(...note)
    }
    const limits = { hasInterval, reached, ...SHARD_LIMITS, ...this.#settings.machine, level: this.#settings.level }
    // All parts of the node read the meta group. A damaged block would stop the node there, and again at each start.
    const cold = id === META_GROUP ? undefined : this.#resources.cold
    const policyOf = (shard: number): DamagePolicy => ({
      tolerates: (error) => group.onlyCopy.tolerates(error),
      guess: () => group.onlyCopy.guess(),
      propose: (command) => group.isLeader && group.shard(shard)?.add({ reply: () => {} }, 0, command),
    })
    const create = (pieces: PieceStore, shard: number): Shard =>
      new Shard({ ...limits, damage: policyOf(shard) }, this.#hash, pieces, cold)
    const machine = new ShardSet(this.shardsOf(id), this.#resources.pieces.of(id), create)
    const group = new Group(id, { core: this.#newCore(id), machine }, ports)
    this.#all.set(id, group)
    group.onTouch(this.#host.add(group))
  }

  /** The nodes with which a group began, as the first shard map names them. */
  firstNodes(id: GroupId): readonly NodeId[] {
    const { shardMap } = this
    if (id === META_GROUP || shardMap === undefined) return this.#founders
    const range = this.#rangeOf(id)
    if (range !== undefined) return range.first.map(({ node }) => node)
    this.#firstPlaces ??= new Map(
      firstPlacesOf(shardMap, this.#founders).map(({ group, replicas }) => [group, replicas]),
    )
    return this.#firstPlaces.get(id) ?? this.#founders
  }

  /** Returns the nodes that had all data of a group when its leader last reported them. */
  holders(id: GroupId): readonly NodeId[] {
    return (this.meta && appliedReplicas(this.meta, id)?.nodes) ?? this.firstNodes(id)
  }

  #rangeOf(id: GroupId): RangeShard | undefined {
    return allRanges(this.#shardMap?.ranges).find(({ group }) => group === id)
  }

  /** Whether the disk has a replica of the group since before this start. */
  #isOnDisk(id: GroupId): boolean {
    const { start, log } = this.#emptied.get(id) ?? this.#resources.log.recovered.get(id) ?? EMPTY
    return start.index + log.length > 0
  }

  /** Whether this node began with the group, or has caught up with it. Any other replica must catch up before it votes. */
  #mayVote(id: GroupId): boolean {
    const { node, directory } = this.#settings
    const range = this.#rangeOf(id)
    const isFirst = range
      ? range.first.some((first) => first.directory === directory)
      : this.#isFounder && this.firstNodes(id).includes(node)
    return (isFirst && !this.#left.has(id)) || this.#caughtUp.has(id)
  }

  /**
   * Creates the Raft core of a group. The snapshot and the log name the members. If they name none, those of the first
   * shard map have not changed.
   */
  #newCore(id: GroupId): Raft {
    const snapshot = this.#resources.snapshots.newest(id)
    snapshot?.close()
    const { log, random, liveness, clock } = this.#resources
    const { node, timing, limits, leaseReads = false } = this.#settings
    const { isOutdated, damaged } = this.#resources.manifest.facts
    const recovered = this.#emptied.get(id) ?? log.recovered.get(id) ?? EMPTY
    const { position: applied, chain } = snapshot?.header ?? NO_SNAPSHOT
    assert(applied.index >= recovered.start.index, 'a log begins where a snapshot ends')
    // Without a snapshot, delete all pieces of payloads, because executing the log restores them.
    if (snapshot === undefined) this.#resources.pieces.of(id).retain(new Set())
    const isReplaced = !reaches(recovered, applied)
    if (isReplaced) log.stage(id, { type: 'snapshot', position: applied, chain })
    // A snapshot may hold entries that were committed before this node had them on disk, even of a later term.
    const isLater = applied.term > recovered.term
    const term = isLater ? applied.term : recovered.term
    const vote = isLater ? undefined : recovered.vote
    if (isLater) log.stage(id, { type: 'hard-state', term, vote })
    return new Raft({
      self: node,
      configuration:
        snapshot === undefined
          ? { incoming: this.firstNodes(id).toSorted(), outgoing: [], learners: [] }
          : decodeConfiguration(snapshot.header.configuration),
      changes: isReplaced ? [] : changesAfter(log, id, applied, recovered),
      term,
      vote,
      snapshot: isReplaced ? applied : recovered.start,
      log: isReplaced ? [] : recovered.log,
      isOutdated,
      nodes: () => this.members,
      executed: () => this.#all.get(id)?.applied.index ?? 0,
      isNew: !this.#mayVote(id),
      pace: id === META_GROUP ? undefined : this.pace,
      ranking: this.ranking,
      isCrowded: (peer) => this.#handlers.isCrowded(peer),
      confirmed: damaged.find(({ group }) => group === id)?.confirmed,
      usesLeases: leaseReads,
      // A replica that takes the place of an earlier one also keeps its promises.
      mayHavePromised: this.#mayHavePromised || (leaseReads && this.#emptied.has(id)),
      timing,
      limits,
      random,
      liveness,
      now: clock.now(),
    })
  }
}
