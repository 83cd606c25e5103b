/**
 * Changes the members of the groups that this node leads, and deletes its replicas that other nodes have taken over. The
 * node copies only one of its groups to each other node at a time, so that moves leave disk and network to the clients.
 */

import { type GroupId, META_GROUP, type NodeId } from '../../../../base/identity.ts'
import { homesOf } from '../../../format/sharding/ranges.ts'
import type { ShardMap } from '../../../format/sharding/shard-map.ts'
import { chooseVoters } from '../../../format/sharding/zones.ts'
import type { LogIndex } from '../../protocol/core.ts'
import type { Configuration } from '../../protocol/raft/message.ts'
import { hasZones, type MemberList, mutedOf, standbysOf, stoppingOf, votersAmong, zonesOf } from '../../wire/member.ts'
import type { Group } from '../group/group.ts'
import type { Groups } from '../group/groups.ts'
import { appliedReplicas, proposeReplicas } from '../group/meta.ts'
import { mayCopyOf } from './moves.ts'
import { isSettled, nextChange, type WantedMembers } from './replica-change.ts'
import type { MemberRequests } from './request.ts'

export interface GroupChangesPorts {
  readonly self: NodeId
  readonly groups: Groups
  readonly isAlive: (node: NodeId) => boolean
  /** Whether a member has been silent for a while. Only the leader of the meta group knows that. */
  readonly isAway: (node: NodeId) => boolean
  readonly readiness: { hasCopy(peer?: NodeId): boolean }
  readonly introductions: { isOutdated(node: NodeId): boolean }
  readonly requests: MemberRequests
  readonly manifest: { remember(facts: ReturnType<Groups['retire']>, then: () => void): void }
}

interface Room {
  /** The nodes that are copying a group from this one. Nodes that begin to are added. */
  readonly receivers: Set<NodeId>
  /** Whether the operator's rules let the group begin a copy. */
  readonly mayCopy: boolean
}

/** The most nodes that vote in the meta group. All others follow its log without a vote. */
const META_VOTERS = 5
/** How much of the log a replica may lack when it gets a vote. */
const LAG_BYTES = 1024 * 1024

export class GroupChanges {
  readonly #ports: GroupChangesPorts
  /** The groups that may need a change. All others cost nothing. */
  readonly #pending = new Set<GroupId>()
  /** The commit index that each new replica must reach, by its group, term and node; see `#goalFor`. */
  readonly #goals = new Map<string, LogIndex>()
  #shardMap: ShardMap | undefined
  #list: MemberList | undefined

  constructor(ports: GroupChangesPorts) {
    this.#ports = ports
  }

  /** Call this when a group has another leader or other members. */
  touch(group: GroupId): void {
    this.#pending.add(group)
  }

  /** Call this when a node is lost. If it restarts, its new replicas must catch up with what is committed by then. */
  lost(node: NodeId): void {
    for (const replica of this.#goals.keys()) if (replica.endsWith(` ${node}`)) this.#goals.delete(replica)
  }

  /** Deletes this node's replica of a group that other nodes have taken over. */
  #drop(group: Group): void {
    const { groups, manifest } = this.#ports
    // Note on disk first that the replica is gone: a new one in its place must not vote before it has caught up.
    manifest.remember(groups.retire(group), () => groups.renew(group))
  }

  /** Takes the next step in each group. Returns whether more will follow soon. */
  review(shardMap: ShardMap): boolean {
    const { groups } = this.#ports
    if (shardMap !== this.#shardMap || groups.memberList !== this.#list) {
      this.#shardMap = shardMap
      this.#list = groups.memberList
      for (const id of groups.all.keys()) this.#pending.add(id)
    }
    // A zone that was away gets its votes in the meta group back.
    if (groups.meta?.isLeader === true && hasZones(groups.memberList)) this.#pending.add(META_GROUP)
    if (this.#pending.size === 0) return false
    const receivers = new Set([...this.#pending].flatMap((id) => this.#receiversOf(groups.get(id))))
    const mayMove = mayCopyOf(groups.pace.rules, shardMap, (id) => groups.holders(id))
    let isChanging = false
    for (const id of this.#pending) {
      const group = groups.get(id)
      if (group?.isLeader === true) {
        const mayCopy = id === META_GROUP || (mayMove(id) && !this.#leavesCopies(group))
        isChanging = this.#lead(group, shardMap, { receivers, mayCopy }) || isChanging
      } else if (group === undefined || this.#isPlacedHere(id)) this.#pending.delete(id)
      else if (this.#isTakenOver(id, shardMap)) this.#drop(group)
    }
    return isChanging
  }

  /**
   * Whether this node stops, and a member with all data stays in this group. A copy would then only delay the move of the
   * votes. That member lacks a group that has begun after it became ready.
   */
  #leavesCopies({ core }: Group): boolean {
    const { groups, readiness, self } = this.#ports
    const stopping = stoppingOf(groups.memberList)
    const { incoming, learners } = core.configuration
    const stays = (node: NodeId): boolean => !stopping.includes(node) && readiness.hasCopy(node)
    return stopping.includes(self) && [...incoming, ...learners].some(stays)
  }

  /** Changes the members of a group that this node leads. Returns whether more changes will follow. */
  #lead(group: Group, shardMap: ShardMap, { receivers, mayCopy }: Room): boolean {
    const { core, id } = group
    const { isAlive } = this.#ports
    const { incoming, learners } = core.configuration
    const wanted = this.#wantedFor(group)
    const isComplete = isSettled(core.configuration, wanted)
    // The meta group is small, and a lost node must not hold up a group that does not need its vote.
    const isThrottled = (node: NodeId): boolean => id !== META_GROUP && (!isComplete || isAlive(node))
    const { memberList: list } = this.#ports.groups
    const standbys = id === META_GROUP ? [] : standbysOf(list).filter((node) => wanted.learners.includes(node))
    const added = [...wanted.voters, ...standbys].filter((node) => !incoming.includes(node) && !learners.includes(node))
    const waiting = added.filter((node) => !mayCopy || (isThrottled(node) && receivers.has(node)))
    if (mayCopy) for (const node of added.filter(isThrottled)) receivers.add(node)
    const hasCaughtUp = (node: NodeId): boolean => this.#mayGetVote(id, node) && this.#lagOf(group, node) <= LAG_BYTES
    const peers = {
      hasCaughtUp,
      isAlive,
      waiting,
      muted: mutedOf(list),
      stopping: stoppingOf(list),
      leader: this.#ports.self,
      zones: zonesOf(list),
    }
    const change = nextChange(core.configuration, wanted, peers)
    if (change !== undefined) group.submit({ type: 'change-members', ...change })
    const isCopying = waiting.length > 0 || this.#receiversOf(group).some(isAlive)
    if (change !== undefined || isCopying || !isComplete || !isCommitted(core)) return true
    if (!this.#isReported(id, shardMap.epoch, [...incoming, ...learners])) return false
    // A stand-by keeps the goal that it has reached, so that a stop does not wait for another one.
    const kept = learners.map((node) => `${id} ${core.term} ${node}`)
    for (const key of this.#goals.keys()) if (key.startsWith(`${id} `) && !kept.includes(key)) this.#goals.delete(key)
    this.#pending.delete(id)
    return false
  }

  /**
   * A node that stops gets no further vote. Nor does one with an outdated directory, because a restart would take all its
   * votes again. While moves are paused, a node only gets back a vote that it had.
   */
  #mayGetVote(id: GroupId, name: NodeId): boolean {
    const { groups, introductions } = this.#ports
    if (stoppingOf(groups.memberList).includes(name) || introductions.isOutdated(name)) return false
    return id === META_GROUP || !groups.pace.rules.isPaused || groups.holders(id).includes(name)
  }

  /** Returns the nodes that are copying a shard's group from this node. */
  #receiversOf(group: Group | undefined): readonly NodeId[] {
    if (group?.isLeader !== true || group.id === META_GROUP) return []
    return group.core.configuration.learners.filter((node) => this.#lagOf(group, node) === Number.POSITIVE_INFINITY)
  }

  /** Returns how many bytes of the log a new replica lacks; infinitely many until it has reached its goal. */
  #lagOf({ id, core }: Group, node: NodeId): number {
    const peer = core.progress().find((other) => other.node === node)
    if (peer === undefined || peer.commit === 0) return Number.POSITIVE_INFINITY
    const goal = this.#goalFor(`${id} ${core.term} ${node}`, core.commit)
    return peer.commit >= goal ? core.bytes(peer.match, core.commit) : Number.POSITIVE_INFINITY
  }

  /**
   * Returns the commit index that a new replica must reach before it gets a vote: the one that this leader had when the
   * replica first answered. From there on, the replica may vote (`native/engine/protocol/raft/recovery.ts`).
   */
  #goalFor(replica: string, commit: LogIndex): LogIndex {
    const goal = this.#goals.get(replica) ?? commit
    this.#goals.set(replica, goal)
    return goal
  }

  #wantedFor({ id, core }: Group): WantedMembers {
    if (id !== META_GROUP) return this.#wantedForShards(id, core.configuration)
    const { members, memberList, voters: nodes } = this.#ports.groups
    const { incoming } = core.configuration

    const present = nodes.filter((node) => incoming.includes(node))
    const others = nodes.filter((node) => !present.includes(node))
    const voters = hasZones(memberList)
      ? this.#spreadVoters(present, others)
      : [...present, ...others].slice(0, Math.max(META_VOTERS, present.length))
    // A node that leaves follows the meta group to the end, because the shard map tells it what to hand over.
    return { voters, learners: members.filter((node) => !voters.includes(node)) }
  }

  /** Chooses the voters of the meta group from several zones. It prefers this node, and then the present voters. */
  #spreadVoters(present: readonly NodeId[], others: readonly NodeId[]): readonly NodeId[] {
    const { self, groups, isAway } = this.#ports
    const { memberList } = groups
    const most = Math.min(META_VOTERS, present.length + others.length)
    const answering = others.filter((node) => !isAway(node))
    const rank = (node: NodeId): number => Number(node === self) - Number(isAway(node))
    const nodes = [
      ...present.toSorted((one, other) => rank(other) - rank(one)),
      ...(present.length + answering.length >= Math.min(most, memberList.copies) ? answering : others),
    ]
    return chooseVoters(nodes, zonesOf(memberList), { most, least: memberList.copies })
  }

  /**
   * With an even number of replicas, one may stay without a vote. If that is the home of a tenant, which must lead, it
   * gets the vote of another replica.
   */
  #wantedForShards(id: GroupId, present: Configuration): WantedMembers {
    const { groups, isAlive } = this.#ports
    const replicas = groups.placed(id)?.replicas ?? []
    const voters = votersAmong(groups.memberList, replicas)
    // A muted or stopping node follows the log until the move ends, so that it learns that it may stop.
    const isMoving = !isSettled(present, { voters, learners: [] })
    const followers = isMoving ? [...replicas, ...present.incoming, ...present.learners] : replicas
    const leaving = [...mutedOf(groups.memberList), ...stoppingOf(groups.memberList)]
    const learners = [...new Set([...leaving.filter((node) => followers.includes(node)), ...replicas])].filter(
      (node) => !voters.includes(node),
    )
    const wanted = { voters, learners }
    const idle = wanted.voters.find((node) => !present.incoming.includes(node))
    if (idle === undefined || !isSettled(present, wanted) || !isAlive(idle)) return wanted
    if (homesOf(groups.shardMap?.ranges).get(id) !== idle) return wanted
    return { voters: [idle, ...present.incoming.slice(1)], learners: [...learners, ...present.incoming.slice(0, 1)] }
  }

  /** Reports the replicas of a group, until the meta group has noted them. Returns whether it has. */
  #isReported(group: GroupId, epoch: number, nodes: readonly NodeId[]): boolean {
    const { groups, self } = this.#ports
    const { meta } = groups
    if (group === META_GROUP || epoch === 1) return true
    if (meta === undefined) return false
    if ((appliedReplicas(meta, group)?.epoch ?? 0) >= epoch) return true
    if (meta.isLeader) proposeReplicas(meta, group, { epoch, nodes })
    else if (meta.leader !== undefined && meta.leader !== self)
      this.#ports.requests.tell(meta.leader, { type: 'settled', group, epoch, nodes })
    return false
  }

  #isPlacedHere(id: GroupId): boolean {
    const { groups, self } = this.#ports
    return id === META_GROUP || groups.placed(id)?.replicas.includes(self) === true
  }

  /** Whether a group has all its replicas on other nodes, so that this node's replica is not needed any more. */
  #isTakenOver(id: GroupId, shardMap: ShardMap): boolean {
    const { groups, self } = this.#ports
    const settled = groups.meta && appliedReplicas(groups.meta, id)
    return settled?.epoch === shardMap.epoch && !settled.nodes.includes(self)
  }
}

/** Whether the members of a group are final: another leader could still undo them before. */
function isCommitted(core: Group['core']): boolean {
  return core.configurationAt(core.last.index).index <= core.commit
}
