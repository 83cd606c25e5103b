/**
 * Creates each named thing once, such as a queue at a broker, and remembers the result for recent names. Concurrent
 * callers share one creation, so it must not depend on the signal of one of them. A failure is not remembered.
 */

import { RecentNames } from '../base/collection/recent-names.ts'

export class Once<Value extends object | true> {
  readonly #known = new RecentNames<Value>()
  readonly #pending = new Map<string, Promise<Value>>()

  get(name: string): Value | undefined {
    return this.#known.get(name)
  }

  /** Returns the creation that is under way. */
  pending(name: string): Promise<Value> | undefined {
    return this.#pending.get(name)
  }

  /** Resolves with the remembered value, and creates it if there is none. */
  ensure(name: string, create: () => Promise<Value>): Promise<Value> {
    const known = this.#known.get(name)
    return known === undefined ? this.refresh(name, create) : Promise.resolve(known)
  }

  /** Creates the value even if one is remembered, unless a creation is under way. */
  refresh(name: string, create: () => Promise<Value>): Promise<Value> {
    const pending = this.#pending.get(name)
    if (pending !== undefined) return pending
    const end = (): boolean => this.#pending.get(name) === creation && this.#pending.delete(name)
    const creation: Promise<Value> = create().then(
      (value) => {
        if (end()) this.#known.set(name, value)
        return value
      },
      (error: unknown) => {
        end()
        throw error
      },
    )
    this.#pending.set(name, creation)
    return creation
  }

  /** Forgets a value, because the thing may be gone. A creation that is under way still counts. */
  forget(name: string): void {
    this.#known.delete(name)
  }

  forgetAll(): void {
    this.#known.clear()
  }

  /** Like `forget`, but the next caller does not join a creation that is under way, and its result is not kept. */
  discard(name: string): void {
    this.#known.delete(name)
    this.#pending.delete(name)
  }
}
