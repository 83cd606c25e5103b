/** Acts as the operator of a simulated cluster: adds, removes and replaces nodes. */

import { isTroupeError } from '../../../base/error.ts'
import { type GroupId, META_GROUP, type NodeId } from '../../../base/identity.ts'
import type { Millis } from '../../../base/time.ts'
import type { MemberProgress } from '../../../contract/model/member.ts'
import { isServing } from '../../../contract/model/status.ts'
import type { MemberRequest } from '../../../native/engine/cluster/member/request.ts'
import type { ClusterNode } from '../../../native/engine/cluster/node/node.ts'
import type { Member } from '../../../native/engine/wire/member.ts'
import type { Computer } from '../world/computer.ts'
import type { EventQueue } from '../world/event-queue.ts'

interface Running {
  readonly computer: Computer
  readonly running: { readonly node: ClusterNode } | undefined
}

/** How often the operator asks whether a change is done. */
const ASK_MS: Millis = 500

/**
 * Asks the cluster to replace a member, until a new node with its name has all its replicas. Then calls `done`.
 *
 * @param nodes returns all nodes by their names
 */
export function replaceMember(
  queue: EventQueue,
  lost: Pick<Member, 'node' | 'directory'>,
  nodes: () => ReadonlyMap<NodeId, Running>,
  done: () => void,
): void {
  queue.at(queue.now() + ASK_MS, () => {
    const all = nodes()
    askMembers(all, { type: 'replace', ...lost }, () => undefined)
    if (hasJoined(lost.node as NodeId, all.get(lost.node as NodeId))) done()
    else replaceMember(queue, lost, nodes, done)
  })
}

/** Calls `done` as soon as `isDone` returns true. */
export function waitUntil(queue: EventQueue, isDone: () => boolean, done: () => void): void {
  queue.at(queue.now() + ASK_MS, () => (isDone() ? done() : waitUntil(queue, isDone, done)))
}

/** Asks the cluster to remove a member, until the member has left. Then calls `done`. */
export function removeMember(
  queue: EventQueue,
  node: NodeId,
  nodes: ReadonlyMap<NodeId, Running>,
  done: () => void,
): void {
  let hasLeft = false
  const ask = (): boolean => {
    askMembers(nodes, { type: 'remove', node, fewerCopies: true }, ({ isDone }) => {
      hasLeft ||= isDone
    })
    return hasLeft
  }
  waitUntil(queue, ask, done)
}

/** Whether all other nodes hear a node, and know its latest start. */
export function isKnownTo(others: readonly Running[], node: NodeId, own: Running): boolean {
  const seenBy = ({ running }: Running) => running?.node.status().members.find((member) => member.node === node)
  const generation = seenBy(own)?.generation
  return others
    .map(seenBy)
    .every((member) => member !== undefined && isServing(member) && member.generation === generation)
}

/** Lets the groups that a node leads change which of their replicas vote. */
export function changeVoters(
  { computer, running }: Running,
  choose: (replicas: readonly NodeId[]) => readonly NodeId[],
): void {
  computer.defer(() => {
    for (const group of running?.node.groups.values() ?? []) {
      if (!group.isLeader) continue
      const { incoming, learners } = group.core.configuration
      const replicas = [...incoming, ...learners].sort()
      // A new replica does not vote before it has caught up, so the cluster never makes it a voter earlier.
      const behind = group.core.progress().filter(({ node, commit }) => learners.includes(node) && commit === 0)
      const voters = choose(replicas.filter((node) => !behind.some((peer) => peer.node === node)))
      group.submit({ type: 'change-members', voters, learners: replicas.filter((other) => !voters.includes(other)) })
    }
  })
}

/** Sends a request to each node that leads the meta group. Calls `accepted` if the node does not refuse the request. */
export function askMembers(
  nodes: ReadonlyMap<NodeId, Running>,
  request: MemberRequest,
  accepted: (progress: MemberProgress) => void,
): void {
  for (const { computer, running } of nodes.values()) {
    if (running?.node.groups.get(META_GROUP)?.isLeader !== true) continue
    computer.defer(() => {
      try {
        accepted(running.node.changeMembers(request))
      } catch (error) {
        if (!isTroupeError(error, 'NO_QUORUM', 'NOT_FOUND', 'UNSUPPORTED', 'CONFLICT')) throw error
      }
    })
  }
}

/** Whether a node votes in each group of which it should have a replica. */
function hasJoined(node: NodeId, site: Running | undefined): boolean {
  const { running } = site ?? {}
  const placed = running?.node.status().groups.filter(({ replicas }) => replicas.includes(node)) ?? []
  const votes = (group: number): boolean => {
    const core = running?.node.groups.get(group as GroupId)?.core
    const committed = core?.configurationAt(core.commit).configuration
    return core?.isNew === false && committed?.outgoing.length === 0 && committed.incoming.includes(node)
  }
  return placed.length > 1 && placed.every(({ group }) => votes(group))
}
