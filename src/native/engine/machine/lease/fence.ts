import type { LeaderMicros } from '../../../format/command/batch.ts'

/** The shortest time between two updates of `touched`, the time when a lock was last used. */
const TOUCH_MICROS: LeaderMicros = 1_000_000
/** How long a lock's token is kept after its last use. Then it may be forgotten. */
const KEEP_MICROS: LeaderMicros = 86_400_000_000 + TOUCH_MICROS

/** The highest token of the locks whose tokens were forgotten early, and when the last of them had been used. */
interface Forgotten {
  readonly token: number
  readonly touched: LeaderMicros
}

/**
 * The highest fencing token that this shard has seen for each lock, by the lock's name. If there are too many names,
 * the least recently used is forgotten early. Because tokens grow, a token above those of all forgotten names is
 * certainly newer.
 *
 * Invariant: names are in the order in which they were last used.
 */
export class Fences {
  readonly #limit: number
  readonly #seen: Map<string, { token: number; touched: LeaderMicros }> = new Map()

  forgotten: Forgotten = { token: 0, touched: 0 }

  /**
   * @param limit how many names are kept; in a log entry below level 3, a transaction with several fences can exceed it
   */
  constructor(limit: number) {
    this.#limit = limit
  }

  get all(): Iterable<readonly [string, { readonly token: number; readonly touched: LeaderMicros }]> {
    return this.#seen
  }

  /** Returns the highest token of a lock; 0 if none was seen. */
  highest(name: string): number {
    return this.#seen.get(name)?.token ?? 0
  }

  /** Whether this token is certainly the highest of its lock. Ask only if no higher token is known. */
  isSure(name: string, token: number, time: LeaderMicros): boolean {
    const { forgotten } = this
    return this.#seen.has(name) || token > forgotten.token || time - forgotten.touched >= KEEP_MICROS
  }

  /** Makes room for the token of one more lock: at the limit, forgets the least recently used ones. */
  makeRoom(time: LeaderMicros): void {
    this.#forget(time)
    for (const [name, { token, touched }] of this.#seen) {
      if (this.#seen.size < this.#limit) return
      this.#seen.delete(name)
      this.forgotten = { token: Math.max(token, this.forgotten.token), touched }
    }
  }

  loadForgotten(token: number, touched: LeaderMicros): void {
    this.forgotten = { token, touched }
  }

  /**
   * Whether the token of another lock can be kept without forgetting one too early. Only log entries below level 3 need
   * this.
   */
  hasRoom(name: string, time: LeaderMicros): boolean {
    if (this.#seen.size < this.#limit || this.#seen.has(name)) return true
    for (const { touched } of this.#seen.values()) return time - touched >= KEEP_MICROS
    return true
  }

  see(name: string, token: number, time: LeaderMicros): void {
    const known = this.#seen.get(name)
    if (known === undefined) {
      this.#forget(time)
      this.load(name, token, time)
      return
    }
    known.token = Math.max(known.token, token)
    if (time - known.touched < TOUCH_MICROS) return
    known.touched = time
    this.#seen.delete(name)
    this.#seen.set(name, known)
  }

  load(name: string, token: number, touched: LeaderMicros): void {
    this.#seen.set(name, { token, touched })
  }

  #forget(time: LeaderMicros): void {
    for (const [name, { touched }] of this.#seen) {
      if (this.#seen.size < this.#limit || time - touched < KEEP_MICROS) return
      this.#seen.delete(name)
    }
  }
}
