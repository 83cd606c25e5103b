/**
 * Exchanges introductions with the other nodes: agrees with them on the first members (founders), and checks that each
 * may be a member. The manifest keeps the facts that this node needs about them after a restart.
 */

import { ByteReader, malformed } from '../../../../../base/binary/bytes.ts'
import { hashText } from '../../../../../base/binary/hash.ts'
import { TroupeError } from '../../../../../base/error.ts'
import type { NodeId } from '../../../../../base/identity.ts'
import type { Millis, Timer } from '../../../../../base/time.ts'
import { expectLevel, LEVEL, type Level, LOWEST_LEVEL } from '../../../../format/command/level.ts'
import type { ShardMap } from '../../../../format/sharding/shard-map.ts'
import type { Zones } from '../../../../format/sharding/zones.ts'
import { FRAME } from '../../../../format/wire/request.ts'
import { type Introduction, readIntroduction } from '../../../wire/introduction.ts'
import { hasZones, type Member, type MemberList, seatsOf } from '../../../wire/member.ts'
import { hasSeat, isLeaving } from '../../../wire/member-state.ts'
import type { Groups } from '../../group/groups.ts'
import { isListed, sameMember } from '../../member/list.ts'
import type { Transport } from '../contact/transport.ts'
import { type NodeContext, type NodePart, type PartPorts, UNSETTLED_MS } from '../shared/context.ts'
import type { NodeSettings } from '../shared/settings.ts'
import { Founding, type Verdict } from './founding.ts'
import { type Incarnation, meetIncarnation } from './incarnation.ts'
import { checkManifest, hasForgotten, type Manifest, type StoredManifest } from './manifest.ts'
import { Rivals } from './rivals.ts'

interface IntroductionParts {
  readonly manifest: StoredManifest
  readonly transport: Transport
  readonly groups: Groups
}

/** How long a node waits for members that exclude it to learn of newer ones. */
const EXCLUSION_MS: Millis = 2500
/** How long a node is without a cluster before it says why. */
const EXPLAIN_AFTER_MS: Millis = 15_000
/** How often a node that may found a cluster checks whether an address is still unanswered. */
const REVIEW_MS: Millis = 100
const TOO_OLD =
  'it runs a version before 0.5.0, from which a cluster cannot roll on: stop all nodes, and start them with this version'

export class Introductions implements NodePart {
  readonly frames: readonly number[] = [FRAME.introduction]
  readonly #context: NodeContext
  readonly #ports: PartPorts
  readonly #manifest: StoredManifest
  readonly #transport: Transport
  readonly #groups: Groups
  readonly #settings: NodeSettings
  readonly #founding: Founding
  readonly #rivals: Rivals
  readonly #received = new Map<NodeId, Introduction>()
  /** The highest level that this node can execute. */
  readonly #level: Level
  /**
   * The message with which this node introduces itself to its peers. It has only facts that are on this node's disk.
   */
  #own: Introduction
  #isFounded = false
  /** The connected peers whose introduction has not arrived yet. */
  readonly #mute = new Set<NodeId>()
  /** The peers that were refused for their version. They may have a cluster, so this node founds none. */
  readonly #tooOld = new Set<NodeId>()
  #review: Timer | undefined
  /** Since when the peers have excluded this node; undefined if the latest introduction did not exclude it. */
  #excludedSince: Millis | undefined

  constructor(context: NodeContext, { manifest, transport, groups }: IntroductionParts) {
    const { ports, settings } = context
    this.#context = context
    this.#ports = ports
    this.#settings = settings
    this.#manifest = manifest
    this.#transport = transport
    this.#groups = groups
    this.#rivals = new Rivals(ports.clock)
    this.#level = settings.level ?? LEVEL
    expectLevel('this data directory is of a cluster', manifest.facts.level, this.#level)
    const { node, directory, address, shards, choosesRoles, restores, join } = settings
    const replacesEmptied = settings.replacesEmptied || choosesRoles
    const named = join.filter((other) => other !== address).length + 1
    const nodes = settings.founders ?? named
    const unanswered = (settings.founders ?? 0) > 0 ? () => this.#unanswered() : undefined
    const hasMetCluster = this.#manifest.facts.hasMetCluster && named > 1
    const expected = { nodes, shards, replacesEmptied, choosesRoles, restores, hasMetCluster, unanswered }
    const isForgotten = hasForgotten(this.#manifest.facts)
    checkManifest(isForgotten, expected.nodes)
    const membership = isForgotten ? 'forgotten' : this.#manifest.facts.membership
    this.#founding = new Founding(
      { node, directory, address },
      expected,
      membership,
      isForgotten ? undefined : this.#manifest.facts.members,
    )
    this.#own = this.#ownNow()
  }

  /** Whether the cluster is founded, with this node as a member. */
  get isFounded(): boolean {
    return this.#isFounded
  }

  /** Connects to the others, once the disk says that this node makes promises for leases. */
  start(): void {
    const { membership, mayHavePromised } = this.#manifest.facts
    const isNews = this.#settings.leaseReads === true && !mayHavePromised
    if (isNews) this.#manifest.facts = { ...this.#manifest.facts, mayHavePromised: true }
    // A new node writes its manifest before it has replicas.
    if (isNews && membership.founded) this.#manifest.remember({}, () => this.#begin())
    else this.#begin()
  }

  #begin(): void {
    this.#dial()
    if (this.#hasLeft) this.#ports.observe({ type: 'removed', node: this.#settings.node })
    else if (this.#manifest.facts.membership.founded) this.#found()
    this.#continueFounding()
    this.#reviewLater(this.#ports.clock.now() + EXPLAIN_AFTER_MS)
  }

  /** Goes on with the founding from time to time, and says from `reportAt` on why this node has no cluster. */
  #reviewLater(reportAt: Millis): void {
    if (this.#manifest.facts.membership.founded) return
    const { clock, scheduler } = this.#ports
    this.#review = scheduler.at(this.#founding.isOpen ? clock.now() + REVIEW_MS : reportAt, () =>
      this.#ports.guard(() => {
        this.#continueFounding()
        const isDue = clock.now() >= reportAt && !this.#manifest.facts.membership.founded
        if (isDue) this.#ports.observe({ type: 'unfounded', reason: this.#founding.obstacle })
        this.#reviewLater(isDue ? clock.now() + EXPLAIN_AFTER_MS : reportAt)
      }),
    )
  }

  #unanswered(): readonly string[] {
    return [...(this.#ports.unanswered?.() ?? []), ...this.#mute, ...this.#tooOld]
  }

  /** Whether this node was a member of the cluster, and cannot become one again. */
  get #hasLeft(): boolean {
    return this.#manifest.facts.membership.founded && !this.#isMember && !this.#founding.mayReturn(this.#settings)
  }

  /** Whether the present list of members has this node. */
  get #isMember(): boolean {
    return isListed(this.#founding.members, this.#settings)
  }

  connected(node: NodeId): void {
    this.#mute.add(node)
    this.#introduce(node)
  }

  #introduce(node: NodeId): void {
    const isStalled = this.#isStalled || undefined
    this.#transport.introduce(node, {
      ...this.#own,
      isStalled,
      isStray: (isStalled && this.#groups.hasNoShard) || undefined,
    })
  }

  /** Whether this node has a cluster, and reaches no leader of its meta group. */
  get #isStalled(): boolean {
    const leader = this.#groups.meta?.leader
    return this.#isFounded && leader !== this.#ports.self && (leader === undefined || !this.#transport.isUp(leader))
  }

  /** Another cluster that this node has lately met. */
  get rival(): Rivals['present'] {
    return this.#rivals.present
  }

  disconnected(node: NodeId): void {
    this.#mute.delete(node)
    // The addresses of the lost members may never answer.
    if (this.#founding.leave(node)) this.#dial()
    this.#received.delete(node)
  }

  received(from: NodeId, frame: Uint8Array): void {
    const introduction = readIntroduction(new ByteReader(frame, 1))
    if (introduction.past.isReceiverOutdated && this.#transport.isTrustedBy(from))
      throw malformed(
        "a peer claims that this node's data directory is outdated, but accepted it earlier on this connection",
      )
    if (introduction.self.node !== from) return
    if (introduction.levels.own < LOWEST_LEVEL) {
      this.#tooOld.add(from)
      this.#reject(from, TOO_OLD)
      return
    }
    this.#tooOld.delete(from)
    this.#mute.delete(from)
    const verdict = this.#founding.meet(introduction)
    const { hasMetCluster, membership, members } = this.#founding
    if (membership.founded) this.#rivals.meet(introduction, membership.founders)
    if (hasMetCluster && !this.#manifest.facts.hasMetCluster)
      this.#manifest.remember({ hasMetCluster, membership, members }, () => this.introduceAgain())
    if (verdict.type !== 'excluded') this.#excludedSince = undefined
    if (verdict.type === 'excluded') this.#exclude(introduction.self, verdict.reason)
    else if (verdict.type === 'stranger') this.#reject(from, verdict.reason)
    else if (verdict.type === 'joining') this.#join(introduction)
    else if (verdict.type === 'aside') this.#received.delete(from)
    else this.#accept(from, introduction, verdict)
  }

  #accept(from: NodeId, introduction: Introduction, verdict: Verdict): void {
    const groups = this.#groups
    const { own, agreed } = introduction.levels
    if (agreed > own)
      throw malformed(
        `a node says that its cluster uses commands of level ${agreed}, but the node knows only those up to level ${own}`,
      )
    expectLevel('the members have agreed on entries', agreed, this.#level)
    this.#ports.sawLevel?.(agreed)
    if (own < groups.level) {
      this.#reject(
        from,
        `upgrade it: the cluster uses commands of level ${groups.level}, and this node knows only those up to level ${own}`,
      )
      return
    }
    if (verdict.type === 'candidate') {
      for (const part of this.#context.parts) part.candidate?.({ ...introduction.self, zone: introduction.zone })
      // Let the cluster take in the new node at once, and not only with the next regular review.
      this.#context.reviewAfter(0)
      return
    }
    const { members } = introduction
    if (members !== undefined && this.#isFounded && members.version > this.#founding.members.version) {
      this.#follow(members)
      this.#updateGroups(members)
    }
    if (this.#isFounded && !this.#isMember) return
    if (introduction.past.isReceiverOutdated) for (const part of this.#context.parts) part.outdated?.()
    const incarnations = meetIncarnation(this.#manifest.facts.incarnations, from, introduction.past)
    if (incarnations === undefined) {
      this.#reportOutdated(from)
      return
    }
    this.#noteForgotten(from, introduction)
    this.#received.set(from, introduction)
    if (verdict.type === 'agreed') this.#agree()
    else if (this.#isInvitedBy(introduction)) this.#dial(this.#invitations.flatMap(({ founders }) => founders))
    // The peer's latest start must be on disk before its messages are handled.
    if (incarnations === this.#manifest.facts.incarnations) this.#trust(from)
    else this.#manifest.remember({ incarnations }, () => this.#trust(from))
  }

  /** Whether a peer waits for this node to agree to its founders. This node must meet them, also if `join` lacks some. */
  #isInvitedBy({ founders }: Introduction): boolean {
    const isFree = this.#founding.isOpen && this.#founding.membership.founders.length === 0
    return isFree && founders.some(({ node }) => node === this.#settings.node)
  }

  get #invitations(): readonly Introduction[] {
    return [...this.#received.values()].filter((other) => this.#isInvitedBy(other))
  }

  /** Stores the decisions of the meta group. */
  decided(shardMap: ShardMap | undefined, level: Level, members: MemberList): void {
    // The topology is also sent after each change of leadership, which a node without replicas does not see.
    this.#context.isTopologyStale = true
    // Store the new level, so that an earlier version, which cannot execute it, refuses this directory.
    this.#manifest.remember({ shardMap, level }, () => {
      this.#own = this.#ownNow()
    })
    if (members.version > this.#manifest.facts.members.version) this.#follow(members)
    // The review stops a removed node, and elects the leaders of new groups once the others have begun them, too.
    this.#context.reviewAfter(UNSETTLED_MS)
  }

  /** Stops the replicas if the cluster has removed this node. */
  disbandIfRemoved(): void {
    if (this.#hasLeft && !this.#groups.hasLeft) this.#updateGroups(this.#manifest.facts.members)
  }

  #updateGroups(members: MemberList): void {
    if (this.#hasLeft) this.#groups.disband()
    else this.#groups.follow(members)
    this.#context.changeTopology()
  }

  /** Follows a new list of members, on which the meta group has agreed. */
  #follow(members: MemberList): void {
    const before = this.#founding.members
    this.#founding.members = members
    // A new node in the place of a lost one does not know the starts of its predecessor.
    const isKept = ({ node }: Incarnation): boolean =>
      members.members.some((member) => member.node === node && before.members.some((one) => sameMember(one, member)))
    const incarnations = this.#manifest.facts.incarnations.filter(isKept)
    const gone = before.members.filter((member) => !isListed(members, member))
    const dismissed = gone.filter((member) => this.#founding.mayReturn(member)).map(({ node }) => node as NodeId)
    if (dismissed.includes(this.#ports.self) && isListed(before, this.#settings))
      this.#beginAnew({ members, incarnations })
    else this.#manifest.remember({ members, incarnations }, () => this.introduceAgain())
    this.#dial()
    for (const node of dismissed) if (this.#transport.isTrusted(node)) this.#ports.network.disconnect(node)
    for (const { node } of gone)
      this.#ports.observe({ type: dismissed.includes(node as NodeId) ? 'dismissed' : 'removed', node: node as NodeId })
    const keepers = seatsOf(members)
    if (members.members.some((one) => !hasSeat(one) && !isLeaving(one)) && keepers.join() !== seatsOf(before).join())
      this.#ports.observe({ type: 'roles', keepers })
  }

  /**
   * Deletes the replicas of this node, which the cluster has dismissed, before it asks to join again. Another node may
   * have had its name meanwhile, so its votes must not count before it has caught up.
   */
  #beginAnew(facts: Partial<Manifest>): void {
    const replicas = [...this.#groups.all.values()]
    const retired = replicas.map((group) => this.#groups.retire(group)).at(-1)
    this.#transport.suspend()
    this.#manifest.remember({ ...facts, ...retired, damaged: [] }, () =>
      this.#ports.later(() => {
        for (const group of replicas) this.#groups.renew(group)
        this.#transport.resume()
        this.introduceAgain()
      }),
    )
  }

  /** Updates the message with which this node introduces itself, and sends it to the connected peers, too. */
  introduceAgain(): void {
    this.#own = this.#ownNow()
    for (const node of this.#transport.peers) this.#introduce(node)
  }

  /** The highest level that all members but a lost one are known to execute. */
  commonLevel(lost?: NodeId): Level {
    return this.#levelOf(this.#groups.members.filter((node) => node !== lost))
  }

  /** The highest level that these nodes can execute. A node that is away counts with the level of the founding. */
  #levelOf(nodes: readonly string[]): Level {
    const others = nodes.filter((node) => node !== this.#settings.node)
    const levels = others.map(
      (node) => this.#received.get(node as NodeId)?.levels.own ?? this.#manifest.facts.foundingLevel,
    )
    return Math.min(this.#level, ...levels)
  }

  /**
   * Whether the cluster is being upgraded: connected members run versions of different levels, or the members have not
   * agreed on this version's level, because one that is away did not have it yet.
   */
  get isMixed(): boolean {
    const levels = [...this.#received.values()].map(({ levels }) => levels.own)
    return this.#groups.level < this.#level || levels.some((level) => level !== this.#level)
  }

  /** Tells clusters of the same name apart: see `Topology.identity`. */
  get identity(): number {
    const { founders, founded } = this.#manifest.facts.membership
    return founded ? hashText(founders.map(({ node, directory }) => `${node} ${directory}`).join()) >>> 0 || 1 : 0
  }

  /** The last known address of each member. */
  get addresses(): ReadonlyMap<string, string> {
    // Later entries win: the address that a node has announced replaces the one in the manifest.
    const announced = [...this.#received.values()].map(({ self }) => self)
    const known = [...this.#manifest.facts.members.members, ...announced, this.#settings]
    return new Map(known.map(({ node, address }) => [node, address]))
  }

  /** The last known zone of each member. The zone that a connected member names replaces the one in the list. */
  get zones(): Zones {
    const { memberList: list, shardMap } = this.#groups
    // The meta group lists the zones of the founders only after the first shard map.
    const first = shardMap?.epoch === 1 && !hasZones(list) ? shardMap.firstZones : undefined
    const zones = new Map<string, string>()
    for (const { node, zone: listed = first?.get(node) } of list.members) {
      const named = node === this.#settings.node ? this.#settings : this.#received.get(node as NodeId)
      const zone = named === undefined ? listed : named.zone
      if (zone !== undefined) zones.set(node, zone)
    }
    return zones
  }

  /** Whether this node or a peer lacks data that it had confirmed, as far as this node knows. */
  isRecovering(node: NodeId): boolean {
    const { damaged = [] } = (node === this.#settings.node ? this.#manifest.facts : this.#received.get(node)) ?? {}
    return this.isOutdated(node) || damaged.length > 0
  }

  /** Whether this node or a peer still recovers from an older copy of its directory. */
  isOutdated(node: NodeId): boolean {
    return (node === this.#settings.node ? this.#manifest.facts : this.#received.get(node)?.past)?.isOutdated === true
  }

  /** Tells the replicas here which replicas of a peer may have lost entries since its last introduction. */
  #noteForgotten(from: NodeId, { past, damaged = [] }: Introduction): void {
    const before = this.#received.get(from)
    const isNews = past.isOutdated && before?.past.isOutdated !== true
    for (const group of this.#groups.all.values()) {
      const isDamaged = damaged.includes(group.id) && before?.damaged?.includes(group.id) !== true
      if (isNews || isDamaged) group.submit({ type: 'forgotten', node: from })
    }
  }

  /** Connects to all members of a cluster, because one of them leads the meta group, which takes this node in. */
  #join({ founders, members, self, levels }: Introduction): void {
    const node = self.node as NodeId
    this.#ports.sawLevel?.(levels.agreed)
    this.#ports.observe({ type: 'joining', node })
    // The peer may have got the first introduction before its cluster was founded.
    this.#transport.introduce(node, this.#own)
    this.#dial(members?.members ?? founders)
  }

  #dial(members: readonly Member[] = this.#founding.members.members): void {
    const addresses = new Set([...this.#settings.join, ...members.map(({ address }) => address)])
    for (const unusable of [this.#settings.address, '']) addresses.delete(unusable)
    this.#ports.network.dial([...addresses])
  }

  /** Tells a peer that its directory is an older copy. The peer notes that on disk, and introduces itself again. */
  #reportOutdated(node: NodeId): void {
    this.#ports.observe({ type: 'outdated', node })
    const past = { ...this.#own.past, isReceiverOutdated: true }
    this.#transport.introduce(node, { ...this.#own, past })
  }

  /**
   * Stops this node if a peer still excludes it after a few seconds: the peer may just not know the newest members. Only
   * a peer of its `join` addresses can stop it, because any other may itself be misconfigured.
   */
  #exclude({ node, address }: Member, reason: string): void {
    this.#reject(node as NodeId, reason)
    const now = this.#ports.clock.now()
    this.#excludedSince ??= now
    if (this.#settings.join.includes(address) && now - this.#excludedSince >= EXCLUSION_MS)
      this.#ports.fatal(new TroupeError('WRONG_CLUSTER', `the cluster refuses this node: ${reason}.`))
  }

  #reject(node: NodeId, reason: string): void {
    this.#ports.observe({ type: 'stranger', node, reason })
    this.#ports.network.disconnect(node)
  }

  /** Starts to exchange messages with a peer that has agreed to the same list of founders. */
  #trust(node: NodeId): void {
    const introduction = this.#received.get(node)
    if (!this.#isFounded || this.#transport.isTrusted(node) || introduction === undefined) return
    if (introduction.founders.length === 0) return
    this.#transport.trust(node)
  }

  #continueFounding(): void {
    if (this.#founding.begin().type === 'agreed') this.#agree()
  }

  #agree(): void {
    const { membership, members } = this.#founding
    // A node has met all founders when it first agrees to them. Later, some of them may be down.
    const foundingLevel = membership.founded
      ? this.#manifest.facts.foundingLevel
      : this.#levelOf(membership.founders.map(({ node }) => node))
    this.#dial()
    this.#manifest.remember({ membership, members, foundingLevel }, () => {
      if (membership.founded && !this.#isFounded) this.#found()
      this.introduceAgain()
      for (const node of this.#received.keys()) this.#trust(node)
      // Introductions that arrived while the disk wrote may allow the next step of founding the cluster.
      this.#continueFounding()
    })
  }

  #found(): void {
    this.#isFounded = true
    this.#review?.cancel()
    const { membership, members, shardMap, left, caughtUp } = this.#manifest.facts
    const founders = membership.founders.map(({ node }) => node as NodeId)
    this.#ports.observe({ type: 'founded', members: founders })
    const isFounder = membership.founders.some(({ directory }) => directory === this.#settings.directory)
    this.#groups.found({ founders, isFounder, members, shardMap, left, caughtUp })
    this.#context.changeTopology()
  }

  #ownNow(): Introduction {
    const { generation, starts = [] } = this.#settings
    const past = { generation, starts, isOutdated: this.#manifest.facts.isOutdated, isReceiverOutdated: false }
    const { level } = this.#manifest.facts
    // A node stops if it hears of a level above its own. So the lowest is not told, and an old cluster keeps serving.
    const levels = { own: this.#level, agreed: level > LOWEST_LEVEL ? level : 0 }
    return {
      ...this.#founding.introduction,
      levels,
      past,
      damaged: this.#manifest.facts.damaged.map(({ group }) => group),
      zone: this.#settings.zone,
    }
  }
}
