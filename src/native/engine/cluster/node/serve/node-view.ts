/** The present state of the cluster as far as a node knows it, and which calls would succeed at this node. */

import { ByteReader } from '../../../../../base/binary/bytes.ts'
import { type GroupId, META_GROUP, type NodeId } from '../../../../../base/identity.ts'
import type { Millis } from '../../../../../base/time.ts'
import type { Acceptance, MemberStatus } from '../../../../../contract/model/status.ts'
import { servingGroups } from '../../../../format/sharding/shard-map.ts'
import { ONLY_WHEN_CUT_OFF } from '../../../../format/wire/request.ts'
import { completeLists } from '../../../protocol/paxos/acceptors.ts'
import { type ListedMember, type Member, mutedOf, votersAmong } from '../../../wire/member.ts'
import { isKeeper } from '../../../wire/member-state.ts'
import type { Group } from '../../group/group.ts'
import type { Groups } from '../../group/groups.ts'
import { appliedAcceptors } from '../../group/meta.ts'
import { isFit } from '../../member/roles.ts'
import { hasData, hasStandbys } from '../contact/copies.ts'
import type { Leaders } from '../contact/leaders.ts'
import type { Readiness } from '../contact/readiness.ts'
import type { Scores } from '../contact/scores.ts'
import type { Transport } from '../contact/transport.ts'
import type { Introductions } from '../join/introductions.ts'
import type { NodePorts } from '../shared/ports.ts'
import type { NodeSettings } from '../shared/settings.ts'
import type { FullDisks } from '../store/full-disks.ts'
import type { Leaderless } from '../store/leaderless.ts'

export interface NodeView {
  readonly settings: NodeSettings
  readonly ports: Pick<NodePorts, 'memory' | 'meters'>
  readonly transport: Transport
  readonly groups: Groups
  readonly introductions: Introductions
  readonly readiness: Readiness
  readonly scores: Scores
  readonly leaders: Leaders
  readonly disk: FullDisks
  readonly leaderless: Leaderless
}

/** The state of a member, as this node sees it. */
export function memberState(view: NodeView, node: NodeId): Exclude<MemberStatus['state'], 'starting'> {
  if (node !== view.settings.node && !view.transport.isUp(node)) return 'down'
  return view.introductions.isRecovering(node) ? 'recovering' : 'up'
}

/** The members of a group, or the acceptors of registers. During a change, a majority of both lists must agree. */
interface Voters {
  readonly incoming: readonly NodeId[]
  readonly outgoing: readonly NodeId[]
}

/** Whether this node reaches enough voters to agree on something, itself included. */
function hasQuorum(view: NodeView, voters: Voters): boolean {
  return unreachedOf(view, voters) === undefined
}

/** Returns the list of voters of which this node reaches no majority; undefined if there is none. */
export function unreachedOf(view: NodeView, { incoming, outgoing }: Voters): readonly NodeId[] | undefined {
  const isUp = (node: NodeId): boolean => memberState(view, node) === 'up'
  return [incoming, outgoing].find((nodes) => nodes.length > 0 && nodes.filter(isUp).length * 2 <= nodes.length)
}

/** Whether this node reaches a majority of the voters of each of these groups. */
export function hasQuorums(view: NodeView, ids: readonly GroupId[]): boolean {
  return ids.every((id) => hasQuorum(view, votersOf(view, id)))
}

/** Lists the hash shards of which this node reaches no majority. */
export function downShardsOf(view: NodeView): readonly number[] {
  const { members, shardMap } = view.groups
  if (members.every((node) => memberState(view, node) === 'up')) return []
  return (shardMap?.shards ?? []).flatMap((id, shard) => (hasQuorums(view, [id]) ? [] : shard))
}

/** Whether this node is to keep all data, and has not loaded it yet. */
export function lacksCopy(view: NodeView): boolean {
  const { groups, readiness } = view
  if (!hasStandbys(view) || !groups.isKeeper || readiness.hasCopy()) return false
  // The peers must know of the copy before the platform does, and stops one of them.
  if (groups.hasCopy) readiness.reportCopy()
  return !readiness.hasCopy()
}

/** Whether a platform must wait before it takes this node for a replacement of an older one. */
export function awaitsCopy(view: NodeView): boolean {
  const { settings, groups } = view
  const isCrowdedOut = settings.generation > 1 && view.disk.isFullAt(settings.node)
  if (groups.loaded < 1 || (lacksCopy(view) && !isCrowdedOut)) return true
  if (settings.generation > 1) return false
  if (!view.leaderless.servesEventual) return true
  if (!settings.choosesRoles) return false
  const isAble = (node: NodeId): boolean => memberState(view, node) === 'up' && !view.disk.isFullAt(node)
  const { members, copies } = groups.memberList
  const staying = members.filter((member) => isFit(member, isAble))
  if (hasStandbys(view)) {
    // A new node waits for all copies. If it is a spare, newer nodes must have taken its place as a stand-by.
    const { joinedIn: own = 0 } = members.find(({ node }) => node === settings.node) ?? {}
    const keepers = staying.filter(isKeeper)
    const isCopying = ({ node }: Member): boolean => node !== settings.node && !view.readiness.hasCopy(node as NodeId)
    return (
      keepers.some(isCopying) || keepers.every(({ joinedIn = 0 }) => joinedIn < own) || awaitRegisters(view, keepers)
    )
  }
  // Without stand-bys, the cluster can only keep a second copy.
  const isScarce = (id: GroupId): boolean =>
    groups.configurationOf(id) === undefined &&
    staying.filter(({ node }) => groups.holders(id).includes(node as NodeId)).length < Math.min(2, copies)
  return !groups.pace.rules.isPaused && servingGroups(groups.shardMap).some(isScarce)
}

/** Whether the Paxos registers are still to reach the newest keepers. They cannot without a quorum, but it may only stall. */
function awaitRegisters(view: NodeView, keepers: readonly ListedMember[]): boolean {
  const { acceptors, voters } = view.leaderless.registers
  const { meta } = view.groups
  if (acceptors === undefined || voters === undefined) return meta !== undefined && appliedAcceptors(meta) !== undefined
  const connected = voters.incoming.filter((node) => node === view.settings.node || view.transport.isTrusted(node))
  if (2 * connected.length <= voters.incoming.length) return false
  const awaited = keepers.filter(({ node }) => node === view.settings.node || view.readiness.isReady(node as NodeId))
  return completeLists(acceptors).every((list) => {
    const isListed = ({ node }: Member): boolean => list.some((acceptor) => acceptor.node === node)
    const oldest = Math.min(...view.groups.memberList.members.filter(isListed).map(({ joinedIn = 0 }) => joinedIn))
    return awaited.some((keeper) => !isListed(keeper) && (keeper.joinedIn ?? 0) > oldest)
  })
}

/** Lists the members that are up, and have data of a group. */
export function survivorsOf(view: NodeView, id: GroupId): readonly NodeId[] {
  const { groups, settings } = view
  const isSurvivor = (node: NodeId): boolean =>
    node === settings.node ? groups.configurationOf(id) !== undefined : hasData(view, node, id)
  return groups.members.filter((node) => memberState(view, node) !== 'down' && isSurvivor(node))
}

/**
 * Reads a request for a local read. Undefined if only a node that is cut off from its group may answer it, and this one
 * is not.
 */
export function localQueryOf(
  view: NodeView,
  { core }: Group,
  bytes: Uint8Array,
): { readonly ageLimit: Millis; readonly query: Uint8Array } | undefined {
  const reader = new ByteReader(bytes)
  const limit = reader.f64()
  const query = reader.raw(reader.remaining)
  if (limit !== ONLY_WHEN_CUT_OFF) return { ageLimit: limit, query }
  return hasQuorum(view, core.configuration) ? undefined : { ageLimit: Number.POSITIVE_INFINITY, query }
}

export function acceptanceOf(view: NodeView): Acceptance {
  const { groups, leaders } = view
  const { acceptors } = view.leaderless.registers
  const owners = [...new Set(servingGroups(groups.shardMap))]
  const isLed = (id: GroupId): boolean => {
    const leader = leaders.leaderOf(id)
    if (leader === undefined || waitsForRoom(view, id) || !hasLoaded(view, leader, id)) return false
    return memberState(view, leader) === 'up' && hasQuorum(view, votersOf(view, id))
  }
  const isReadable = (id: GroupId): boolean =>
    groups.get(id)?.failure === undefined && replicasOf(view, id).some((node) => memberState(view, node) === 'up')
  const isMember = groups.members.length > 0 && !groups.hasLeft
  const { present = [], next = [] } = acceptors ?? {}
  const registers = { incoming: present.map(({ node }) => node), outgoing: next.map(({ node }) => node) }
  const staleMs = ageOf(view)
  return {
    strong: extentOf(owners, isLed),
    stale: extentOf(owners, isReadable),
    ...(staleMs === undefined ? {} : { staleMs }),
    eventual: isMember && view.leaderless.servesEventual,
    // The leader of the meta group chooses the first acceptors when a program uses a register.
    paxos: isMember && (acceptors === undefined ? isLed(META_GROUP) : hasQuorum(view, registers)),
  }
}

/** A node can win an election while it still loads its data, and then refuses calls. */
function hasLoaded({ groups, readiness, settings }: NodeView, leader: NodeId, id: GroupId): boolean {
  if (leader === settings.node) return groups.get(id)?.isLoaded === true
  return readiness.isReady(leader) || readiness.hasCaughtUp(leader)
}

/** Whether a group has no majority without a full node that is behind. That node votes, but confirms no new entry. */
function waitsForRoom(view: NodeView, id: GroupId): boolean {
  const { groups, readiness, settings } = view
  const isOut = (node: NodeId): boolean => readiness.isCrowdedOut(node === settings.node ? undefined : node)
  if (id === META_GROUP || !groups.members.some(isOut)) return false
  const voters = groups.configurationOf(id)?.incoming ?? reportedVoters(groups, id)
  const well = voters.filter((node) => !isOut(node) && memberState(view, node) === 'up')
  return voters.some(isOut) && 2 * well.length <= voters.length
}

function extentOf(owners: readonly GroupId[], isSo: (id: GroupId) => boolean): Acceptance['strong'] {
  const count = owners.filter(isSo).length
  if (count === 0) return 'none'
  return count === owners.length ? 'all' : 'some'
}

/**
 * Returns the nodes that vote in a group. A node without a replica knows only the plan and the last report. It believes
 * the plan while the group has a leader, because a plan alone gives no node the data.
 */
export function votersOf(view: NodeView, id: GroupId): Voters {
  const { groups, leaders, settings } = view
  const planned = replicasOf(view, id)
  const known = groups.configurationOf(id)
  const leader = leaders.leaderOf(id)
  const isLed = leader !== undefined && memberState(view, leader) !== 'down'
  // A replica that has to go may not hear of the last change of its group.
  if (known !== undefined && (id === META_GROUP || !isLed || planned.includes(settings.node))) return known
  if (id === META_GROUP) return { incoming: groups.electorate, outgoing: [] }
  return { incoming: isLed ? votersAmong(groups.memberList, planned) : reportedVoters(groups, id), outgoing: [] }
}

/** Returns the voters of a group when its leader last reported its replicas. The report names them first. */
export function reportedVoters(groups: Groups, id: GroupId): readonly NodeId[] {
  const voters = groups.holders(id).slice(0, groups.memberList.copies)
  const others = voters.filter((node) => !mutedOf(groups.memberList).includes(node))
  return others.length > 0 ? others : voters
}

function replicasOf({ groups }: NodeView, id: GroupId): readonly NodeId[] {
  return groups.placed(id)?.replicas ?? []
}

/** The age of the oldest replica on this node; undefined without replicas, or if a replica does not know its age. */
function ageOf({ groups }: NodeView): Millis | undefined {
  const ages = [...groups.all.values()].filter(({ id }) => id !== META_GROUP).map(({ ageMs }) => ageMs)
  const oldest = Math.max(...ages)
  return Number.isFinite(oldest) ? Math.max(0, Math.round(oldest)) : undefined
}
