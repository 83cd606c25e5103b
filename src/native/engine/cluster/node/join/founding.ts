/** Decides, from the introductions of other nodes, whether this node founds a cluster, joins one, or is a member. */

import { MEMBERS_LIMIT } from '../../../../../base/limit.ts'
import type { Introduction as Whole } from '../../../wire/introduction.ts'
import { listOf, type Member, type MemberList } from '../../../wire/member.ts'
import { isKeeper } from '../../../wire/member-state.ts'
import { isEmptied, isListed, refusalOfCandidate, removalOf, sameMember, sameMembers } from '../../member/list.ts'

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
  /** One of the two nodes is still founding a cluster without the other. They meet again when one of them has a cluster. */
  | { readonly type: 'aside' }
  /** This peer cannot be part of the same cluster; the reason is for people. */
  | { readonly type: 'stranger'; readonly reason: string }
  /** This node has no cluster, and the peer's cluster does not take it in; the reason says what to do. */
  | { readonly type: 'excluded'; readonly reason: string }

/** The settings of a node that matter for the founding. */
export interface Expectation {
  /** How many nodes at least found the cluster, this one included; 0 if this node only joins an existing one. */
  readonly nodes: number
  /** How many shards a new cluster gets. */
  readonly shards: number
  /** Whether a member with an empty directory may ask to join. */
  readonly replacesEmptied?: boolean | undefined
  /** Whether each former member may return, unless an operator has removed it. Default: only the last dismissed ones. */
  readonly choosesRoles?: boolean | undefined
  /** Whether a new cluster restores the backups of one that has lost its data. */
  readonly restores?: boolean | undefined
  /** Whether this node has met a cluster before this start. */
  readonly hasMetCluster?: boolean | undefined
  /**
   * Lists the addresses at which a node may run that has not introduced itself. Undefined if the settings name each
   * founder, so that all founders come to the same list.
   */
  readonly unanswered?: (() => readonly string[]) | undefined
}

/**
 * A node agrees to a list of founders only once. It takes part in the cluster once it has seen all founders agree to
 * the same list, or a founder has told it so. A node that has met a cluster agrees to no list.
 *
 * If more nodes may start than a cluster needs, they may see each other in any order. Then a list has every new node
 * that its first member can see, so that competing lists overlap, and at most one of them is completed. The members
 * agree in the order of their names, so that competing lists cannot block each other. The losers join the winners.
 *
 * A member is identified by its name and its data directory. A node that returns with an empty directory is another
 * member, and cannot vote in the old one's place. A node that has lost only its manifest (the file with the members)
 * does not found a cluster again: it waits until a founder tells it the members.
 *
 * Invariant: two founded nodes that share a founder have equal lists.
 */
export class Founding {
  readonly #self: Member
  readonly #settings: Expectation
  readonly #met = new Map<string, Introduction>()
  /** The connected spares that may have outlived their cluster. They keep this node from founding one only while they stay. */
  readonly #strays = new Set<string>()
  readonly #hasLostManifest: boolean
  #membership: Membership
  #hasMetCluster: boolean
  /** The present members. The meta group changes them after the cluster is founded. */
  members: MemberList

  constructor(self: Member, settings: Expectation, stored: Membership | 'forgotten', members?: MemberList) {
    this.#self = self
    this.#settings = settings
    this.#hasMetCluster = settings.hasMetCluster === true
    this.#hasLostManifest = stored === 'forgotten'
    this.#membership = stored === 'forgotten' ? NOTHING_AGREED : stored
    this.members = members ?? listOf(this.#membership.founders)
  }

  /** Whether this node, which was allowed to found a cluster, has met one of which it was no member. */
  get hasMetCluster(): boolean {
    return this.#hasMetCluster
  }

  get #expected(): number {
    return this.#hasMetCluster ? 0 : this.#settings.nodes
  }

  /** Whether any number of nodes may take part in the founding. */
  get isOpen(): boolean {
    return this.#settings.unanswered !== undefined
  }

  get membership(): Membership {
    return this.#membership
  }

  get introduction(): Introduction {
    const { founders, founded } = this.#membership
    const members = this.members.version === 0 ? undefined : this.members
    const wishes = { expected: this.#expected, shards: this.#settings.shards }
    const hasMetCluster = (this.#hasMetCluster && !founded) || undefined
    return { self: this.#self, founders, founded, ...wishes, members, hasMetCluster }
  }

  /** Decides without a new introduction. A node whose settings name no other founds its cluster alone. */
  begin(): Verdict {
    return this.#decide()
  }

  meet(introduction: Introduction): Verdict {
    const { self, founders, founded } = introduction
    if (self.node === this.#self.node) {
      return { type: 'stranger', reason: `it calls itself ${self.node}, like this node; give each node its own name` }
    }
    if (this.#membership.founded && founders.length === 0) return this.#meetCandidate(introduction)
    const ofDismissed = this.#meetDismissed(introduction)
    if (ofDismissed !== undefined) return ofDismissed
    if (this.#hasLostTo(introduction)) this.#agreeTo([], false)
    if (this.#isRival(introduction)) {
      if (!founded) this.#met.set(self.node, introduction)
      return { type: 'aside' }
    }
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

  /** Whether a former member may join again with its data directory. */
  mayReturn({ node, directory }: Member, list: MemberList = this.members): boolean {
    const isDismissed =
      this.#settings.choosesRoles === true || list.dismissed?.some((one) => one.directory === directory) === true
    return isDismissed && removalOf(list, node) === undefined
  }

  /**
   * Decides about a peer of this cluster that was dismissed; undefined for other peers. It is a candidate once its own
   * list lacks it, because it has then given up its votes.
   */
  #meetDismissed({ self, founders, founded, members = listOf(founders) }: Introduction): Verdict | undefined {
    if (!founded || !this.#membership.founded || !sameMembers(founders, this.#membership.founders)) return
    const newest = members.version > this.members.version ? members : this.members
    if (!isListed(newest, self) && !this.mayReturn(self, newest)) return
    if (isListed(members, self)) return isListed(newest, self) ? undefined : { type: 'aside' }
    return this.#admit(self)
  }

  /** Returns whether this node has thereby lost the last trace of a cluster. */
  leave(node: string): boolean {
    this.#met.delete(node)
    return this.#strays.delete(node) && this.#strays.size === 0 && !this.#hasMetCluster && !this.#membership.founded
  }

  /** Says why this node has no cluster yet, and what to do. */
  get obstacle(): string {
    const { founders } = this.#membership
    if (founders.length > 0) {
      const missing = founders.filter(({ node }) => node !== this.#self.node && !this.#hasAgreed(node, founders))
      return `it has agreed to found one with ${namesOf(founders)}, and waits for ${namesOf(missing)}: start them with their data directories. If one is gone for good, empty the directories of all these nodes`
    }
    if (this.#hasLostManifest)
      return 'it has data, but has lost its file `charter`, and waits for a member: start one, or restore the file from a copy'
    const joins = 'a member must answer at an address in `join`, and most members must run'
    if (this.#hasMetCluster)
      return `it has met one, so it founds no other: ${joins}. If that cluster is gone for good, empty this node's data directory`
    if (this.#expected === 0) return `it only joins an existing one: ${joins}`
    if (this.#strays.size > 0) return `${[...this.#strays].join(', ')} may still have one: ${joins}`
    const witness = this.#witness
    if (witness !== undefined) return `${witness.self.node} has met one, so this node founds no other: ${joins}`
    const pioneer = this.#pioneer
    if (pioneer !== undefined) return `${pioneer.self.node} founds it, because its \`founders\` is 1: see its log`
    const unanswered = this.#settings.unanswered?.() ?? []
    if (unanswered.length > 0)
      return `a member of one may run at ${unanswered.join(', ')}, but is not connected: let it answer, give it the same settings, stop it, or remove it from \`join\``
    const others = this.#founders.map(({ self }) => self)
    if (others.length + 1 < this.#expected)
      return `a new one needs ${this.#expected} nodes, and only ${namesOf([this.#self, ...others])} have met: start the others, and check \`join\``
    return `${namesOf(others)} must first agree on the founders: see their logs`
  }

  #decide(): Verdict {
    const { founders, founded } = this.#membership
    if (founded) return { type: 'wait' }
    if (founders.length > 0) return this.#haveAllAgreed(founders) ? this.#agreeTo(founders, true) : { type: 'wait' }
    const attested = [...this.#met.values()].find((other) => other.founded)
    if (attested !== undefined) return this.#agreeTo(attested.founders, true, attested.members)
    const isUnsure =
      this.#strays.size > 0 ||
      (this.#witness ?? this.#pioneer) !== undefined ||
      (this.#settings.unanswered?.().length ?? 0) > 0
    const chosen = this.#hasLostManifest || this.#expected === 0 || isUnsure ? undefined : this.#choose()
    return chosen === undefined ? { type: 'wait' } : this.#agreeTo(chosen, chosen.length === 1)
  }

  /** A peer that knows of a cluster. */
  get #witness(): Introduction | undefined {
    return [...this.#met.values()].find(({ hasMetCluster }) => hasMetCluster)
  }

  /** A peer that may found a cluster alone, while this node may not. This node waits for that cluster. */
  get #pioneer(): Introduction | undefined {
    return [...this.#met.values()].find(({ expected }) => expected === 1 && !this.#foundsWith(expected))
  }

  /** The peers that may found a cluster together with this node. */
  get #founders(): readonly Introduction[] {
    return [...this.#met.values()].filter(({ expected }) => this.#foundsWith(expected))
  }

  /** Whether this node and a peer that expects so many nodes may both be founders. Otherwise one of them only joins. */
  #foundsWith(expected: number): boolean {
    return expected > 0 && this.#expected > 0 && (expected === 1) === (this.#expected === 1)
  }

  /** Returns the list of founders to which this node can agree now. */
  #choose(): readonly Member[] | undefined {
    const others = this.#founders
    const lists = others.map(({ founders }) => founders).filter(({ length }) => length > 0)
    if (this.isOpen && lists.length > 0) return lists.find((list) => this.#isNextIn(list))
    const all = [this.#self, ...others.map(({ self }) => self)].sort(byNode).slice(0, MEMBERS_LIMIT)
    return all.length >= this.#expected && (!this.isOpen || all[0] === this.#self) ? all : undefined
  }

  /** Whether all members before this node have agreed to a list, and all after it still can. */
  #isNextIn(list: readonly Member[]): boolean {
    const own = list.findIndex((member) => sameMember(member, this.#self))
    const isFree = (node: string): boolean => this.#met.get(node)?.founders.length === 0
    return (
      own >= 0 && list.every(({ node }, at) => at === own || this.#hasAgreed(node, list) || (at > own && isFree(node)))
    )
  }

  #hasAgreed(node: string, list: readonly Member[]): boolean {
    return sameMembers(this.#met.get(node)?.founders ?? [], list)
  }

  /** Whether this node's list can never be completed, because one of its members belongs to the peer's cluster. */
  #hasLostTo({ founded, founders, members = listOf(founders) }: Introduction): boolean {
    const ours = this.#membership
    if (ours.founded || !founded || sameMembers(founders, ours.founders)) return false
    return ours.founders.some((founder) => members.members.some((member) => sameMember(member, founder)))
  }

  /** Whether one of the two nodes has a list without the other, which may still lose to another list. */
  #isRival({ self, founders, founded }: Introduction): boolean {
    const ours = this.#membership
    if (sameMembers(founders, ours.founders)) return false
    if (ours.founded) return !founded
    if (!this.isOpen) return false
    if (ours.founders.length === 0) return !founded && !founders.some((member) => sameMember(member, this.#self))
    return founders.length > 0 || !ours.founders.some(({ node }) => node === self.node)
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
  #meetCluster({ self, isStray, founders, members = listOf(founders) }: Introduction): Verdict | undefined {
    const { node } = this.#self
    const namesake = members.members.find((member) => member.node === node)
    if (namesake !== undefined && sameMember(namesake, this.#self)) return
    if (this.#settings.restores && isStray) this.#strays.add(self.node)
    else this.#hasMetCluster ||= this.#settings.nodes > 0
    const removal = removalOf(members, node)
    if (removal !== undefined) return { type: 'stranger', reason: removal }
    if (this.#hasLostManifest) return { type: 'excluded', reason: foreignData(node) }
    if (namesake !== undefined && isKeeper(namesake) && !this.#settings.replacesEmptied) {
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
    // Only a node that has data can be outdated.
    const isForeign = past?.isOutdated === true && !isListed(this.members, self)
    return isForeign ? { type: 'stranger', reason: foreignData(self.node) } : this.#admit(self)
  }

  #admit(peer: Member): Verdict {
    if (this.#settings.replacesEmptied && isEmptied(this.members, peer)) return { type: 'candidate' }
    const reason = refusalOfCandidate(this.members, peer)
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
    if (!this.#foundsWith(expected)) return undefined
    if (shards !== this.#settings.shards)
      return `${self.node} is set to ${shards} shards, this node to ${this.#settings.shards}; set the same number on all nodes`
    if (founders.length > 0) {
      if (founders.some((member) => sameMember(member, this.#self)) && founders.length >= this.#expected)
        return undefined
      return `${self.node} belongs to a cluster that this node is not a member of`
    }
    if (expected !== this.#expected)
      return `${self.node} expects ${expected} members, this node ${this.#expected}; make the \`join\` lists equal`
    return undefined
  }
}

/** Says why a node with data, but without its manifest, may not join a cluster that does not list its directory. */
function foreignData(node: string): string {
  return (
    `node ${node} has data, but has lost its file \`charter\`, and no member of this cluster has its data directory. So ` +
    'the data may be that of another cluster. To let the node join as a new one, empty its data directory'
  )
}

function namesOf(members: readonly Member[]): string {
  return members.map(({ node }) => node).join(', ')
}

function byNode(one: Member, other: Member): number {
  return one.node < other.node ? -1 : 1
}
