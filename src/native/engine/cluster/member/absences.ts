/** Tracks which members are away. */

import type { NodeId } from '../../../../base/identity.ts'
import type { Millis } from '../../../../base/time.ts'

/** How long a member must be silent to count as away, and be back to count as present: data moves only for a reason. */
const STEADY_MS: Millis = 10_000

interface Presence {
  isAway: boolean
  /**
   * Since when the member contradicts `isAway`: is silent although it counts as present, or answers although it counts
   * as away.
   */
  changesSince: Millis | undefined
  silentSince: Millis | undefined
  /** When another member last passed on a request of this one. */
  relayedAt?: Millis
}

export class Absences {
  readonly #members = new Map<NodeId, Presence>()
  #reviewedAt: Millis = Number.NEGATIVE_INFINITY

  /** Notes which members answer now. Returns whether any member has changed from present to away, or back. */
  review(members: readonly NodeId[], isAlive: (node: NodeId) => boolean, now: Millis): boolean {
    // Begin anew if this node was suspended, because it could hear nobody meanwhile.
    if (now - this.#reviewedAt >= STEADY_MS) this.clear()
    this.#reviewedAt = now
    for (const node of this.#members.keys()) if (!members.includes(node)) this.#members.delete(node)
    let hasNews = false
    for (const node of members) hasNews = this.#note(node, !isAlive(node), now) || hasNews
    return hasNews
  }

  isAway(node: NodeId): boolean {
    return this.#members.get(node)?.isAway === true
  }

  /** How long a member has been silent; 0 if it answers. */
  silentMs(node: NodeId, now: Millis): Millis {
    return now - (this.#members.get(node)?.silentSince ?? now)
  }

  relayed(node: NodeId, now: Millis): void {
    const known = this.#members.get(node)
    if (known !== undefined) known.relayedAt = now
  }

  /** Whether a member has lately reached this node through another one. */
  isRelayed(node: NodeId, now: Millis): boolean {
    return now - (this.#members.get(node)?.relayedAt ?? Number.NEGATIVE_INFINITY) < STEADY_MS
  }

  /** Forgets everything, for example because this node does not lead the meta group any more. */
  clear(): void {
    this.#members.clear()
  }

  #note(node: NodeId, isSilent: boolean, now: Millis): boolean {
    const known = this.#members.get(node)
    if (known === undefined) {
      const since = isSilent ? now : undefined
      this.#members.set(node, { isAway: isSilent, changesSince: undefined, silentSince: since })
      return isSilent
    }
    known.silentSince = isSilent ? (known.silentSince ?? now) : undefined
    known.changesSince = isSilent === known.isAway ? undefined : (known.changesSince ?? now)
    if (known.changesSince === undefined || now - known.changesSince < STEADY_MS) return false
    known.isAway = isSilent
    known.changesSince = undefined
    return true
  }
}
