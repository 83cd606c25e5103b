/** Keeps the newest events of a node in memory, for the console and the terminal. */

import { required } from '../../base/assert.ts'
import type { WallMillis } from '../../base/time.ts'
import { LOG_LEVELS, type LogEvent, type LogLevel } from './event.ts'

const MOST_EVENTS = 2_000
/** In characters of JSON. */
const MOST_TEXT = 1_000_000
const USUAL_LIMIT = 200

export interface LogQuery {
  /** The level of the least important events that are wanted. Default: all events. */
  readonly level?: LogLevel | undefined
  /** The module whose events are wanted, or its family: `actor` includes `actor:Cart`. */
  readonly module?: string | undefined
  /** The position after which events are wanted. */
  readonly after?: number | undefined
  /** How many events are wanted at most: the newest ones. Default 200. */
  readonly limit?: number | undefined
}

export interface StoredEvent extends LogEvent {
  /** The position of the event. Positions grow with each event of a node, also across restarts of the node. */
  readonly position: number
}

export class LogStore {
  readonly #wallTime: () => WallMillis
  #events: StoredEvent[] = []
  #sizes: number[] = []
  #size = 0
  #last = 0

  /** @param wallTime the time of this node: that of an event may come from the wrong clock of a program */
  constructor(wallTime: () => WallMillis) {
    this.#wallTime = wallTime
  }

  add(event: LogEvent): void {
    // The time of the node makes positions grow across restarts; the increment tells events of the same millisecond
    // apart.
    this.#last = Math.max(this.#last + 1, this.#wallTime())
    const size = JSON.stringify(event).length
    this.#events.push({ ...event, position: this.#last })
    this.#sizes.push(size)
    this.#size += size
    if (this.#events.length > MOST_EVENTS || this.#size > MOST_TEXT) this.#forget()
  }

  /** Returns the newest events that fit the query, oldest first. */
  query({ level = 'debug', module, after = 0, limit = USUAL_LIMIT }: LogQuery = {}): readonly StoredEvent[] {
    const least = LOG_LEVELS.indexOf(level)
    const found = this.#events.filter(
      (event) =>
        event.position > after &&
        LOG_LEVELS.indexOf(event.level) >= least &&
        (module === undefined || event.module === module || event.module.startsWith(`${module}:`)),
    )
    return found.slice(Math.max(0, found.length - limit))
  }

  /** Forgets the older half of the events at once, so that adding an event does not move all others. */
  #forget(): void {
    let size = 0
    let from = this.#events.length
    while (from > 0 && this.#events.length - from < MOST_EVENTS / 2) {
      const next = required(this.#sizes[from - 1], 'the size of an event')
      if (size + next > MOST_TEXT / 2) break
      size += next
      from--
    }
    this.#events = this.#events.slice(from)
    this.#sizes = this.#sizes.slice(from)
    this.#size = size
  }
}
