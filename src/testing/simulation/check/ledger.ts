/** Records every vote, leader and committed entry of one group, and finds replicas that contradict the record later. */

import type { GroupId, NodeId } from '../../../base/identity.ts'
import type { Millis } from '../../../base/time.ts'
import type { LogIndex, LogPosition, Term } from '../../../native/engine/protocol/core.ts'
import type { Configuration } from '../../../native/engine/protocol/raft/message.ts'
import type { Coverage } from '../world/coverage.ts'
import { stackOf } from '../world/stacks.ts'

/** A broken promise of the cluster. */
export class Violation extends Error {
  override readonly name = 'Violation'
}

/** Describes why a simulation failed: the message of a violation, or any other error with its stack. */
export function describeFailure(failure: unknown): string | undefined {
  if (failure === undefined || failure instanceof Violation) return failure?.message
  if (failure instanceof Error) return stackOf(failure)
  return typeof failure === 'string' ? failure : JSON.stringify(failure)
}

export interface Election {
  readonly group: GroupId
  readonly at: Millis
}

interface Decision {
  readonly chain: number
  /** The term of the first replica that committed the entry. */
  readonly term: Term
}

/** The state of a replica that the ledger checks. */
export interface LedgerReplica {
  readonly node: NodeId
  readonly term: Term
  readonly last: LogPosition
  /** The members of the group that the replica's log names. */
  readonly configuration: Configuration
  /** Returns the hash of all entries up to an index; see `LogDevice.chainAt`. */
  chainAt(index: LogIndex): number | undefined
}

export class Ledger {
  readonly group: GroupId
  readonly #coverage: Coverage
  readonly #leaders = new Map<Term, NodeId>()
  readonly #votes = new Map<string, NodeId>()
  /** The committed entries by their index; none at 0. */
  readonly #decisions: (Decision | undefined)[] = [undefined]
  /** For each position at which a log has ever ended, the hash of all entries up to it. */
  readonly #ends = new Map<string, number>()
  /** For each position at which a log has ever ended, the group's members there. */
  readonly #members = new Map<string, string>()
  readonly #digests = new Map<LogIndex, number>()
  #latestLeader: NodeId | undefined

  constructor(group: GroupId, coverage: Coverage) {
    this.group = group
    this.#coverage = coverage
  }

  /** The highest index that any replica has committed. */
  get decided(): LogIndex {
    return this.#decisions.length - 1
  }

  /** Checks a new leader: a term has one leader, and that leader has all committed entries. */
  leads(replica: LedgerReplica): void {
    const { node, term, last } = replica
    const other = this.#leaders.get(term)
    if (other !== undefined && other !== node) this.#violated(`${other} and ${node} both lead term ${term}`)
    this.#leaders.set(term, node)
    this.#coverage.reached(this.#latestLeader === undefined ? 'leader-elected' : 'leader-replaced')
    this.#latestLeader = node
    if (last.index > this.decided + 1 && last.term > 0) this.#coverage.reached('leader-with-uncommitted-tail')
    let index = this.decided
    while (index > 0 && (this.#decisions[index]?.term ?? 0) >= term) index--
    if (last.index < index) this.#violated(`${node} leads term ${term} without the committed entry ${index}`)
    this.#holds(replica, index)
  }

  /** Checks that a node votes once in a term, even after a restart. */
  voted(voter: NodeId, term: Term, candidate: NodeId): void {
    const key = `${term} ${voter}`
    const other = this.#votes.get(key)
    if (other !== undefined && other !== candidate) {
      this.#violated(`${voter} voted for both ${other} and ${candidate} in term ${term}`)
    }
    this.#votes.set(key, candidate)
  }

  /** Checks that two logs that end at the same position are equal (log matching), and name the same members. */
  ends(replica: LedgerReplica): void {
    const { node, last } = replica
    const chain = replica.chainAt(last.index)
    if (chain === undefined) return
    const key = `${last.term} ${last.index}`
    const other = this.#ends.get(key)
    if (other !== undefined && other !== chain) {
      this.#violated(`the log of ${node} differs from another that ends at ${last.index} of term ${last.term}`)
    }
    this.#ends.set(key, chain)
    const members = JSON.stringify(replica.configuration)
    const others = this.#members.get(key) ?? members
    if (members !== others) this.#violated(`${node} follows the members ${members} at ${key}, another ${others}`)
    this.#members.set(key, members)
  }

  /** Checks that all replicas commit the same entries. Returns whether this is the first to commit up to `until`. */
  commits(replica: LedgerReplica, from: LogIndex, until: LogIndex): boolean {
    if (replica.last.index < until) this.#violated(`${replica.node} committed ${until}, beyond its log`)
    this.#holds(replica, Math.min(until, this.decided))
    const isNews = until > this.decided
    for (let index = Math.max(from, this.decided) + 1; index <= until; index++) {
      const chain = replica.chainAt(index)
      this.#decisions[index] = chain === undefined ? undefined : { chain, term: replica.term }
    }
    return isNews
  }

  /** Checks that replicas have equal states at the same index. */
  digests(node: NodeId, index: LogIndex, digest: number): void {
    const other = this.#digests.get(index)
    if (other !== undefined && other !== digest)
      this.#violated(`the state of ${node} at ${index} differs from another's`)
    this.#digests.set(index, digest)
  }

  /** Whether the replica has the committed entry at this index. */
  has(replica: Pick<LedgerReplica, 'chainAt'>, index: LogIndex): boolean {
    const decision = this.#decisions[index]
    const chain = replica.chainAt(index)
    return decision === undefined || chain === undefined || chain === decision.chain
  }

  #holds(replica: LedgerReplica, index: LogIndex): void {
    if (!this.has(replica, index)) this.#violated(`${replica.node} has another entry ${index} than the committed one`)
  }

  #violated(what: string): never {
    throw new Violation(`group ${this.group}: ${what}`)
  }
}
