/** The turns of transactions in the memory driver. Turns and writes that meet wait in one line, in the order of their calls. */

import { rangeOfKey, rangesOverlap } from '../../base/key/key-ranges.ts'
import type { Millis, TimePorts, Timer } from '../../base/time.ts'
import { orAborted } from '../../call/pause.ts'
import type { CallOptions, KeyRange, Reserved, Turn } from '../../contract/contract.ts'

/** A key that a call reads or writes. Without `key`, all keys of the map. */
export interface Use {
  readonly map: string
  readonly key?: string
  /** Makes it the range from `key` to this bound. */
  readonly until?: string
  readonly isWritten: boolean
}

interface Entry {
  readonly uses: readonly Use[]
  /** Called once no earlier entry is in the way. Returns whether the entry stays, because it is a turn. */
  start: (() => boolean) | undefined
}

export class MemoryTurns {
  readonly #line = new Set<Entry>()
  readonly #turns = new WeakMap<Turn, Entry>()

  get isIdle(): boolean {
    return this.#line.size === 0
  }

  /** Makes a call once its keys are free, or at once if its turn holds them. That ends the turn. */
  run<Answer>(uses: readonly Use[], turn: Turn | undefined, call: () => Promise<Answer>): Promise<Answer> {
    const own = turn && this.#turns.get(turn)
    if (turn !== undefined && own !== undefined && this.#line.has(own) && !this.#isBlocked(uses, own)) {
      const answer = call()
      turn.release()
      return answer
    }
    turn?.release()
    return new Promise((resolve) => {
      const start = (): boolean => {
        resolve(call())
        return false
      }
      this.#join({ uses, start })
    })
  }

  async reserve(ports: TimePorts, keys: readonly Reserved[], holdMs: Millis, { signal }: CallOptions): Promise<Turn> {
    let timer: Timer | undefined
    const entry: Entry = { uses: keys, start: undefined }
    const release = (): void => {
      timer?.cancel()
      if (this.#line.delete(entry)) this.#advance()
    }
    const granted = new Promise<void>((resolve) => {
      entry.start = () => {
        timer = ports.scheduler.at(ports.clock.now() + holdMs, release)
        resolve()
        return true
      }
    })
    this.#join(entry)
    try {
      await orAborted(granted, signal)
    } catch (error) {
      release()
      throw error
    }
    const turn = { release }
    this.#turns.set(turn, entry)
    return turn
  }

  #join(entry: Entry): void {
    this.#line.add(entry)
    this.#start(entry)
  }

  #advance(): void {
    for (const entry of this.#line) this.#start(entry)
  }

  #start(entry: Entry): void {
    const { start } = entry
    if (start === undefined || this.#isBlocked(entry.uses, entry)) return
    entry.start = undefined
    if (!start()) this.#line.delete(entry)
  }

  /** Whether an entry before this one is in the way. */
  #isBlocked(uses: readonly Use[], entry: Entry): boolean {
    for (const earlier of this.#line) {
      if (earlier === entry) return false
      if (earlier.uses.some((one) => uses.some((other) => collide(one, other)))) return true
    }
    return false
  }
}

function collide(one: Use, other: Use): boolean {
  return one.map === other.map && (one.isWritten || other.isWritten) && rangesOverlap([keysOf(one)], [keysOf(other)])
}

function keysOf({ key, until }: Use): KeyRange {
  if (key === undefined) return { from: '', until: '' }
  return until === undefined ? rangeOfKey(key) : { from: key, until }
}
