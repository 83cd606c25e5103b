/** Ends calls whose time is over. Most calls have the same timeout, so one timer serves all calls of a timeout. */

import type { Clock, Millis, Scheduler } from '../../../base/time.ts'
import { atDeadline } from '../../../call/deadlines.ts'

export interface Timed {
  readonly timeout: Millis
  readonly deadline: Millis
  /** The call before this one in the list of its timeout. Only `CallTimes` uses it. */
  earlier: Timed | undefined
  later: Timed | undefined
  /** Called when the deadline of the call has passed. */
  late(): void
}

/** A list of calls in the order of their deadlines. */
interface Line {
  first: Timed | undefined
  last: Timed | undefined
  isWatched: boolean
}

export class CallTimes {
  readonly #ports: { readonly clock: Clock; readonly scheduler: Scheduler }
  readonly #lines = new Map<Millis, Line>()

  constructor(ports: { readonly clock: Clock; readonly scheduler: Scheduler }) {
    this.#ports = ports
  }

  add(call: Timed): void {
    if (call.timeout === Number.POSITIVE_INFINITY) return
    let line = this.#lines.get(call.timeout)
    if (line === undefined) {
      line = { first: undefined, last: undefined, isWatched: false }
      this.#lines.set(call.timeout, line)
    }
    call.earlier = line.last
    if (line.last === undefined) line.first = call
    else line.last.later = call
    line.last = call
    if (!line.isWatched) this.#watch(line, call)
  }

  /** Removes a call from its list. This does nothing if the call was removed before. */
  remove(call: Timed): void {
    const line = this.#lines.get(call.timeout)
    const { earlier, later } = call
    if (line === undefined || (earlier === undefined && line.first !== call)) return
    if (earlier === undefined) line.first = later
    else earlier.later = later
    if (later === undefined) line.last = earlier
    else later.earlier = earlier
    call.earlier = undefined
    call.later = undefined
  }

  #watch(line: Line, { timeout, deadline }: Timed): void {
    line.isWatched = true
    atDeadline(this.#ports, deadline, (readAt) => this.#end(line, timeout, readAt))
  }

  #end(line: Line, timeout: Millis, readAt: Millis): void {
    for (let call = line.first; call !== undefined; call = line.first) {
      if (call.deadline > readAt) {
        this.#watch(line, call)
        return
      }
      this.remove(call)
      call.late()
    }
    this.#lines.delete(timeout)
  }
}
