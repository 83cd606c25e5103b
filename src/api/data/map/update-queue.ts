/**
 * Runs the updates of a key within this process one after the other. If the updates ran at the same time, all but one
 * would fail with a conflict and start again.
 */

import { setNewest } from '../../../base/collection/set-newest.ts'
import type { Millis } from '../../../base/time.ts'
import type { StoredValue } from '../../../contract/contract.ts'

/** The value that an update has written. The next update uses it instead of reading the key. */
interface WrittenValue {
  readonly stored: StoredValue
  /** When the write began, on the counter that also numbers the updates. */
  readonly begun: number
}

/** The right of one update to run, while later updates of the same key wait. */
export interface UpdateSlot {
  readonly isOver: boolean
  /**
   * The value that the previous update has written. Undefined if that write began before this update was called, since
   * the value could then be too old.
   */
  take(): StoredValue | undefined
  /** Call this when the write begins, and pass the returned number to `leave`. */
  begin(): number
  /** Lets the next update run. Further calls do nothing. */
  leave(handed?: WrittenValue): void
}

/** How many keys' last values are remembered. */
const GUESSES_LIMIT = 256

/** The values that updates wrote last. Another program may have changed them since. */
export class Guesses {
  readonly #values = new Map<string, StoredValue>()

  /** Returns the value of a key, and forgets it. */
  take(key: string): StoredValue | undefined {
    const value = this.#values.get(key)
    this.#values.delete(key)
    return value
  }

  remember(key: string, value: StoredValue): void {
    setNewest(this.#values, key, value, GUESSES_LIMIT)
  }
}

export class UpdateQueues {
  /** For Paxos registers, whose reads cost as much as their writes. */
  readonly guesses: Guesses = new Guesses()
  readonly #last = new Map<string, Promise<WrittenValue | undefined>>()
  /** For busy keys, until when other programs count as wanting them too. */
  readonly #contended = new Map<string, Millis>()
  #count = 0

  /** Notes that another program has changed a key, as long as updates of the key run or wait here. */
  noteRival(line: string, until: Millis): void {
    if (this.isBusy(line)) this.#contended.set(line, until)
  }

  hasRival(line: string, now: Millis): boolean {
    return (this.#contended.get(line) ?? now) > now
  }

  /** Whether an update of this key runs or waits. */
  isBusy(line: string): boolean {
    return this.#last.has(line)
  }

  /**
   * Waits for the previous updates of the same key.
   *
   * @param wait bounds the wait by the call's timeout and signal; when it rejects, the next update may run
   */
  async enter(line: string, wait: <Result>(before: Promise<Result>) => Promise<Result>): Promise<UpdateSlot> {
    const joined = ++this.#count
    const before = this.#last.get(line)
    const { promise: done, resolve: leave } = Promise.withResolvers<WrittenValue | undefined>()
    const last = before === undefined ? done : before.then(() => done)
    this.#last.set(line, last)
    const slot = new OpenSlot(joined, {
      count: () => ++this.#count,
      over: (handed) => {
        if (this.#last.get(line) === last) {
          this.#last.delete(line)
          this.#contended.delete(line)
        }
        leave(handed)
      },
    })
    if (before === undefined) return slot
    try {
      slot.given = await wait(before)
      return slot
    } catch (error) {
      slot.leave()
      throw error
    }
  }
}

class OpenSlot implements UpdateSlot {
  given: WrittenValue | undefined
  isOver = false
  readonly #joined: number
  readonly #line: { readonly count: () => number; readonly over: (handed: WrittenValue | undefined) => void }

  constructor(
    joined: number,
    line: { readonly count: () => number; readonly over: (handed: WrittenValue | undefined) => void },
  ) {
    this.#joined = joined
    this.#line = line
  }

  take(): StoredValue | undefined {
    const { given } = this
    this.given = undefined
    return given !== undefined && given.begun > this.#joined ? given.stored : undefined
  }

  begin(): number {
    return this.#line.count()
  }

  leave(handed?: WrittenValue): void {
    if (this.isOver) return
    this.isOver = true
    this.#line.over(handed)
  }
}
