/** Matches the signals of a run with the calls that wait for them. */

import type { HistoryRecord } from '../history/record.ts'
import type { Call } from './call.ts'

interface Unread {
  readonly signal: HistoryRecord
  readonly position: number
}

/** The unread signals and the waiting calls with one name, each the oldest first. */
interface Box {
  readonly unread: Unread[]
  readonly waiting: Call[]
}

export class Inbox {
  readonly #boxes = new Map<string, Box>()
  /** The boxes that have both a signal and a call. */
  readonly #matches = new Set<Box>()

  get hasMatch(): boolean {
    return this.#matches.size > 0
  }

  /** The signals that no call has taken, the oldest first. */
  get unread(): HistoryRecord[] {
    const all = [...this.#boxes.values()].flatMap(({ unread }) => unread)
    return all.sort((one, other) => one.position - other.position).map(({ signal }) => signal)
  }

  put(signal: HistoryRecord, position: number): void {
    this.#change(signal.subject, ({ unread }) => unread.push({ signal, position }))
  }

  wait(call: Call): void {
    this.#change(call.name, ({ waiting }) => waiting.push(call))
  }

  /** Forgets a call that does not wait any more. */
  remove(call: Call): void {
    this.#change(call.name, ({ waiting }) => waiting.includes(call) && waiting.splice(waiting.indexOf(call), 1))
  }

  /**
   * Takes the oldest signal for which a call waits. The latest turn of the code comes first, because a call of an earlier
   * one may belong to an async function that has lost a race.
   */
  take(): { readonly call: Call; readonly signal: HistoryRecord } | undefined {
    const ageOf = ({ unread }: Box): number => unread[0]?.position ?? 0
    const [box] = [...this.#matches].sort((one, other) => ageOf(one) - ageOf(other))
    const latest = box?.waiting.at(-1)?.turn
    const call = box?.waiting.find(({ turn }) => turn === latest)
    const signal = box?.unread.shift()?.signal
    if (call === undefined || signal === undefined) return undefined
    this.remove(call)
    return { call, signal }
  }

  #change(name: string, change: (box: Box) => unknown): void {
    const box = this.#boxes.get(name) ?? { unread: [], waiting: [] }
    this.#boxes.set(name, box)
    change(box)
    if (box.unread.length > 0 && box.waiting.length > 0) this.#matches.add(box)
    else this.#matches.delete(box)
  }
}
