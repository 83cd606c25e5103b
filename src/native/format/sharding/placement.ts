/** Places groups on nodes: which nodes hold a group's replicas, and which of them should lead. */

import { assert, required } from '../../../base/assert.ts'
import { hashNumber, hashText } from '../../../base/binary/hash.ts'
import type { GroupId, NodeId } from '../../../base/identity.ts'
import { spread, type Zones } from './zones.ts'

export interface Placed {
  readonly group: GroupId
  /** The nodes of the group, in order of preference. The first ones stay when nodes join. */
  readonly replicas: readonly NodeId[]
  /** The node whose replica should lead the group, while the work is spread. */
  readonly leader: NodeId
  /** Whether an operator has chosen the leader, which then also leads while the work is gathered. */
  readonly isChosen?: boolean
}

const FULL_REPLICAS = 3
/** The seed of the hashes that rank nodes. It is part of the format. */
const RENDEZVOUS = 0x7e0a9e11

/**
 * The number of replicas of a group: three if there are at least three nodes, otherwise one, because a group with two
 * replicas fails if either node does.
 */
export function replicaCount(nodes: number): number {
  return nodes >= FULL_REPLICAS ? FULL_REPLICAS : 1
}

export interface PlacementRules {
  /** The number of replicas of each group. Default: see `replicaCount`. */
  readonly count?: number
  /** Whether a node should get a replica of a group. Others get one only if there is no better place. Default: all. */
  readonly isFit?: (node: NodeId, group: GroupId) => boolean
  /**
   * The node on which an operator has placed a group: it gets a replica if it is fit, and leads if it has one. Default:
   * none.
   */
  readonly homeOf?: (group: GroupId) => NodeId | undefined
  /** The replicas of a group are spread over these zones as evenly as the fit nodes allow. Default: none. */
  readonly zones?: Zones | undefined
}

/**
 * Places every group on `nodes` (unique, at least one). Pure: all nodes compute the same placement from the same
 * arguments, in any order.
 *
 * Rendezvous hashing chooses the replicas (Thaler and Ravishankar 1998): a node that joins takes only replicas for
 * which it now ranks among the first, and a node that leaves gives up only its own. A node whose zone has a replica
 * ranks behind the nodes of zones with fewer. Leaders are spread so that nodes differ by at most one where the replicas
 * allow it.
 */
export function place(
  groups: readonly GroupId[],
  nodes: readonly NodeId[],
  {
    count = replicaCount(nodes.length),
    isFit = () => true,
    homeOf = () => undefined,
    zones = new Map<string, string>(),
  }: PlacementRules = {},
): readonly Placed[] {
  assert(nodes.length > 0 && new Set(nodes).size === nodes.length, 'nodes are unique, and there is at least one')
  const placed = groups.map((group) => {
    const home = homeOf(group)
    const ranked = rank(group, nodes, home)
    const fit = ranked.filter((node) => isFit(node, group))
    const others = fit.length >= count ? [] : spread([...fit, ...ranked.filter((node) => !fit.includes(node))], zones)
    const replicas = [...spread(fit, zones), ...others.filter((node) => !fit.includes(node))]
    return draftOf(group, replicas.slice(0, count), home)
  })
  const load = new Map(nodes.map((node) => [node, 0]))
  for (const group of placed) assignLeastLoaded(group, load)
  for (const node of [...nodes].sort()) while (shiftLead(node, placed, load));
  return placed.map(({ group, replicas, leader }) => ({ group, replicas, leader }))
}

/** The placement of a group while its leader may still change. */
interface Draft {
  readonly group: GroupId
  readonly replicas: readonly NodeId[]
  leader: NodeId
  /** Whether the leader cannot change, because an operator has chosen it. */
  readonly isAtHome: boolean
}

function draftOf(group: GroupId, replicas: readonly NodeId[], home: NodeId | undefined): Draft {
  const leader = required(replicas.find((node) => node === home) ?? replicas[0], 'a replica')
  return { group, replicas, leader, isAtHome: leader === home }
}

/** The nodes in the order of their rank for a group: first its home, then by the hash of node and group. */
function rank(group: GroupId, nodes: readonly NodeId[], home: NodeId | undefined): readonly NodeId[] {
  const hashed = (node: NodeId): number => hashText(node, hashNumber(group, RENDEZVOUS))
  const scored = nodes.map((node) => ({ node, score: node === home ? Number.POSITIVE_INFINITY : hashed(node) }))
  scored.sort((a, b) => b.score - a.score || (a.node < b.node ? -1 : 1))
  return scored.map(({ node }) => node)
}

function assignLeastLoaded(draft: Draft, load: Map<NodeId, number>): void {
  const candidates = draft.isAtHome ? [] : draft.replicas
  for (const node of candidates) if (loadOf(load, node) < loadOf(load, draft.leader)) draft.leader = node
  load.set(draft.leader, loadOf(load, draft.leader) + 1)
}

/**
 * Moves one lead away from `from`, if a chain of groups can pass leads on to a node that has at least two fewer. Such
 * an augmenting path makes the spread of leaders more even, so the caller's loop ends. Returns false if there is no
 * such path.
 */
function shiftLead(from: NodeId, drafts: readonly Draft[], load: Map<NodeId, number>): boolean {
  const handedBy = new Map<NodeId, Draft | undefined>([[from, undefined]])
  for (const node of handedBy.keys()) {
    if (loadOf(load, node) + 2 <= loadOf(load, from)) {
      passLeadsOn(node, handedBy)
      load.set(node, loadOf(load, node) + 1)
      load.set(from, loadOf(load, from) - 1)
      return true
    }
    for (const draft of drafts) {
      if (draft.leader !== node || draft.isAtHome) continue
      for (const replica of draft.replicas) if (!handedBy.has(replica)) handedBy.set(replica, draft)
    }
  }
  return false
}

/** Moves one lead along the path that ends at `end`: each node takes over the group by which it was reached. */
function passLeadsOn(end: NodeId, handedBy: ReadonlyMap<NodeId, Draft | undefined>): void {
  let node = end
  for (let draft = handedBy.get(node); draft !== undefined; draft = handedBy.get(node)) {
    const before = draft.leader
    draft.leader = node
    node = before
  }
}

function loadOf(load: ReadonlyMap<NodeId, number>, node: NodeId): number {
  return load.get(node) ?? 0
}
