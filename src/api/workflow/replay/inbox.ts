/** Matches the signals of a run with the calls that wait for them. */

import type { HistoryRecord } from '../history/record.ts'
import type { Call, Unread } from './call.ts'

/** The unread signals and the waiting calls with one name, each the oldest first. */
interface Box {
  readonly unread: Unread[]
  readonly waiting: Call[]
}

export class Inbox {
  /** How many signals of each name no call has taken. */
  readonly counts: Map<string, number> = new Map()
  readonly #boxes = new Map<string, Box>()
  /** The boxes that have both a signal and a call. */
  readonly #matches = new Set<Box>()

  /** The box with the oldest signal for which a call waits. */
  get next(): Box | undefined {
    const ageOf = ({ unread }: Box): number => unread[0]?.position ?? 0
    return this.#matches.size === 0 ? undefined : [...this.#matches].sort((one, other) => ageOf(one) - ageOf(other))[0]
  }

  /** The signals that no call has taken, the oldest first. */
  get unread(): HistoryRecord<'signal'>[] {
    const all = [...this.#boxes.values()].flatMap(({ unread }) => unread)
    return all.sort((one, other) => one.position - other.position).map(({ signal }) => signal)
  }

  /** Adds a signal, which may be one that a call gives back. */
  put(added: Unread): void {
    this.#change(added.signal.name, ({ unread }) =>
      unread.splice(unread.findLastIndex(({ position }) => position < added.position) + 1, 0, added),
    )
  }

  wait(call: Call): void {
    this.#change(call.name, ({ waiting }) => waiting.push(call))
  }

  /** Forgets a call that does not wait any more. */
  remove(call: Call): void {
    this.#change(call.name, ({ waiting }) => waiting.includes(call) && waiting.splice(waiting.indexOf(call), 1))
  }

  /** Takes the oldest signal with this name. */
  take(name: string): Unread | undefined {
    return this.#change(name, ({ unread }) => unread.shift())
  }

  waiting(name: string): readonly Call[] {
    return this.#boxes.get(name)?.waiting ?? []
  }

  #change<Result>(name: string, change: (box: Box) => Result): Result {
    const box = this.#boxes.get(name) ?? { unread: [], waiting: [] }
    this.#boxes.set(name, box)
    const result = change(box)
    if (box.unread.length > 0) this.counts.set(name, box.unread.length)
    else this.counts.delete(name)
    if (box.unread.length > 0 && box.waiting.length > 0) this.#matches.add(box)
    else this.#matches.delete(box)
    return result
  }
}
