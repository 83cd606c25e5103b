/** The signals that calls have taken, but that the code has not seen: a `Promise.all` has them, or the loser of a race. */

import type { Call } from './call.ts'
import type { Inbox, Unread } from './inbox.ts'

/** A combinator that waits for all its members. */
interface Group {
  missing: number
  readonly members: readonly Call[]
}

export class HeldSignals {
  /** The waits whose race is lost. */
  readonly lost: WeakSet<Call> = new WeakSet()
  /**
   * How many signals of each name have gone to such waits without any effect on the run. The code may have read them,
   * so they only count as unread, and no other call gets them.
   */
  readonly doubtful: Map<string, number> = new Map()
  readonly #inbox: Inbox
  readonly #groups = new WeakMap<Call, Group>()
  /** The signals in groups that are not complete, by their names. */
  readonly #held = new Map<string, Map<Call, Unread>>()

  constructor(inbox: Inbox) {
    this.#inbox = inbox
  }

  get counts(): (readonly [string, number])[] {
    return [...this.doubtful, ...Array.from(this.#held, ([name, { size }]) => [name, size] as const)]
  }

  /** @param members the open calls of a combinator that waits for all */
  group(members: readonly Call[]): void {
    if (!members.some(({ kind }) => kind === 'signal')) return
    const group = { missing: members.length, members }
    for (const call of members) this.#groups.set(call, group)
  }

  /** @param hasGoneOn whether the answer has let the code make a call, or end */
  answered(call: Call, taken: Unread | undefined, hasGoneOn: boolean): void {
    const group = this.#groups.get(call)
    if (group !== undefined && --group.missing > 0) {
      if (taken !== undefined && isUnseen(call))
        this.#held.set(call.name, (this.#held.get(call.name) ?? new Map<Call, Unread>()).set(call, taken))
      return
    }
    const given = (group?.members ?? []).filter((member) => this.#release(member))
    if (hasGoneOn || !this.lost.has(call)) return
    for (const { name } of taken === undefined || !isUnseen(call) ? given : [...given, call])
      this.doubtful.set(name, (this.doubtful.get(name) ?? 0) + 1)
  }

  /** Gives the signals of lost races back for a new wait with this name; without a name, all signals. */
  giveBack(name?: string): void {
    for (const calls of name === undefined ? this.#held.values() : [this.#held.get(name) ?? []]) {
      for (const [call, taken] of calls) {
        if (name !== undefined && !this.lost.has(call)) continue
        this.#release(call)
        const group = this.#groups.get(call)
        if (group === undefined || !isUnseen(call)) continue
        group.missing++
        this.#inbox.put(taken)
      }
    }
  }

  #release(call: Call): boolean {
    const calls = this.#held.get(call.name)
    const wasHeld = calls?.delete(call) === true
    if (calls?.size === 0) this.#held.delete(call.name)
    return wasHeld
  }
}

function isUnseen({ promise }: Call): boolean {
  return promise.uses === 1 && !promise.hasListener
}
