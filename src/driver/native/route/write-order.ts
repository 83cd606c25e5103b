/**
 * Keeps the order of writes to keys that can move to another shard: a write waits until the earlier ones to its keys
 * have ended. A shard may refuse one write because its key is moving, and accept the next one; so may two shards.
 */

import type { Scheduler } from '../../../base/time.ts'
import { type Operation, takeAll, wait } from './operation.ts'

/** Names a key in `Operation.ordered`. */
export function orderedKey(map: string, key: string): string {
  return `${map}\0${key}`
}

/** Invariant: at most one write for each key has been let through and has not ended. */
export class WriteOrder {
  readonly #scheduler: Scheduler
  /** The keys that have a write under way, each with its later writes in the order of their calls. */
  readonly #busy = new Map<string, Set<Operation<unknown>> | undefined>()
  /** For how many of its keys each held write still waits. */
  readonly #held = new Map<Operation<unknown>, number>()
  /** The writes that are sent at the end of this turn. */
  readonly #released = new Set<Operation<unknown>>()
  readonly #sendReleased: () => void

  constructor(scheduler: Scheduler, send: (operation: Operation<unknown>) => void) {
    this.#scheduler = scheduler
    const sendReleased = (): void => {
      for (const operation of takeAll(this.#released)) {
        operation.delay = undefined
        send(operation)
      }
    }
    this.#sendReleased = sendReleased
  }

  /** The keys of a map that have writes under way. */
  keysOf(map: string): readonly string[] {
    const prefix = orderedKey(map, '')
    return [...this.#busy.keys()].filter((key) => key.startsWith(prefix))
  }

  /** Adds a new operation, and returns whether it must wait. It is then sent when its turn has come. */
  holds(operation: Operation<unknown>, keys: readonly string[]): boolean {
    let awaited = 0
    for (const key of keys) {
      if (this.#busy.has(key)) {
        this.#busy.set(key, (this.#busy.get(key) ?? new Set<Operation<unknown>>()).add(operation))
        awaited++
      } else this.#busy.set(key, undefined)
    }
    if (awaited === 0) return false
    this.#held.set(operation, awaited)
    operation.delay = 'an earlier write to the same key is still under way'
    return true
  }

  /** Removes an operation that has ended, whether it was sent or held. */
  ended(operation: Operation<unknown>, keys: readonly string[]): void {
    this.#held.delete(operation)
    for (const key of keys) {
      const later = this.#busy.get(key)
      if (later?.delete(operation) === true) continue
      const next = later?.values().next().value
      if (next === undefined) this.#busy.delete(key)
      else {
        later?.delete(next)
        this.#advance(next)
      }
    }
  }

  #advance(operation: Operation<unknown>): void {
    const awaited = (this.#held.get(operation) ?? 1) - 1
    if (awaited > 0) {
      this.#held.set(operation, awaited)
      return
    }
    this.#held.delete(operation)
    // Do not send it at once: the signal, timeout or `close` that has ended the earlier write may end this one next.
    if (this.#released.size === 0) this.#scheduler.defer(this.#sendReleased)
    wait(operation, this.#released)
  }
}
