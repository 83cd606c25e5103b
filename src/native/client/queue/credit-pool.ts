/** The credit that one queue consumer has at one node. All shards that the node leads share it. */

import type { Millis } from '../../../base/time.ts'

/** The consumer of one shard, which has a part of the credit. */
export interface CreditHolder {
  readonly credit: number
  readonly unsettled: number
  /** Adds credit to the shard's part, or takes it back if the number is negative. */
  grant(credit: number): void
}

export class CreditPool {
  readonly #members = new Set<CreditHolder>()
  credit = 0
  unsettled = 0
  /** When the node last got credit. */
  grantedAt: Millis
  /** Grants of credit that the node has not confirmed. Their messages may be under way. */
  granting = 0
  /** The highest priority of the messages that wait at the node for credit, as the node has last said. */
  priority = 0
  /** Credit that this node has promised to other nodes, and gives up as its messages are settled. */
  #owes = 0

  constructor(now: Millis) {
    this.grantedAt = now
  }

  join(member: CreditHolder): void {
    this.#members.add(member)
    this.credit += member.credit
    this.unsettled += member.unsettled
  }

  leave(member: CreditHolder): void {
    this.#members.delete(member)
    this.credit -= member.credit
    this.unsettled -= member.unsettled
  }

  /** The credit that no message uses. */
  get idle(): number {
    return this.credit - this.unsettled
  }

  /** Whether some credit is idle, and another member has credit. */
  hasIdleBeside(member: CreditHolder): boolean {
    return this.idle > 0 && this.credit > member.credit
  }

  /** Gives up all or half of the idle credit, and returns how much. The member `spared` keeps its credit. */
  giveIdle(part: 'all' | 'half', spared?: CreditHolder): number {
    return this.#give(part === 'all' ? this.idle : Math.ceil(this.idle / 2), spared)
  }

  /** Promises other nodes the credit that unsettled messages still use. Returns how much. */
  owe(credit: number): number {
    const owed = this.#give(Math.min(credit, this.unsettled - this.#owes))
    this.#owes += owed
    return owed
  }

  /** Takes one promised credit from a settled message. Returns false if none was promised. */
  pay(): boolean {
    if (this.#owes === 0) return false
    this.#owes--
    return true
  }

  /** Whether this node owes other nodes more credit than its unsettled messages will free. */
  get hasOverpromised(): boolean {
    return this.#owes > this.unsettled
  }

  #give(credit: number, spared?: CreditHolder): number {
    if (credit <= 0) return 0
    let left = credit
    for (const member of this.#members) {
      const given = Math.min(left, member.credit)
      if (given <= 0 || member === spared) continue
      left -= given
      member.grant(-given)
    }
    return credit - left
  }
}
