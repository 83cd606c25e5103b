/** A node: it hosts a replica of each group that the shard map assigns to it, and serves applications. */

import type { TroupeError } from '../../../../base/error.ts'
import { type GroupId, META_GROUP, type NodeId } from '../../../../base/identity.ts'
import type { Millis } from '../../../../base/time.ts'
import type { MemberProgress } from '../../../../contract/model/member.ts'
import type { Channel } from '../../../format/wire/channel.ts'
import { FRAME } from '../../../format/wire/request.ts'
import { Host } from '../../host/host.ts'
import type { RaftEvent, RaftMessage, RaftOutput, RaftRequest, RaftWrite } from '../../protocol/raft/message.ts'
import { DEFAULT_COPIES, type Member, type MemberList } from '../../wire/member.ts'
import type { Group } from '../group/group.ts'
import { Groups } from '../group/groups.ts'
import { Members } from '../member/members.ts'
import type { MemberRequest } from '../member/request.ts'
import { Comparisons } from '../snapshot/comparison.ts'
import { SnapshotExchange } from '../snapshot/exchange.ts'
import { replicaPorts } from '../snapshot/replica-ports.ts'
import { Snapshotter, type SnapshotterPorts } from '../snapshot/snapshotter.ts'
import { newDiskBudget } from './budget/disk-ports.ts'
import { type Health, newHealth } from './contact/health.ts'
import { Leaders } from './contact/leaders.ts'
import { Announcer, readAnnouncement } from './contact/leadership.ts'
import { NodeLiveness } from './contact/liveness.ts'
import { Readiness } from './contact/readiness.ts'
import { Transport } from './contact/transport.ts'
import type { Charter } from './join/charter.ts'
import { Introductions } from './join/introductions.ts'
import { NodeRecovery } from './join/recovery.ts'
import { ReviewTimer } from './review-timer.ts'
import type { Measured } from './serve/inspection.ts'
import type { NodeView } from './serve/node-view.ts'
import { Router } from './serve/router.ts'
import { statusOf } from './serve/status.ts'
import type { NodePorts } from './shared/ports.ts'
import type { NodeSettings } from './shared/settings.ts'
import type { DiskBudget } from './store/disk-budget.ts'
import { Leaderless } from './store/leaderless.ts'

export class ClusterNode {
  readonly settings: NodeSettings
  readonly #ports: NodePorts
  readonly #liveness: NodeLiveness
  readonly #transport: Transport
  readonly #router: Router
  readonly #host: Host<RaftMessage, RaftRequest, RaftOutput, RaftWrite, RaftEvent>
  readonly #groups: Groups
  readonly #leaders: Leaders
  readonly #readiness: Readiness
  readonly #health: Health
  readonly #exchange: SnapshotExchange
  readonly #snapshotter: Snapshotter
  readonly #disk: DiskBudget
  readonly #comparisons: Comparisons
  readonly #leaderless: Leaderless
  readonly #introductions: Introductions
  readonly #members: Members
  readonly #announcer: Announcer
  readonly #recovery: NodeRecovery
  readonly #generations = new Map<string, number>()
  readonly #reviews: ReviewTimer
  #isTopologyStale = false
  #isStopped = false
  /** Whether this node has ever had all data that it should have. Replicas that it gets later do not change this. */
  #hasArrived = false
  #mended = 0

  constructor(ports: NodePorts, settings: NodeSettings) {
    this.settings = settings
    this.#ports = ports
    this.#reviews = new ReviewTimer(ports, () => this.#review())
    this.#liveness = new NodeLiveness(ports, () => this.#transport, settings)
    this.#transport = new Transport(ports.network, this.#liveness, settings, {
      introduced: (from, introduction) => this.#introductions.received(from, introduction),
      message: (from, { group, message }) => this.#disk.declines(message) || this.#groups.receive(from, group, message),
      frame: (from, frame) => this.#frame(from, frame),
      malformed: (node, error) => ports.observe({ type: 'malformed', node, error }),
      contactLost: (node) => this.#router.contactLost(node),
      silent: (node) => this.#groups.submit({ type: 'silent', node }),
    })
    const guard = (task: () => void): void => this.#guard(task)
    this.#introductions = new Introductions(settings, {
      node: ports,
      transport: this.#transport,
      groups: () => this.#groups,
      founded: (charter) => this.#serve(charter),
      trusted: (node, isCurrent) => this.#trusted(node, isCurrent),
      outdated: () => this.#recovery.start(),
      candidate: (member) => this.#met(member),
      followed: (members) => this.#followed(members),
      guard,
      fail: (error) => this.#fail(error),
    })
    this.#host = new Host({ ...ports, flush: () => this.#flush(), fatal: (error) => this.#fail(error) })
    const damaged = (group: GroupId, error: TroupeError): void => this.#replaceSnapshot(group, error)
    this.#exchange = new SnapshotExchange({
      guard,
      damaged,
      store: ports.snapshots,
      fits: (bytes) => this.#disk.fits(bytes),
      sendFrame: (to, frame) => this.#transport.sendFrame(to, frame),
      ...replicaPorts(() => this.#groups),
    })
    this.#snapshotter = this.#newSnapshotter({ ...ports, guard, damaged })
    this.#groups = this.#newGroups()
    const own = { ...ports, self: settings.node, transport: this.#transport, groups: this.#groups }
    this.#comparisons = new Comparisons({ ...own, peers: this.#introductions }, settings.compaction?.compareMs)
    this.#announcer = new Announcer(this.#groups, this.#transport)
    this.#readiness = new Readiness((to, bits) => this.#transport.sendFrame(to, Uint8Array.of(FRAME.readiness, bits)))
    this.#disk = this.#newDiskBudget()
    this.#leaderless = this.#newLeaderless()
    this.#health = newHealth(own, () => this.#leaders.isDraining || this.#isStopped)
    this.#leaders = new Leaders(this.#groups, { liveness: this.#liveness, readiness: this.#readiness }, settings.node)
    this.#router = new Router({
      groups: this.#groups,
      leaders: this.#leaders,
      transport: this.#transport,
      time: ports,
      refusalOf: (command, group) => this.#disk.refusalOf(command, group),
      disconnect: (node) => ports.network.disconnect(node),
      schedule: () => this.#host.schedule(),
      later: (task) => void ports.scheduler.at(ports.clock.now() + ROOM_MS, () => this.#guard(task)),
      guard,
      view: () => this.#view(),
      answer: ports.answer,
      changeMembers: (request) => this.changeMembers(request),
      answerAlone: (source, request) => this.#leaderless.answer(source, request),
    })
    this.#recovery = this.#newRecovery()
    this.#members = this.#newMembers()
  }

  /** Connects to the other members, and serves as soon as the cluster is founded. */
  start(): void {
    this.#ports.network.onPeer({
      connected: (node, generation) => this.#guard(() => this.#connected(node, generation)),
      disconnected: (node) => this.#guard(() => this.#disconnected(node)),
      isAlive: (node) => this.#liveness.hasAnswered(node),
      frame: (from, frame) => this.#guard(() => this.#transport.received(from, frame)),
    })
    this.#generations.set(this.settings.node, this.settings.generation)
    this.#recovery.begin()
    this.#introductions.begin()
    this.#review()
  }

  accept(channel: Channel): void {
    this.#router.accept(channel)
  }

  get isFounded(): boolean {
    return this.#introductions.isFounded
  }

  /** Whether every replica of this node has all entries that it had confirmed, as far as the node knows. */
  get isWhole(): boolean {
    return !this.#introductions.isRecovering(this.settings.node)
  }

  /** Which part of its log this node has executed since its start, from 0 to 1. */
  get loaded(): number {
    return this.#groups.loaded
  }

  /** The parts that need no leader, for figures and checks. */
  get leaderless(): Leaderless {
    return this.#leaderless
  }

  get groups(): ReadonlyMap<GroupId, Group> {
    return this.#groups.all
  }

  status(): ReturnType<typeof statusOf> {
    return statusOf(this.#view())
  }

  /** Handles a request to change the members. Throws if it must be refused, or if this node does not lead the meta group. */
  changeMembers(request: MemberRequest): MemberProgress {
    if (request.type !== 'acceptor') return this.#members.handle(request)
    this.#leaderless.reported(request)
    return { isDone: true, replicas: 0 }
  }

  /** Counts the calls at this node for `sampleMs`, and measures how far away the other nodes are. */
  measure(sampleMs: Millis, done: (measured: Measured) => void): void {
    this.#router.measure(sampleMs, done)
  }

  /** Transfers each leadership to another node that can take it. Calls `done` after that, or after `timeoutMs`. */
  drain(timeoutMs: Millis, done: () => void): void {
    this.#leaders.drain({ ...this.#ports, isStopped: () => this.#isStopped }, timeoutMs, done)
  }

  /** Stops the node at once, without handing over leaderships: call `drain` before. */
  stop(): void {
    if (this.#isStopped) return
    this.#isStopped = true
    this.#host.stop()
    this.#snapshotter.stop()
    this.#comparisons.stop()
    this.#leaderless.stop()
    for (const group of this.#groups.all.values()) group.stop()
    this.#reviews.cancel()
    this.#liveness.stop()
    this.#exchange.close()
    this.#router.close()
    this.#ports.network.close()
  }

  #newSnapshotter(ports: Omit<SnapshotterPorts, 'shortened' | 'isComplete'>): Snapshotter {
    const shortened = (): void => this.#leaderless.reviewStores()
    const isComplete = (): boolean => this.#readiness.areReady(this.#groups.members, this.settings.node)
    const isDiskFull = (): boolean => this.#disk.isFull
    return new Snapshotter({ ...ports, shortened, isComplete, isDiskFull }, this.settings.compaction)
  }

  #newDiskBudget(): DiskBudget {
    const parts = { groups: this.#groups, snapshotter: this.#snapshotter, readiness: this.#readiness }
    const node = { ...this.#ports, ...parts, self: this.settings.node, reviews: this.#reviews }
    return newDiskBudget({ ...node, stores: () => this.#leaderless.holdings, state: (peer) => this.#stateOf(peer) })
  }

  #newGroups(): Groups {
    const { level, charter } = this.#introductions
    const changed = ({ id }: Group): void => {
      this.#isTopologyStale = true
      this.#members.touch(id)
    }
    return new Groups(
      this.#host,
      { ...this.#ports, liveness: this.#liveness },
      { ...this.settings, level, agreed: charter.level, mayHavePromised: charter.mayHavePromised },
      {
        send: (to, group, message) => this.#transport.send(to, group, message),
        sendSnapshot: (group, to, term) => this.#exchange.send(group.id, to, term),
        leadershipChanged: changed,
        applied: (group) => {
          if (this.#members.hasNextStep(group)) this.#reviews.after(0)
          if (group.id !== META_GROUP) return
          this.#groups.reviewMeta()
          this.#leaderless.decided()
        },
        ask: (to, shard, question) => this.#router.ask(to, shard, question),
        mended: (group, from) => {
          this.#mended++
          this.#ports.observe({ type: 'mended', group: group.id, from })
        },
        sendToLeader: (shard, command, target, id) => this.#router.sendToLeader(shard, command, target, id),
        decided: (shardMap, agreed, members) => {
          // The topology is also sent after each change of leadership, which a node without replicas does not see.
          this.#isTopologyStale = true
          // Store the new level, so that an earlier version, which cannot execute it, refuses this directory.
          this.#introductions.remember({ shardMap, level: agreed }, () => this.#introductions.renew())
          if (members.version > this.#introductions.charter.members.version) this.#introductions.follow(members)
          // The review stops a removed node, and elects the leaders of new groups once the others have begun them, too.
          this.#reviews.soon()
        },
        commonLevel: (lost) => this.#introductions.commonLevel(lost),
        failed: ({ id }, error) => this.#ports.observe({ type: 'failed', group: id, error }),
        damaged: ({ id, isAlone }, error) => this.#ports.observe({ type: 'damaged', group: id, error, isAlone }),
        isOutdated: () => this.#introductions.charter.isOutdated,
        confirmedBefore: (id) => this.#introductions.charter.damaged.find(({ group }) => group === id)?.confirmed,
        observe: (group, event) => {
          this.#ports.observe({ type: 'raft', group: group.id, event })
          if (event.type === 'forgot') this.#recovery.start()
          if (event.type === 'reconfigured') changed(group)
          if (event.type === 'recovered') this.#recovery.arrived(group.id)
        },
        fatal: (error) => this.#fail(error),
      },
    )
  }

  #newLeaderless(): Leaderless {
    return new Leaderless(
      {
        node: this.#ports,
        send: (to, frame) => this.#transport.sendForApplications(to, frame),
        sendPaxos: (to, frame) => this.#transport.sendPaxos(to, frame),
        groups: this.#groups,
        disk: this.#disk,
        introductions: this.#introductions,
        members: () => this.#groups.members,
        isAlive: (node) => this.#liveness.hasAnswered(node),
        tell: (leader, request) => this.#router.tellMembers(leader, request),
        schedule: () => this.#host.schedule(),
        whenCommitted: (task) => this.#host.whenCommitted(task),
        guard: (task) => this.#guard(task),
      },
      this.settings,
    )
  }

  #newMembers(): Members {
    return new Members({
      ...this.settings,
      self: this.settings.node,
      copies: this.settings.copies ?? DEFAULT_COPIES,
      observe: (event) => this.#ports.observe(event),
      clock: this.#ports.clock,
      isUpgrading: () => this.#introductions.isMixed,
      leaderOf: (group) => this.#leaders.leaderOf(group),
      isInContact: (node) => this.#liveness.isInContact(node),
      readiness: this.#readiness,
      towardsMeta: () => this.#leaders.towardsMeta(),
      handOverMeta: () => this.#leaders.handOverMeta(),
      keepsData: (node) => this.#readiness.keepsData(node),
      groups: this.#groups,
      isAlive: (node) => this.#liveness.hasAnswered(node),
      tell: (leader, request) => this.#router.tellMembers(leader, request),
      // Note on disk first that the replica is gone: a new one in its place must not vote before it has caught up.
      drop: (group) => this.#introductions.remember(this.#groups.retire(group), () => this.#groups.renew(group)),
    })
  }

  #followed(members: MemberList): void {
    if (this.#introductions.isMember) this.#groups.follow(members)
    else this.#groups.disband()
    this.#isTopologyStale = true
    this.#host.schedule()
  }

  #newRecovery(): NodeRecovery {
    return new NodeRecovery({
      node: this.settings.node,
      groups: this.#groups,
      introductions: this.#introductions,
      forget: () => this.#leaderless.outdated(),
      hasRest: () => this.#leaderless.isWhole,
      whenCommitted: (task) => this.#host.whenCommitted(task),
      disconnect: () => {
        for (const node of this.#transport.peers) {
          this.#disconnected(node)
          this.#ports.network.disconnect(node)
        }
      },
      observe: (event) => this.#ports.observe(event),
    })
  }

  /** Lets the cluster take in a new node at once, and not only with the next regular review. */
  #met(candidate: Member): void {
    this.#members.met(candidate)
    this.#reviews.after(0)
  }

  #connected(node: NodeId, generation: number): void {
    if (this.#recovery.isNoting) {
      this.#ports.network.disconnect(node)
      return
    }
    this.#generations.set(node, generation)
    this.#ports.observe({ type: 'connected', node })
    this.#transport.connected(node)
    this.#liveness.connected(node)
    this.#introductions.connected(node)
  }

  #disconnected(node: NodeId): void {
    if (!this.#transport.isConnected(node)) return
    this.#ports.observe({ type: 'disconnected', node })
    const wasTrusted = this.#transport.isTrusted(node)
    this.#transport.disconnected(node)
    for (const { core } of this.#groups.all.values()) core.noteContact(this.#ports.clock.now())
    this.#liveness.disconnected(node)
    this.#readiness.lost(node)
    this.#members.lost(node)
    this.#introductions.disconnected(node)
    if (!wasTrusted) return
    this.#health.review()
    this.#router.peerLost(node)
    this.#leaderless.disconnected(node)
    this.#exchange.peerLost(node)
    this.#groups.submit({ type: 'unreachable', node })
  }

  #trusted(node: NodeId, isCurrent: boolean): void {
    this.#readiness.met(node, isCurrent)
    if (isCurrent) this.#router.peerMet(node)
    if (isCurrent) this.#announcer.met(node, this.#ports.clock.now())
    if (isCurrent) this.#leaderless.connected(node)
    this.#isTopologyStale = true
    this.#groups.submit({ type: 'reachable', node })
    this.#reviewLeaders()
  }

  #serve({ membership, members, shardMap, left, caughtUp }: Charter): void {
    const founders = membership.founders.map(({ node }) => node as NodeId)
    this.#ports.observe({ type: 'founded', members: founders })
    const isFounder = membership.founders.some(({ directory }) => directory === this.settings.directory)
    this.#groups.found({ founders, isFounder, members, shardMap, left, caughtUp })
    this.#isTopologyStale = true
    this.#host.schedule()
  }

  #frame(from: NodeId, frame: Uint8Array): void {
    if (frame[0] === FRAME.snapshot || frame[0] === FRAME.snapshotReply) this.#exchange.frame(from, frame)
    else if (frame[0] === FRAME.digest) this.#comparisons.received(from, frame)
    else if (frame[0] === FRAME.readiness) this.#readiness.heard(from, frame[1] ?? 0)
    else if (frame[0] === FRAME.leaders) {
      if (!this.#leaders.announced(from, readAnnouncement(frame))) return
      this.#isTopologyStale = true
      this.#host.schedule()
    } else if (!this.#leaderless.received(from, frame)) this.#router.peerFrame(from, frame)
  }

  #flush(): void {
    if (this.#isTopologyStale) {
      this.#isTopologyStale = false
      this.#announcer.announceNews()
      this.#router.topologyChanged()
      this.#health.review()
    }
    this.#disk.glance()
    this.#leaderless.flush()
    this.#router.flush()
    this.#transport.flush()
  }

  #review(): void {
    this.#guard(() => {
      if (this.#introductions.hasLeft && !this.#groups.hasLeft) this.#followed(this.#introductions.charter.members)
      const reviewed = this.#groups.takeReviewed()
      this.#disk.review()
      this.#snapshotter.review(this.#groups.all, reviewed)
      if (this.#ports.log.room !== undefined && this.#ports.log.isDirty) this.#host.schedule()
      this.#exchange.review(this.#ports.clock.now())
      this.#comparisons.review(this.#groups.all.values())
      this.#groups.reviewLevel()
      this.#recovery.review(reviewed)
      if (this.#ports.memory?.isFull === true) for (const group of this.#groups.all.values()) group.dropOutdatedCopies()
      const changing = [this.#reviewLeaders(reviewed), this.#members.review(), this.#leaderless.review()]
      this.#announcer.repeat(this.#ports.clock.now())
      if (changing.includes(true)) this.#reviews.soon()
      else this.#reviews.after(this.#snapshotter.reviewMs)
    })
  }

  /** Reviews which node should lead each group. Returns true if this must be done again soon. */
  #reviewLeaders(reviewed?: Iterable<Group>): boolean {
    const isDiskWell = !this.#host.hasStalled(this.settings.timing.electionTimeoutMs)
    this.#hasArrived ||= this.#groups.shardMap !== undefined && !this.#groups.hasNew
    const keepsData = this.#leaderless.keepsData((node) => this.#stateOf(node) !== 'down')
    const wereCurrent = (): boolean => this.#groups.wereCurrent
    this.#readiness.review(isDiskWell && this.loaded === 1 && this.#hasArrived, wereCurrent, keepsData, this.#groups)
    return this.#leaders.review(this.#ports.clock.now(), isDiskWell, reviewed)
  }

  /** Replaces a snapshot that the disk has damaged, from the state in memory. */
  #replaceSnapshot(id: GroupId, error: TroupeError): void {
    const group = this.#groups.get(id)
    if (group === undefined || !this.#snapshotter.renew(group)) return
    this.#ports.observe({ type: 'renewed', group: id, error })
    this.#snapshotter.review(this.#groups.all)
  }

  #view(): NodeView {
    return {
      settings: this.settings,
      identity: this.#introductions.identity,
      addresses: this.#introductions.addresses,
      generations: this.#generations,
      mended: this.#mended,
      groups: this.#groups,
      leaders: this.#leaders,
      acceptors: this.#leaderless.registers.acceptors,
      state: (node) => this.#stateOf(node),
      isDiskFull: (node) => this.#disk.isFullAt(node),
      hasCaughtUp: (node) => this.#readiness.hasCaughtUp(node === this.settings.node ? undefined : node),
    }
  }

  /** Returns the state of a node. A peer that is connected but was rejected or hangs counts as down. */
  #stateOf(node: NodeId): ReturnType<NodeView['state']> {
    const isPeer = node !== this.settings.node
    if (isPeer && !(this.#transport.isTrusted(node) && this.#liveness.hasAnswered(node))) return 'down'
    return this.#introductions.isRecovering(node) ? 'recovering' : 'up'
  }

  /** Stops the node if the task throws. Errors that a peer's frames may cause are caught before. */
  #guard(task: () => void): void {
    if (this.#isStopped) return
    try {
      task()
    } catch (error) {
      this.#fail(error)
    }
  }

  #fail(error: unknown): void {
    if (this.#isStopped) return
    this.stop()
    this.#ports.images?.clearAfter(error)
    this.#ports.fatal(error)
  }
}

/** The pause before replies are offered again to a channel that had no room. */
const ROOM_MS: Millis = 5
