/** Decides, from the introductions of other nodes, whether this node founds a cluster, joins one, or is a member. */

import type { Introduction as Whole } from '../../wire/introduction.ts'
import { listOf, type Member, type MemberList } from '../../wire/member.ts'
import { isEmptied, refusalOfCandidate, removalOf, sameMember, sameMembers } from '../member/list.ts'

/** The fields of a node's introduction (its first message to a peer) that matter for the members of a cluster. */
export type Introduction = Omit<Whole, 'levels' | 'past' | 'damaged'> & Partial<Pick<Whole, 'past'>>

/** The agreement on the first members. A node stores it before it tells its peers. */
export interface Membership {
  /** The first members of the cluster, sorted by node; empty while nothing is agreed. */
  readonly founders: readonly Member[]
  readonly founded: boolean
}

const NOTHING_AGREED: Membership = { founders: [], founded: false }

/** The decision of a node after a peer has introduced itself. */
export type Verdict =
  /** Nothing new follows from the peer's introduction, so the node waits. */
  | { readonly type: 'wait' }
  /** The membership changed: store it, then introduce this node to all peers again. */
  | { readonly type: 'agreed'; readonly membership: Membership }
  /** This node has no cluster, and asks the peer's cluster to take it in. */
  | { readonly type: 'joining' }
  /** The peer has no cluster, and asks this node's cluster to take it in. */
  | { readonly type: 'candidate' }
  /** This peer cannot be part of the same cluster; the reason is for people. */
  | { readonly type: 'stranger'; readonly reason: string }
  /** This node has no cluster, and the peer's cluster does not take it in; the reason says what to do. */
  | { readonly type: 'excluded'; readonly reason: string }

/**
 * A node agrees to a list of founders only once: when it has met as many new nodes as its settings name. It takes part
 * in the cluster once it has seen all founders agree to the same list, or a founder has told it so.
 *
 * A member is identified by its name and its data directory. A node that returns with an empty directory is another
 * member, and cannot vote in the old one's place. A node that has lost only its charter (the file with the members)
 * does not found a cluster again: it waits until a founder tells it the members.
 *
 * Invariant: two founded nodes that share a founder have equal lists.
 */
export class Founding {
  readonly #self: Member
  readonly #expected: number
  readonly #shards: number
  readonly #replacesEmptied: boolean
  readonly #met = new Map<string, Introduction>()
  readonly #hasLostCharter: boolean
  #membership: Membership
  /** The present members. The meta group changes them after the cluster is founded. */
  members: MemberList

  /**
   * @param expected from the settings: `nodes` is how many nodes found the cluster, this one included, or 0 if this
   * node only joins an existing one; `shards` is how many shards a new cluster gets; `replacesEmptied` lets a
   * member with an empty directory ask to join
   */
  constructor(
    self: Member,
    expected: { readonly nodes: number; readonly shards: number; readonly replacesEmptied?: boolean | undefined },
    stored: Membership | 'forgotten',
    members?: MemberList,
  ) {
    this.#self = self
    this.#expected = expected.nodes
    this.#shards = expected.shards
    this.#replacesEmptied = expected.replacesEmptied === true
    this.#hasLostCharter = stored === 'forgotten'
    this.#membership = stored === 'forgotten' ? NOTHING_AGREED : stored
    this.members = members ?? listOf(this.#membership.founders)
  }

  get membership(): Membership {
    return this.#membership
  }

  get introduction(): Introduction {
    const { founders, founded } = this.#membership
    const members = this.members.version === 0 ? undefined : this.members
    return { self: this.#self, founders, founded, expected: this.#expected, shards: this.#shards, members }
  }

  /**
   * Decides for the first time whether this node founds a cluster. A node whose settings name no other founds its
   * cluster alone.
   */
  begin(): Verdict {
    return this.#decide()
  }

  meet(introduction: Introduction): Verdict {
    const { self, founders, founded } = introduction
    if (self.node === this.#self.node) {
      return { type: 'stranger', reason: `it calls itself ${self.node}, like this node; give each node its own name` }
    }
    if (this.#membership.founded && founders.length === 0) return this.#meetCandidate(introduction)
    if (this.#membership.founders.length === 0 && founded) {
      const refusal = this.#meetCluster(introduction)
      if (refusal !== undefined) return refusal
    } else {
      const reason = this.#mismatch(introduction)
      if (reason !== undefined) return { type: 'stranger', reason }
    }
    this.#met.set(self.node, introduction)
    return this.#decide()
  }

  leave(node: string): void {
    this.#met.delete(node)
  }

  #decide(): Verdict {
    const { founders, founded } = this.#membership
    if (founded) return { type: 'wait' }
    if (founders.length === 0) {
      const attested = [...this.#met.values()].find((other) => other.founded)
      if (attested !== undefined) return this.#agreeTo(attested.founders, true, attested.members)
      const others = [...this.#met.values()].filter(({ expected }) => expected > 0)
      if (this.#hasLostCharter || this.#expected === 0 || others.length + 1 < this.#expected) return { type: 'wait' }
      const members = [this.#self, ...others.map(({ self }) => self)].sort(byNode)
      return this.#agreeTo(members, this.#expected === 1)
    }
    return this.#haveAllAgreed(founders) ? this.#agreeTo(founders, true) : { type: 'wait' }
  }

  #agreeTo(founders: readonly Member[], founded: boolean, members: MemberList = listOf(founders)): Verdict {
    this.#membership = { founders, founded }
    this.members = members
    return { type: 'agreed', membership: this.#membership }
  }

  /**
   * Whether all founders have agreed on the members. It is enough that one of them says so, because others may be down
   * by now.
   */
  #haveAllAgreed(founders: readonly Member[]): boolean {
    const agreed = [...this.#met.values()].filter((other) => sameMembers(other.founders, founders))
    return agreed.length === founders.length - 1 || agreed.some(({ founded }) => founded)
  }

  /** Decides about a peer whose cluster exists, while this node has none. Undefined if this node is a member. */
  #meetCluster({ founders, members = listOf(founders) }: Introduction): Verdict | undefined {
    const { node } = this.#self
    const namesake = members.members.find((member) => member.node === node)
    if (namesake !== undefined && sameMember(namesake, this.#self)) return
    const removal = removalOf(members, node)
    if (removal !== undefined) return { type: 'stranger', reason: removal }
    if (this.#hasLostCharter) return { type: 'excluded', reason: foreignData(node) }
    if (namesake !== undefined && namesake.departure === undefined && !this.#replacesEmptied) {
      const reason =
        `node ${node} was a member with another data directory. This one is new, or was emptied. If the old directory ` +
        `is lost, run \`troupe replace ${node}\` on another machine, and start this node again: it then gets all data ` +
        'from the others. Otherwise start it with the old directory, or with a copy of it'
      return { type: 'excluded', reason }
    }
    return { type: 'joining' }
  }

  /** Decides about a peer without a cluster, while this node has one. */
  #meetCandidate({ self, past }: Introduction): Verdict {
    const isKnown = this.members.members.some((member) => sameMember(member, self))
    // Only a node that has data can be outdated.
    const isForeign = past?.isOutdated === true && !isKnown
    if (!isForeign && this.#replacesEmptied && isEmptied(this.members, self)) return { type: 'candidate' }
    const reason = isForeign ? foreignData(self.node) : refusalOfCandidate(this.members, self)
    return reason === undefined ? { type: 'candidate' } : { type: 'stranger', reason }
  }

  #mismatch({ self, founders, expected, shards, members }: Introduction): string | undefined {
    const ours = this.#membership.founders
    if (ours.length > 0) {
      const isNewer = members !== undefined && members.version > this.members.version
      const known = (isNewer ? members : this.members).members.find(({ node }) => node === self.node)
      if (founders.length > 0 && !sameMembers(founders, ours))
        return `${self.node} belongs to a cluster with other members`
      // A new node that wants to join asks again once this cluster is founded.
      if (known === undefined && founders.length === 0 && expected === 0) return undefined
      if (known === undefined) return `${self.node} is not a member of this cluster`
      if (known.directory !== self.directory)
        return `the data directory of ${self.node} is not the one of the member with this name: if the node was replaced, it can join again with an empty directory and another name`
      return undefined
    }
    if (expected === 0 || this.#expected === 0) return undefined
    if (shards !== this.#shards)
      return `${self.node} is set to ${shards} shards, this node to ${this.#shards}; set the same number on all nodes`
    if (founders.length > 0) {
      if (founders.some((member) => sameMember(member, this.#self)) && founders.length === this.#expected)
        return undefined
      return `${self.node} belongs to a cluster that this node is not a member of`
    }
    if (expected !== this.#expected)
      return `${self.node} expects ${expected} members, this node ${this.#expected}; make the \`join\` lists equal`
    return undefined
  }
}

/** Says why a node with data, but without its charter, may not join a cluster that does not list its directory. */
function foreignData(node: string): string {
  return (
    `node ${node} has data, but has lost its file \`charter\`, and no member of this cluster has its data directory. So ` +
    'the data may be that of another cluster. To let the node join as a new one, empty its data directory'
  )
}

function byNode(one: Member, other: Member): number {
  return one.node < other.node ? -1 : 1
}
