/** Plans which nodes are the acceptors of all Paxos registers, on the node that leads the meta group. */

import type { NodeId } from '../../../../base/identity.ts'
import { chooseVoters, concentration, type Zones } from '../../../format/sharding/zones.ts'
import { type Acceptor, type Acceptors, hasLife, isMajority } from '../../protocol/paxos/acceptors.ts'
import { DEFAULT_COPIES } from '../../wire/member.ts'
import type { AcceptorReport } from '../member/request.ts'

export interface AcceptorView {
  /** The acceptors of the present epoch; undefined before the first. */
  readonly acceptors: Acceptors | undefined
  /** The members that are to vote. */
  readonly nodes: readonly NodeId[]
  /** All members, those that leave included. */
  readonly members: readonly NodeId[]
  readonly reports: ReadonlyMap<NodeId, AcceptorReport>
  /** Whether the first acceptors need not be complete, because the missing ones have had time to report. */
  readonly isLate: boolean
  /** Default: none. */
  readonly zones?: Zones
  /** The fewest acceptors, which the cluster has if more would depend on one zone. Default: 3. */
  readonly copies?: number
  /** Whether a member answers. A zone gets no new acceptor on a node that does not. Default: all do. */
  readonly isAlive?: (node: NodeId) => boolean
}

/** The most acceptors. With five, registers can be changed while any two of them are away. */
const MOST = 5

/** Returns the acceptors of the next epoch; undefined if the present ones stay. */
export function nextAcceptors(view: AcceptorView): Acceptors | undefined {
  const { acceptors, reports, nodes, isLate } = view
  const { wanted, isComplete, isSpread } = wantedAcceptors(view)
  if (acceptors === undefined) {
    const isEnough = isLate ? isComplete || wanted.length * 2 > nodes.length : isComplete && isSpread
    return isEnough ? { epoch: 1, present: wanted, next: [], floor: 0 } : undefined
  }
  const survivors = survivorsOf(view, acceptors)
  if (survivors !== undefined) return survivors
  const { present, next } = acceptors
  const epoch = acceptors.epoch + 1
  const floor = Math.max(acceptors.floor, ...[...reports.values()].map((report) => report.floor))
  if (next.length === 0)
    return isComplete && isSpread && !isSame(wanted, present) ? { epoch, present, next: wanted, floor } : undefined
  // Until all registers are known to the new acceptors, the old ones can always go on without them.
  if (next.some((acceptor) => !isUsable(view, acceptor))) return { epoch, present, next: [], floor }
  const hasScanned = (life: number): boolean =>
    [...reports.values()].some((report) => report.life === life && report.scanned === acceptors.epoch)
  return isMajority(present, hasScanned) ? { epoch, present: next, next: [], floor } : undefined
}

/**
 * Returns the acceptors after the loss of a majority; undefined if there was none. Members only leave when others have
 * their registers. So if most of the acceptors are no members, an operator has given them up for lost, and the others
 * go on with what they have. If none is left, other nodes begin without registers.
 */
function survivorsOf(view: AcceptorView, { epoch, present, floor }: Acceptors): Acceptors | undefined {
  const left = present.filter(({ node }) => view.members.includes(node))
  if (left.length * 2 > present.length) return
  const survivors = left.length > 0 ? left : wantedAcceptors(view).wanted
  return survivors.length === 0 ? undefined : { epoch: epoch + 1, present: survivors, next: [], floor }
}

/**
 * Returns how many acceptors a cluster has. The number is odd: registers survive one more failure with two more
 * acceptors, but not with one more.
 */
function countFor(nodes: number): number {
  if (nodes < 3) return nodes
  return Math.min(MOST, nodes - 1 + (nodes % 2))
}

interface Choice {
  readonly wanted: readonly Acceptor[]
  /** Whether enough nodes have reported. */
  readonly isComplete: boolean
  /** Whether further reports would not spread the acceptors better over the zones. */
  readonly isSpread: boolean
}

/**
 * Keeps the present acceptors that stay members, as far as their zones allow it, and fills their places up with others
 * that have reported.
 */
function wantedAcceptors(view: AcceptorView): Choice {
  const { acceptors, nodes, zones = new Map<string, string>(), copies = DEFAULT_COPIES, isAlive = () => true } = view
  const present = acceptors?.present ?? []
  const isPresent = (node: NodeId): boolean => present.some((acceptor) => acceptor.node === node)
  const lifeOf = (node: NodeId): number =>
    reportedLife(view, node) ?? present.find((one) => one.node === node)?.life ?? 0
  const others = nodes.filter((node) => !isPresent(node) && (zones.size === 0 || isAlive(node)))
  const ordered = [...nodes.filter(isPresent), ...others]
  const most = countFor(nodes.length)
  const counts = { most, least: Math.min(most, copies) }
  const best = chooseVoters(ordered, zones, counts)
  const chosen = chooseVoters(
    ordered.filter((node) => lifeOf(node) !== 0),
    zones,
    counts,
  )
  return {
    wanted: chosen.map((node) => ({ node, life: lifeOf(node) })),
    // After the loss of all keepers, no member is to vote for a while.
    isComplete: chosen.length === best.length && chosen.length >= Math.max(1, counts.least),
    isSpread: concentration(chosen, zones) <= concentration(best, zones),
  }
}

function isUsable(view: AcceptorView, { node, life }: Acceptor): boolean {
  return view.nodes.includes(node) && (reportedLife(view, node) ?? life) === life
}

/**
 * The life that a node has reported in the present epoch. A node that still follows an earlier epoch may have registers
 * that the others have deleted since without it, and would bring them back.
 */
function reportedLife({ acceptors, reports }: AcceptorView, node: NodeId): number | undefined {
  const report = reports.get(node)
  return acceptors === undefined || report?.epoch === acceptors.epoch ? report?.life : undefined
}

function isSame(some: readonly Acceptor[], others: readonly Acceptor[]): boolean {
  return some.length === others.length && some.every(({ life }) => hasLife(others, life))
}
