/** Runs the calls to the memory driver, and refuses them once the driver is closed. */

import type { CallOptions, Effect, Receipt, TransactionEffect } from '../../contract/contract.ts'
import { closed } from '../../contract/errors.ts'
import { MemoryTurns, type Use } from './turns.ts'

export const MEMORY_RECEIPT: Receipt = { guarantee: 'linearizable', shard: 0, ageMs: 0, durability: 'memory' }

export class MemoryCalls {
  readonly turns: MemoryTurns = new MemoryTurns()
  readonly #closing: (() => void)[] = []
  #isClosed = false

  get isClosed(): boolean {
    return this.#isClosed
  }

  onClose(task: () => void): void {
    this.#closing.push(task)
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    for (const task of this.#closing) task()
  }

  /** Throws if a call must not begin, because its signal has aborted or the driver is closed. */
  check({ signal }: CallOptions): void {
    signal?.throwIfAborted()
    if (this.#isClosed) throw closed()
  }

  /** Runs a write of a key, or of all keys of a map, once no turn holds them. */
  write<Answer>(place: Omit<Use, 'isWritten'>, options: CallOptions, call: () => Answer): Promise<Answer> {
    if (this.turns.isIdle) return this.answer(options, call)
    return this.turns.run([{ ...place, isWritten: true }], undefined, () => this.answer(options, call))
  }

  /** Runs a commit once no turn but its own holds its keys. */
  commit<Answer>(
    effects: readonly (Effect | TransactionEffect)[],
    options: CallOptions,
    call: () => Answer,
  ): Promise<Answer> {
    if (this.turns.isIdle) return this.answer(options, call)
    const [turn] = effects.flatMap((effect) => ('turn' in effect ? (effect.turn ?? []) : []))
    const uses = effects
      .filter((effect) => 'map' in effect)
      .map((effect) =>
        effect.type === 'expectRange'
          ? { map: effect.map, key: effect.from, until: effect.until, isWritten: false }
          : { map: effect.map, key: effect.key, isWritten: effect.type !== 'expect' },
      )
    return this.turns.run(uses, turn, () => this.answer(options, call))
  }

  /** Runs a call at once. Returns a promise, which rejects if the call must not begin or throws. */
  answer<Answer>(options: CallOptions, call: () => Answer): Promise<Answer> {
    try {
      this.check(options)
      return Promise.resolve(call())
    } catch (error) {
      return Promise.reject(error)
    }
  }
}
