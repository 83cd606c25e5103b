/** Matches the signals of a run with the calls that wait for them. */

import type { HistoryRecord } from '../history/record.ts'
import type { Call } from './call.ts'

export class Inbox {
  /** The signals that no call has taken, by name. Each set has the oldest first. */
  readonly #unread = new Map<string, Set<HistoryRecord>>()
  readonly #waiting = new Map<string, Call[]>()

  isUnread(signal: HistoryRecord): boolean {
    return this.#unread.get(signal.subject)?.has(signal) === true
  }

  /** Returns the oldest unread signal for a call. If there is none, the call waits. */
  take(call: Call): HistoryRecord | undefined {
    const unread = this.#unread.get(call.name)
    const [signal] = unread ?? []
    if (signal !== undefined) unread?.delete(signal)
    else if (this.#waiting.get(call.name)?.push(call) === undefined) this.#waiting.set(call.name, [call])
    return signal
  }

  /**
   * Returns the call that gets a signal, or keeps the signal. The latest turn of the code comes first, because calls of
   * earlier turns are often the losers of races, which nobody awaits.
   */
  put(signal: HistoryRecord): Call | undefined {
    const waiting = this.#waiting.get(signal.subject) ?? []
    const latest = waiting.at(-1)?.turn
    const [call] = waiting.splice(waiting.findLastIndex(({ turn }) => turn !== latest) + 1, 1)
    if (call === undefined)
      this.#unread.set(signal.subject, (this.#unread.get(signal.subject) ?? new Set()).add(signal))
    return call
  }

  /** Forgets a call that does not wait any more. */
  remove(call: Call): void {
    const waiting = this.#waiting.get(call.name) ?? []
    const at = waiting.lastIndexOf(call)
    if (at >= 0) waiting.splice(at, 1)
  }
}
