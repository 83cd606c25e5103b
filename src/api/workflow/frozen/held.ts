/** The signals that calls have taken, but that the code has not seen: a `Promise.all` has them, or the loser of a race. */

import type { Unread } from '../replay/call.ts'
import type { Inbox } from '../replay/inbox.ts'
import type { Signal } from '../replay/rules.ts'
import type { FrozenCall as Call } from './awaitable.ts'

/** A combinator that waits for all its members. */
interface Group {
  missing: number
  /** Whether a member that fails counts too, as in `allSettled`. */
  readonly isTolerant: boolean
  readonly waits: readonly Call[]
  readonly held: Map<Call, Unread>
}

export class HeldSignals {
  /** The waits whose race is lost. */
  readonly lost: WeakSet<Call> = new WeakSet()
  /**
   * The signals that have gone to such waits without any effect on the run. The code may have read them, so they only
   * count as unread, and no other call gets them.
   */
  readonly doubtful: Signal[] = []
  /** How many signals of each name are held or doubtful. */
  readonly counts: Map<string, number> = new Map()
  readonly #inbox: Inbox
  readonly #groups = new WeakMap<Call, Group[]>()
  /** The groups that are not complete, and have signals. */
  readonly #holding = new Set<Group>()

  constructor(inbox: Inbox) {
    this.#inbox = inbox
  }

  /** @param members the open calls of a combinator that waits for all */
  group(members: readonly Call[], isTolerant: boolean): void {
    const waits = members.filter(({ kind }) => kind === 'signal')
    if (waits.length === 0) return
    const group = { missing: members.length, isTolerant, waits, held: new Map<Call, Unread>() }
    for (const call of members) this.#groups.set(call, [...(this.#groups.get(call) ?? []), group])
  }

  /** @param hasGoneOn whether the answer has let the code make a call, or end */
  answered(call: Call, taken: Unread | undefined, hasGoneOn: boolean): void {
    const groups = this.#groups.get(call)
    const unseen = taken !== undefined && isUnseen(call) ? taken : undefined
    const isDoubtful = !hasGoneOn && this.lost.has(call)
    if (groups === undefined && unseen !== undefined && isDoubtful) this.doubt(unseen.signal)
    for (const group of groups ?? []) {
      if (unseen !== undefined) this.#hold(group, call, unseen)
      if (call.outcome === 'rejected' && !group.isTolerant) for (const wait of group.waits) this.lost.add(wait)
      else if (--group.missing === 0) for (const { signal } of this.#release(group)) if (isDoubtful) this.doubt(signal)
    }
  }

  doubt(signal: Signal): void {
    this.doubtful.push(signal)
    this.#count(signal.name, 1)
  }

  /** Gives back the signals of each lost group whose waits the code has all made again; without `asked`, all signals. */
  giveBack(asked?: readonly Call[]): void {
    if (this.#holding.size === 0) return
    const names = asked?.flatMap(({ kind, name }) => (kind === 'signal' ? name : []))
    const known = new Set(names)
    const isRepeated = ({ waits }: Group): boolean =>
      names === undefined ||
      (names.length >= waits.length && waits.every((wait) => this.lost.has(wait) && known.has(wait.name)))
    for (const group of [...this.#holding].filter(isRepeated)) {
      group.missing = Number.POSITIVE_INFINITY
      for (const taken of this.#release(group)) this.#inbox.put(taken)
    }
  }

  #hold(group: Group, call: Call, taken: Unread): void {
    group.held.set(call, taken)
    this.#holding.add(group)
    this.#count(call.name, 1)
  }

  /** Empties a group. Returns the signals that the code has not reached in another way. */
  #release(group: Group): Unread[] {
    const held = [...group.held]
    group.held.clear()
    this.#holding.delete(group)
    for (const [{ name }] of held) this.#count(name, -1)
    return held.flatMap(([call, taken]) => (isUnseen(call) ? taken : []))
  }

  #count(name: string, change: number): void {
    const count = (this.counts.get(name) ?? 0) + change
    if (count > 0) this.counts.set(name, count)
    else this.counts.delete(name)
  }
}

function isUnseen({ promise }: Call): boolean {
  return promise.uses === 1 && !promise.hasListener
}
