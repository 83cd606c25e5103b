/**
 * Changes the members of the cluster and of its groups, while they serve. The leader of the meta group decides who is a
 * member, and which nodes have the replicas of each group. The leader of each group follows, one vote at a time.
 */

import { TroupeError } from '../../../../base/error.ts'
import type { GroupId, NodeId } from '../../../../base/identity.ts'
import type { LeaderChange, MemberProgress, PlanRequest } from '../../../../contract/model/member.ts'
import type { Placed } from '../../../format/sharding/placement.ts'
import { ownerOf, type ShardMap, shardsByGroup } from '../../../format/sharding/shard-map.ts'
import type { Zones } from '../../../format/sharding/zones.ts'
import { type Member, type MemberList, votersAmong, type ZonedMember } from '../../wire/member.ts'
import { hasSeat, isLeaving } from '../../wire/member-state.ts'
import { STANDING } from '../../wire/score.ts'
import type { Group } from '../group/group.ts'
import type { Groups } from '../group/groups.ts'
import { appliedAcceptors, appliedReplicas, proposeMembers, proposeReplicas, proposeShardMap } from '../group/meta.ts'
import { Absences } from './absences.ts'
import { Bridge, type BridgePorts } from './bridge.ts'
import { GroupChanges, type GroupChangesPorts } from './group-changes.ts'
import { isListed, sameMember, wasMember, withCopies, withDeparture, withMembers, withRemovals } from './list.ts'
import { changeMoves, planOf, refusePaused } from './moves.ts'
import { type ClusterState, countReplicas, listWithoutEmptied, nextList, nextShardMap, staying } from './plan.ts'
import { RangeChanges, type RangeChangesPorts } from './range-changes.ts'
import { isRangeReport, type MemberRequest, type StopRequest } from './request.ts'
import { entryOf, type MemberHealth, type RoleSettings, withoutGone, withRoles } from './roles.ts'

export interface MembersPorts
  extends RoleSettings,
    Omit<GroupChangesPorts & RangeChangesPorts & BridgePorts, 'isAway' | 'isAlive' | 'leaderOf'> {
  /** How many replicas of each group this node asks for. */
  readonly copies: number
  readonly introductions: {
    readonly isMixed: boolean
    readonly zones: Zones
    readonly addresses: ReadonlyMap<string, string>
    isOutdated(node: NodeId): boolean
  }
  readonly transport: { readonly generations: ReadonlyMap<string, number> }
  readonly liveness: BridgePorts['liveness'] & { hasAnswered(node: NodeId): boolean }
  readonly readiness: BridgePorts['readiness'] & {
    readonly isAnyStopping: boolean
    keepsData(node: NodeId): boolean
    hasCopy(peer?: NodeId): boolean
    has(step: 'announced', peer: NodeId): boolean
    standsAside(peer?: NodeId): boolean
    isCrowdedOut(peer: NodeId): boolean
  }
  readonly leaderPlacement: {
    readonly hub: NodeId | undefined
    preferred(group: GroupId): NodeId | undefined
    standingOf(node: NodeId): number
  }
  readonly leaders: RangeChangesPorts['leaders'] & {
    leaderOf(group: GroupId): NodeId | undefined
    handOverMeta(): void
  }
}

/** The facts from which the last plan followed, when it had nothing left to change. */
interface Planned {
  readonly list: MemberList
  readonly shardMap: ShardMap
}

interface Leading {
  readonly meta: Group
  readonly shardMap: ShardMap
}

type Departing = Extract<MemberRequest, { type: 'remove' | 'replace' }>

export class Members {
  readonly #ports: MembersPorts & Pick<RangeChangesPorts, 'isAlive' | 'leaderOf'>
  readonly #groupChanges: GroupChanges
  readonly #rangeChanges: RangeChanges
  readonly #bridge: Bridge
  readonly #absences = new Absences()
  /** Here, a member counts as silent while its full disk makes it miss writes. */
  readonly #crowded = new Absences()
  /** The connected nodes that have no cluster and want to join this one. */
  readonly #candidates = new Map<NodeId, ZonedMember>()
  #planned: Planned | undefined

  constructor(ports: MembersPorts) {
    const isAlive = (node: NodeId): boolean =>
      node === ports.self || (ports.liveness.hasAnswered(node) && !this.#isOutside(node))
    this.#ports = { ...ports, isAlive, leaderOf: (group) => ports.leaders.leaderOf(group) }
    this.#rangeChanges = new RangeChanges(this.#ports)
    this.#bridge = new Bridge(this.#ports)
    this.#groupChanges = new GroupChanges({
      ...this.#ports,
      isAway: (node) => this.#absences.isAway(node),
    })
  }

  candidate(candidate: ZonedMember): void {
    this.#candidates.set(candidate.node as NodeId, candidate)
  }

  get hasCandidates(): boolean {
    return this.#candidates.size > 0
  }

  disconnected(node: NodeId): void {
    this.#candidates.delete(node)
    this.#groupChanges.lost(node)
  }

  touch(group: GroupId): void {
    this.#groupChanges.touch(group)
  }

  /** Whether the connected node of this name only asks to join. It has none of the data of a member with its name. */
  #isOutside(node: NodeId): boolean {
    const candidate = this.#candidates.get(node)
    return candidate !== undefined && !isListed(this.#ports.groups.memberList, candidate)
  }

  /** Forgets the candidate that has joined, so that it cannot join again after it was replaced. */
  #joined(member: Member): void {
    const candidate = this.#candidates.get(member.node as NodeId)
    if (candidate !== undefined && sameMember(candidate, member)) this.#candidates.delete(candidate.node as NodeId)
  }

  /** Takes the next steps that this node is responsible for. Returns whether more will follow soon. */
  review(): boolean {
    const { groups } = this.#ports
    const { shardMap, meta } = groups
    if (shardMap === undefined || meta === undefined) return false
    const { memberList: list } = groups
    for (const member of list.members) this.#joined(member)
    if (list.copies < this.#ports.copies) this.#askForCopies(meta)
    const isCut = this.#bridge.review(meta)
    const hasNews = this.#listFacts(meta)
    const actsAlone = this.#ports.choosesRoles === true || this.#ports.takeOverAfterMs !== undefined
    const isUntouched = list.version === 0 && shardMap.epoch === 1 && !actsAlone
    if (isUntouched && this.#candidates.size === 0) return isCut || hasNews
    // Plan nothing by the former zones, because the replicas would have to move again.
    const isPlanning = hasNews || this.#plan(meta, shardMap)
    const isDividing = this.#rangeChanges.review(shardMap)
    return this.#groupChanges.review(shardMap) || isPlanning || isDividing || isCut
  }

  /** Whether the entries that a group has just executed call for a review at once. */
  hasNextStep(group: Group): boolean {
    const ranges = this.#ports.groups.shardMap?.ranges
    return (
      ranges !== undefined && ranges.moves.length > 0 && group.isLeader && this.#rangeChanges.hasNextStep(group, ranges)
    )
  }

  /** Stores the zones, addresses and starts of the members, if this node leads. Returns whether any of them is new. */
  #listFacts(meta: Group): boolean {
    const { groups, introductions, transport, isAlive } = this.#ports
    if (!meta.isLeader) return false
    const { zones, addresses } = introductions
    const next = withMembers(groups.memberList, ({ node, address, stoppedIn }) => ({
      zone: zones.get(node),
      address: addresses.get(node) ?? address,
      stoppedIn: isAlive(node as NodeId) && transport.generations.get(node) !== stoppedIn ? undefined : stoppedIn,
    }))
    if (next !== undefined) proposeMembers(meta, next)
    return next !== undefined
  }

  /** Asks the leader to raise the number of replicas to that of this node's settings. Nothing lowers it again. */
  #askForCopies(meta: Group): void {
    const { copies, self } = this.#ports
    if (meta.isLeader) this.handle({ type: 'copies', copies })
    else if (meta.leader !== undefined && meta.leader !== self)
      this.#ports.requests.tell(meta.leader, { type: 'copies', copies })
  }

  /** Handles a request on the leader of the meta group. Throws if it must be refused. */
  handle(request: Exclude<MemberRequest, { readonly type: 'acceptor' }>): MemberProgress {
    const { groups } = this.#ports
    const { shardMap, meta, memberList: list } = groups
    if (shardMap === undefined || meta?.isLeader !== true) {
      throw new TroupeError('NO_QUORUM', 'no node leads the changes of members at present: try again in a moment')
    }
    if (request.type === 'settled') {
      proposeReplicas(meta, request.group, request)
      return { isDone: true, replicas: 0 }
    }
    if (request.type === 'bridge') {
      this.#absences.relayed(request.node, this.#ports.clock.now())
      this.#bridge.handle(request, meta)
      return { isDone: true, replicas: 0 }
    }
    if (request.type === 'stop') return this.#letStop(request, { meta, shardMap })
    if (request.type === 'plan') return this.#tellPlan(request, { meta, shardMap })
    if (isRangeReport(request)) {
      this.#rangeChanges.reported(request, { meta, shardMap })
      return { isDone: true, replicas: 0 }
    }
    if (request.type === 'activate') {
      this.#checkMember(request.without)
      return activate(this.#ports, request.without as NodeId | undefined)
    }
    if (request.type === 'copies') {
      const next = withCopies(list, request.copies)
      if (next !== undefined) proposeMembers(meta, next)
      return { isDone: next === undefined, replicas: 0 }
    }
    if (request.type === 'moves') return changeMoves(meta, this.#stateOf(meta, shardMap), request)
    if (request.type === 'place') this.#checkKeeper(request.node)
    if (request.type === 'ranges' || request.type === 'split' || request.type === 'merge' || request.type === 'place')
      return this.#rangeChanges.handle(request, { meta, shardMap })
    return request.type === 'lead'
      ? this.#changeLeaders(request, { meta, shardMap })
      : this.#letGo(request, { meta, shardMap })
  }

  #tellPlan(request: PlanRequest, { meta, shardMap }: Leading): MemberProgress {
    const { adding = [], removing = [], zones = {} } = request
    const state = this.#stateOf(meta, shardMap)
    const present = staying(state.list)
    const known = adding.find((node) => present.includes(node as NodeId))
    if (known !== undefined) throw new TroupeError('CONFLICT', `${known} is a member already: name a new node`)
    for (const node of [...removing, ...Object.keys(zones).filter((name) => !adding.includes(name))])
      this.#checkMember(node)
    const room = { present: [...present, ...(adding as NodeId[])], copies: state.list.copies, fewerCopies: false }
    const isAlive = (node: NodeId): boolean => adding.includes(node) || this.#ports.isAlive(node)
    if (removing.length > 0) checkDeparture(removing, { ...room, isAlive })
    const health = { ...this.#health, isAble: isAlive }
    const cast = (list: MemberList): MemberList => withRoles({ ...state, list }, health) ?? list
    const roles = { cast, entryOf: (list: MemberList) => entryOf(list, health) }
    return { isDone: true, replicas: 0, plan: planOf(meta, state, request, roles) }
  }

  #changeLeaders(change: LeaderChange, { meta, shardMap }: Leading): MemberProgress {
    const { self, isAlive, leaderOf, leaders, leaderPlacement, readiness } = this.#ports
    const node = 'node' in change ? change.node : undefined
    for (const name of [node, change.to]) this.#checkMember(name)
    const standingOf = (node: NodeId): number => leaderPlacement.standingOf(node)
    const states = { isAlive, leaderOf, standingOf, list: this.#ports.groups.memberList }
    const moved = withLeaders(shardMap, change, states)
    if ('node' in change) checkStandings(shardMap, change, this.#ports.groups.voters.filter(isAlive), standingOf)
    const successor = meta.core.configuration.incoming.find((voter) => voter === change.to && voter !== node)
    // The leader of the meta group is the hub, so the successor of a hub first takes that group.
    if (node !== undefined && leaderPlacement.hub === node && successor !== undefined && readiness.isReady(successor)) {
      meta.submit({ type: 'transfer', to: successor })
      return { isDone: false, replicas: shardMap.groups.length }
    }
    const next = 'shard' in change ? withChoice(shardMap, moved, change.shard) : moved
    if (next !== undefined) proposeShardMap(meta, next)
    const isNextHub = successor === self && shardMap.groups.some(({ leader }) => leader === self)
    const left = shardMap.groups.filter(({ group }) => {
      const isAwaited = isNextHub && leaderPlacement.preferred(group) === leaderPlacement.hub
      if (!('shard' in change)) return isAwaited ? leaderOf(group) !== self : leaderOf(group) === node
      return group === ownerOf(shardMap, change.shard) && leaderOf(group) !== change.to
    })
    const isMetaLeft = node === self
    if (next === undefined && left.length === 0 && isMetaLeft) leaders.handOverMeta()
    return { isDone: next === undefined && left.length === 0 && !isMetaLeft, replicas: left.length }
  }

  #checkMember(node: string | undefined): void {
    const { members } = this.#ports.groups
    if (node !== undefined && !members.includes(node as NodeId)) throw unknownNode(node, members)
  }

  #checkKeeper(name: string | undefined): void {
    const { memberList, voters } = this.#ports.groups
    this.#checkMember(name)
    const member = memberList.members.find(({ node }) => node === name)
    if (member === undefined || hasSeat(member) || isLeaving(member)) return
    const role = member.state === 'standby' ? 'a stand-by, which leads no shard' : 'a spare, which keeps no data'
    throw new TroupeError('CONFLICT', `${name} is ${role}: choose one of ${voters.join(', ')}`)
  }

  /** Notes that a member stops, and then lets others take over what it asks for. */
  #letStop({ node, generation, need }: StopRequest, { meta, shardMap }: Leading): MemberProgress {
    const state = this.#stateOf(meta, shardMap)
    const { readiness, transport } = this.#ports
    // One change notes all nodes that stop together, so that no vote moves to one of them.
    const stopOf = (name: string): number | undefined =>
      name === node
        ? generation
        : readiness.has('announced', name as NodeId)
          ? transport.generations.get(name)
          : undefined
    const next =
      withMembers(state.list, (member) => ({ stoppedIn: stopOf(member.node) ?? member.stoppedIn })) ??
      withRoles(state, { ...this.#health, need })
    if (next !== undefined) proposeMembers(meta, next)
    return { isDone: next === undefined, replicas: 0 }
  }

  /** Proposes other roles. During a stop, their shard map is in the same entry, unless another change may come first. */
  #recast(meta: Group, state: ClusterState): void {
    const { groups, readiness } = this.#ports
    const isUrgent =
      readiness.isAnyStopping && !groups.pace.rules.isPaused && meta.applied.index === meta.core.last.index
    const shardMap = isUrgent ? nextShardMap(state) : undefined
    proposeMembers(meta, state.list)
    if (shardMap !== undefined) proposeShardMap(meta, shardMap)
  }

  /** Lets a node leave, or lets a new one take its name. */
  #letGo(request: Departing, { meta, shardMap }: Leading): MemberProgress {
    const { groups } = this.#ports
    const { memberList: list } = groups
    const { node } = request
    const member = list.members.find((other) => other.node === node)
    if (member === undefined && !wasMember(list, node)) {
      if (request.type === 'remove') throw unknownNode(node, groups.members)
      // The name is free, perhaps since an earlier request: any new node may join under it.
      return { isDone: true, replicas: 0 }
    }
    // The node that was to leave has left, and a new one has its name.
    if ((request.directory ?? member?.directory) !== member?.directory) return { isDone: true, replicas: 0 }
    const others = request.type === 'remove' ? (request.others ?? []) : []
    // Check the names only at first: the caller takes a later `NOT_FOUND` to mean that `node` has left.
    const unchecked = request.directory === undefined ? others : []
    for (const other of unchecked) if (!wasMember(list, other)) this.#checkMember(other)
    const next =
      request.type === 'remove' ? withRemovals(list, [node, ...others]) : withDeparture(list, node, 'replaced')
    const state = this.#stateOf(meta, shardMap)
    const leaving = [node, ...others].filter((name) => staying(list).includes(name as NodeId))
    if (member !== undefined && isLeaving(member)) checkSuccessors(state, node)
    if (leaving.length > 0) this.#checkDeparture(request, leaving, { ...state, list: next ?? list })
    if (next !== undefined) proposeMembers(meta, next)
    if (member === undefined)
      return { isDone: next === undefined || (request.type === 'remove' && list.removed.includes(node)), replicas: 0 }
    return { isDone: false, directory: member.directory, replicas: countReplicas(state, member) }
  }

  #checkDeparture(request: Departing, leaving: readonly string[], state: ClusterState): void {
    const { groups, isAlive } = this.#ports
    const { memberList: list } = groups
    const isReplaced = request.type === 'replace'
    const fewerCopies = isReplaced || request.fewerCopies
    checkDeparture(leaving, { present: staying(list), copies: list.copies, fewerCopies, isAlive })
    // Let a replaced node wait even if only a missing member could take over its data, because that member may be
    // replaced next.
    if (!isReplaced) for (const name of leaving) checkSuccessors({ ...state, isAway: (node) => !isAlive(node) }, name)
    refusePaused(groups.pace.rules)
  }

  /** Plans the members and the places of the replicas, if this node leads the meta group. */
  #plan(meta: Group, shardMap: ShardMap): boolean {
    const { groups, isAlive, clock } = this.#ports
    const { memberList: list } = groups
    if (!meta.isLeader) {
      this.#planned = undefined
      this.#absences.clear()
      this.#crowded.clear()
      return false
    }
    this.#crowded.review(groups.members, (node) => !this.#ports.readiness.isCrowdedOut(node), clock.now())
    if (this.#absences.review(groups.members, isAlive, clock.now())) this.#planned = undefined
    const hasLeavers = list.members.some(isLeaving)
    const isPlanned = this.#planned?.list === list && this.#planned.shardMap === shardMap
    const state = this.#stateOf(meta, shardMap)
    const health = this.#health
    const recast = withRoles(state, health) ?? withoutGone(state, health)
    if (recast !== undefined) {
      this.#recast(meta, { ...state, list: recast })
      return true
    }
    if (isPlanned && !hasLeavers && this.#candidates.size === 0) return false
    const entry = entryOf(list, health)
    const candidates = Array.from(this.#candidates.values(), (candidate) => ({ ...candidate, ...entry }))
    const members = nextList(state, candidates) ?? listWithoutEmptied(state, candidates, isAlive)
    const { isPaused } = groups.pace.rules
    const map = isPaused ? undefined : nextShardMap(state)
    if (members !== undefined) proposeMembers(meta, members)
    if (map !== undefined) proposeShardMap(meta, map)
    const isChanging = members !== undefined || map !== undefined
    this.#planned = isChanging || isPaused ? undefined : { list, shardMap }
    return isChanging || hasLeavers || (entry.state !== 'voter' && candidates.length > 0)
  }

  get #health(): MemberHealth {
    const { self, choosesRoles, takeOverAfterMs, introductions, readiness, clock, isAlive } = this.#ports
    return {
      choosesRoles,
      takeOverAfterMs,
      hasStandbys: choosesRoles === true,
      hasCopy: (node) => readiness.hasCopy(node === self ? undefined : node),
      isUpgrading: introductions.isMixed,
      isAble: (node) => isAlive(node) && !readiness.standsAside(node === self ? undefined : node),
      isEmptied: (node) => this.#isOutside(node),
      isRelayed: (node) => this.#absences.isRelayed(node, clock.now()),
      silentMs: (node) => this.#absences.silentMs(node, clock.now()),
      crowdedMs: (node) => this.#crowded.silentMs(node, clock.now()),
    }
  }

  #stateOf(meta: Group, shardMap: ShardMap): ClusterState {
    const { groups } = this.#ports
    const { incoming, outgoing, learners } = meta.core.configuration
    return {
      list: groups.memberList,
      shardMap,
      metaVoters: [...incoming, ...outgoing],
      metaLearners: learners,
      replicas(group) {
        // The first shard map names the replicas with which the groups began, so nobody reports them.
        if (shardMap.epoch === 1) return groups.placed(group)?.replicas
        const settled = appliedReplicas(meta, group)
        return settled?.epoch === shardMap.epoch ? settled.nodes : undefined
      },
      holders: (group) => groups.holders(group),
      isAway: (node) => this.#absences.isAway(node),
      keepsData: (node) => this.#ports.isAlive(node) && this.#ports.readiness.keepsData(node),
      acceptors: appliedAcceptors(meta)?.present.map(({ node }) => node) ?? [],
    }
  }
}

function unknownNode(node: string, members: readonly NodeId[]): TroupeError {
  return new TroupeError('NOT_FOUND', `the cluster has no member '${node}': its members are ${members.join(', ')}`)
}

interface ActivationPorts {
  readonly groups: Groups
  readonly isAlive: (node: NodeId) => boolean
  /** Whether a member runs another version than this node, or the cluster does not use this version's level yet. */
  readonly introductions: { readonly isMixed: boolean }
}

/**
 * Raises the level because an operator asks for it. Throws if a member is down or not upgraded.
 *
 * @param without a member that is down, and whose version does not count
 */
function activate({ groups, isAlive, introductions }: ActivationPorts, without: NodeId | undefined): MemberProgress {
  if (without !== undefined && isAlive(without))
    throw new TroupeError('CONFLICT', `${without} is up, so its version counts: upgrade it, or stop it`)
  if (groups.raiseLevel(without)) return { isDone: false, replicas: 0 }
  if (!introductions.isMixed) return { isDone: true, replicas: 0 }
  const away = groups.members.filter((node) => node !== without && !isAlive(node))
  if (away.length === 0) throw new TroupeError('UNSUPPORTED', 'a node runs an older version: upgrade it first')
  throw new TroupeError(
    'CONFLICT',
    `the members have not agreed on their version yet, which needs all of them: start ${away.join(', ')}, or run \`troupe activate --without ${away[0]}\``,
  )
}

interface Departure {
  readonly present: readonly NodeId[]
  /** How many replicas each group should have. */
  readonly copies: number
  readonly fewerCopies: boolean
  readonly isAlive: (node: NodeId) => boolean
}

/** Throws if the cluster would stop or lose data without these nodes. */
function checkDeparture(names: readonly string[], { present, copies, fewerCopies, isAlive }: Departure): void {
  const node = names.join(', ')
  const left = present.filter((other) => !names.includes(other))
  if (left.length === 0) {
    const what =
      names.length === 1
        ? 'is the last member, and has the only copy'
        : 'are the last members, and have the only copies'
    throw new TroupeError('CONFLICT', `${node} ${what} of all data: let another node join first`)
  }
  const lost = left.filter((other) => !isAlive(other))
  if (names.some((name) => isAlive(name as NodeId)) && left.length - lost.length < Math.min(left.length, 2)) {
    throw new TroupeError(
      'CONFLICT',
      `without ${node}, the cluster would stop, because ${lost.join(', ')} cannot be reached: start ${lost[0]} first, ` +
        `or run \`troupe replace ${lost[0]}\` if it is lost`,
    )
  }
  if (left.length >= copies || fewerCopies) return
  const fewer = left.length === 1 ? '1 copy' : `${left.length} copies`
  const risk = left.length < 3 ? ', and stops when another node fails' : ` instead of ${copies}`
  throw new TroupeError(
    'CONFLICT',
    `without ${node}, the cluster has only ${fewer} of its data${risk}: add a node first, ` +
      'or accept it with `troupe leave --fewer-copies`',
  )
}

/**
 * Throws if a node that is to leave has replicas which only a missing member can take over.
 *
 * @param state the plan as if the node was leaving
 */
function checkSuccessors(state: ClusterState, name: string): void {
  const node = name as NodeId
  const { groups } = nextShardMap(state) ?? state.shardMap
  const successors = groups
    .filter(({ group }) => state.holders(group).includes(node))
    .flatMap(({ group, replicas }) =>
      replicas.filter((other) => state.isAway(other) && !state.holders(group).includes(other)),
    )
  const [successor] = successors.toSorted()
  if (successor === undefined) return
  throw new TroupeError(
    'CONFLICT',
    `${node} cannot leave before ${successor} has taken over some of its data, and ${successor} cannot be reached: ` +
      `start ${successor}, or run \`troupe replace ${successor}\` if it is lost`,
  )
}

interface NodeStates {
  readonly list: MemberList
  readonly isAlive: (node: NodeId) => boolean
  readonly leaderOf: (group: GroupId) => NodeId | undefined
  readonly standingOf: (node: NodeId) => number
}

/** Refuses a transfer that the scores or the preferred zone would undo. */
function checkStandings(
  shardMap: ShardMap,
  { node, to }: { readonly node: string; readonly to?: string | undefined },
  voters: readonly NodeId[],
  standingOf: NodeStates['standingOf'],
): void {
  // A shard map with fewer groups than voters cannot show that a node is relieved.
  const rivals = voters.filter((voter) => voter !== node || shardMap.groups.length < voters.length)
  const successors = voters.filter((voter) => voter !== node && (to === undefined || voter === to))
  const least = Math.min(...rivals.map(standingOf))
  const [successor] = successors
  if (successor === undefined || successors.some((voter) => standingOf(voter) === least)) return
  const reason =
    standingOf(successor) === STANDING.outsideZone ? 'is outside the `leaderZone`' : 'is slow, or was lately'
  throw new TroupeError(
    'CONFLICT',
    `${successor} ${reason}, so it would hand the shards on: choose another node, or move single shards with \`--shard\``,
  )
}

/**
 * Returns a shard map in which other nodes should lead; undefined if that is so already. Throws if no node can take
 * over. A node also hands over the groups that it leads in place of a lost or slow node.
 */
function withLeaders(
  shardMap: ShardMap,
  change: LeaderChange,
  { list, isAlive, leaderOf, standingOf }: NodeStates,
): ShardMap | undefined {
  const { to } = change
  const node = 'node' in change ? change.node : undefined
  const groups = [...shardMap.groups]
  const load = new Map<NodeId, number>()
  const count = (node: NodeId, by: number): unknown => load.set(node, (load.get(node) ?? 0) + by)
  for (const { leader } of groups) count(leader, 1)
  const chosen = 'shard' in change ? groupOf(shardMap, change.shard) : undefined
  let isChanged = false
  for (const [at, placed] of groups.entries()) {
    const { group, leader: before, replicas } = placed
    const isLost = !isAlive(before)
    const leads =
      before === node || ((isLost || standingOf(before) > standingOf(node as NodeId)) && leaderOf(group) === node)
    if ('shard' in change ? group !== chosen || (before === to && !isLost) : !leads) continue
    const voters = votersAmong(list, replicas)
    const others = voters.filter((other) => other !== node && other !== before && isAlive(other))
    const least = others.toSorted((one, other) => (load.get(one) ?? 0) - (load.get(other) ?? 0))[0]
    const next = others.find((other) => other === to) ?? ('shard' in change ? undefined : least)
    if (next === undefined) throw noSuccessor(shardMap, placed, voters, change)
    count(before, -1)
    count(next, 1)
    groups[at] = { group, replicas, leader: next }
    isChanged = true
  }
  return isChanged ? { ...shardMap, epoch: shardMap.epoch + 1, groups } : undefined
}

/** Returns the next shard map, which notes that an operator has chosen a shard's leader; undefined if nothing changes. */
function withChoice(shardMap: ShardMap, moved: ShardMap | undefined, shard: number): ShardMap | undefined {
  const { groups } = moved ?? shardMap
  const owner = groupOf(shardMap, shard)
  if (groups.some(({ group, isChosen }) => group === owner && isChosen)) return moved
  const marked = groups.map((placed) => (placed.group === owner ? { ...placed, isChosen: true } : placed))
  return { ...shardMap, epoch: shardMap.epoch + 1, groups: marked }
}

function groupOf(shardMap: ShardMap, shard: number): number {
  const group = ownerOf(shardMap, shard)
  if (group !== undefined) return group
  const others = shardMap.ranges === undefined ? '' : ', and `troupe status` lists those of ranges and tenants'
  const known = `its shards are 0 to ${shardMap.shards.length - 1}${others}`
  throw new TroupeError('NOT_FOUND', `the cluster has no shard ${shard}: ${known}`)
}

function noSuccessor(
  shardMap: ShardMap,
  { group, replicas }: Placed,
  voters: readonly NodeId[],
  change: LeaderChange,
): TroupeError {
  const shard = 'shard' in change ? change.shard : shardsByGroup(shardMap).get(group)?.[0]
  if ('node' in change) {
    return new TroupeError(
      'CONFLICT',
      `no other node than ${change.node} can lead shard ${shard} now: start the other nodes that have replicas of this shard, or add a node`,
    )
  }
  const { to } = change
  const lack = replicas.includes(to as NodeId) ? 'vote in' : 'replica of'
  const why = voters.includes(to as NodeId) ? 'cannot be reached' : `has no ${lack} this shard`
  const others = voters.filter((node) => node !== to).join(', ')
  return new TroupeError('CONFLICT', `${to} cannot lead shard ${shard}, because it ${why}: choose one of ${others}`)
}
