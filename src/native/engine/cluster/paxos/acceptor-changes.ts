/**
 * Keeps the acceptors of the Paxos registers in step with the members of the cluster. Each node reports what it has; the
 * leader of the meta group plans the next acceptors, and the meta group agrees on them.
 *
 * There are no acceptors before the first use of a register. So in a cluster without registers, damaged nodes do not wait
 * until others send them some.
 */

import type { NodeId } from '../../../../base/identity.ts'
import type { Clock, Millis } from '../../../../base/time.ts'
import type { Term } from '../../protocol/core.ts'
import {
  type Acceptor,
  type Acceptors,
  allAcceptors,
  firstFloor,
  hasLife,
  isCopying,
} from '../../protocol/paxos/acceptors.ts'
import { lostOf, zonesOf } from '../../wire/member.ts'
import type { Groups } from '../group/groups.ts'
import { appliedAcceptors, appliedMembers, proposeAcceptors } from '../group/meta.ts'
import type { AcceptorReport, MemberRequests } from '../member/request.ts'
import { nextAcceptors } from './acceptor-plan.ts'
import type { PaxosRegisters } from './registers.ts'

export interface AcceptorChangesPorts {
  readonly clock: Clock
  readonly groups: Groups
  readonly registers: PaxosRegisters
  readonly requests: MemberRequests
  readonly isAlive: (node: NodeId) => boolean
  /** Whether a member has loaded all shards. */
  readonly hasCopy: (node: NodeId) => boolean
  /** See `AcceptorView.keepers`. */
  readonly keepers: () => readonly NodeId[] | undefined
  /** See `AcceptorView.learners`. */
  readonly learners: () => readonly NodeId[]
}

/** How long a new cluster waits for the reports of all members before it chooses the first acceptors. */
const FIRST_MS: Millis = 3000
/** How long the voters count as just changed, and how long a keeper must be well again before it gets registers. */
const CALM_MS: Millis = 15_000
/** How long two complete lists stay after one has lost a member. Some platforms kill a replica so long after its signal. */
const HOLD_MS: Millis = 5000
/** How far apart the signals of replicas that stop together may arrive. */
const TOGETHER_MS: Millis = 500

export class AcceptorChanges {
  readonly #ports: AcceptorChangesPorts
  readonly #reports = new Map<NodeId, AcceptorReport>()
  /** The time since which this node could have chosen the first acceptors. */
  #since: Millis | undefined
  /** The Raft term whose leader has the report of this node, and needs it as soon as any node uses a register. */
  #informedTerm: Term | undefined
  #voters = { names: '', since: 0 }
  /** The acceptors that neither vote nor are ready to. */
  #absent = { names: '', since: 0 }
  /** When each node that has been a keeper was last none. */
  readonly #missedAt = new Map<NodeId, Millis>()
  /** When the copy on the newest keepers last lost one of them. */
  #shrunkAt: Millis = -Infinity

  constructor(ports: AcceptorChangesPorts) {
    this.#ports = ports
  }

  reported(report: AcceptorReport): void {
    this.#reports.set(report.node, report)
  }

  /** Follows the meta group, and takes the next step for which this node is responsible. Returns whether more follow. */
  review(): boolean {
    const { groups, registers } = this.#ports
    const { meta } = groups
    if (meta === undefined) return false
    const acceptors = appliedAcceptors(meta)
    if (acceptors !== undefined) registers.follow(acceptors)
    const { report } = registers
    if (meta.isLeader) {
      if (report !== undefined) this.reported(report)
      const next = this.#plan(acceptors)
      if (next !== undefined) proposeAcceptors(meta, next)
    } else if (report !== undefined && meta.leader !== undefined) {
      const isNews =
        acceptors === undefined ? report.isUsed || meta.core.term !== this.#informedTerm : isWanted(report, acceptors)
      this.#informedTerm = meta.core.term
      const missed = (): void => {
        this.#informedTerm = undefined
      }
      if (isNews) this.#ports.requests.tell(meta.leader, { type: 'acceptor', ...report }, missed)
    }
    return acceptors === undefined ? report?.isUsed === true : isCopying(acceptors)
  }

  /** A stand-by with a slow disk is ready now and then. It would get all registers again each time. */
  #steadyKeepers(): readonly NodeId[] | undefined {
    const { groups, clock } = this.#ports
    const keepers = this.#ports.keepers()
    for (const node of keepers ?? []) if (!this.#missedAt.has(node)) this.#missedAt.set(node, -Infinity)
    for (const node of this.#missedAt.keys()) {
      if (!groups.members.includes(node)) this.#missedAt.delete(node)
      else if (keepers?.includes(node) !== true) this.#missedAt.set(node, clock.now())
    }
    const isSteady = (node: NodeId): boolean => clock.now() - (this.#missedAt.get(node) ?? 0) > CALM_MS
    return keepers?.filter((node) => groups.voters.includes(node) || isSteady(node))
  }

  #isWeakened(acceptors: Acceptors | undefined, keepers: readonly NodeId[] = []): boolean {
    const { groups, clock } = this.#ports
    const { present = [], next = [] } = acceptors ?? {}
    const absent = [...present, ...next].filter(({ node }) => !groups.voters.includes(node) && !keepers.includes(node))
    const names = absent.map(({ node }) => node).join()
    if (names !== this.#absent.names) this.#absent = { names, since: clock.now() }
    return absent.length > 0 && clock.now() - this.#absent.since < HOLD_MS
  }

  #plan(acceptors: Acceptors | undefined): Acceptors | undefined {
    const { groups, clock, isAlive } = this.#ports
    if (acceptors === undefined && ![...this.#reports.values()].some(({ isUsed }) => isUsed)) return
    this.#since ??= clock.now()
    const isLate = clock.now() - this.#since > FIRST_MS
    const { members, memberList } = groups
    const names = groups.voters.join()
    if (names !== this.#voters.names) this.#voters = { names, since: clock.now() }
    // The meta group lists a member as lost only once all acceptors have skipped its revisions.
    const listed = groups.meta && appliedMembers(groups.meta)
    const lost = listed === undefined ? [] : lostOf(listed)
    const [keepers, learners] = [this.#steadyKeepers(), this.#ports.learners()]
    const isGone = ({ node, life }: Acceptor): boolean =>
      keepers?.includes(node) === false && !hasLife(acceptors?.present ?? [], life)
    if (acceptors?.isCopied === true && acceptors.next.some(isGone)) this.#shrunkAt = clock.now()
    const places = {
      nodes: groups.voters,
      keepers,
      learners,
      isGrowing: learners.some((node) => isAlive(node) && !this.#ports.hasCopy(node)),
      isWeakened: this.#isWeakened(acceptors, keepers),
      isShrinking: clock.now() - this.#shrunkAt < TOGETHER_MS,
      isUnsettled: clock.now() - this.#voters.since < CALM_MS,
      members: members.filter((node) => !lost.includes(node)),
      zones: zonesOf(memberList),
      copies: memberList.copies,
      isAlive,
    }
    const next = nextAcceptors({ ...places, acceptors, reports: this.#reports, isLate })
    return next === undefined || acceptors !== undefined ? next : { ...next, floor: firstFloor(clock.wallTime()) }
  }
}

/** The last time at which the meta group certainly had agreed on no acceptors; -Infinity if none is known. */
export function unusedAt({ meta }: Groups, clock: Clock): Millis {
  if (meta === undefined || meta.failure !== undefined) return Number.NEGATIVE_INFINITY
  meta.execute()
  const isKnown = Number.isFinite(meta.ageMs) && appliedAcceptors(meta) === undefined
  return isKnown ? meta.core.currentAt(meta.applied.index, clock.now()) : Number.NEGATIVE_INFINITY
}

/** Whether the leader of the meta group may need a report to change the acceptors. */
function isWanted({ life, scanned }: AcceptorReport, acceptors: Acceptors): boolean {
  if (!hasLife(allAcceptors(acceptors), life)) return true
  return scanned === acceptors.epoch
}
