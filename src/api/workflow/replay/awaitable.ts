/**
 * The promise of a call, or one that `then` has derived from it. It tells its listeners from the combinators that have
 * it as a member, and settles in the same microtask as a promise of the language.
 *
 * It relies on two rules of ECMAScript. `await` and the combinators read the `constructor` of a promise. A combinator
 * then passes functions of the language to `then`.
 */

import { callerName } from '../../../call/caller-stack.ts'
import { hasCode } from '../history/values.ts'
import type { Call } from './call.ts'

export type Settle = (outcome: unknown) => unknown

/** A member of a combinator, with the functions that the combinator has passed to it. */
export interface Member {
  readonly promise: Awaitable
  readonly onValue: Settle
  readonly onError: Settle
}

/** A call of `Promise.race`, `any`, `all` or `allSettled`, as far as its members come from the run. */
export interface Combinator {
  name: string
  /** A race that has settled forgets them. Otherwise its losers would keep the winner's value in memory. */
  members: Member[]
  /** Whether it needs none of its members any more. */
  isSettled?: true
}

export interface Watcher {
  /** Called when the code awaits the promise of a call, or passes it on. */
  used(call: Call): void
  /** Called when a combinator takes a promise. Returns the functions that stand in for those of the combinator. */
  joined(member: Awaitable, onValue: Settle, onError: Settle, name: () => string): readonly [Settle, Settle]
}

export class Awaitable<Value = unknown> extends Promise<Value> {
  /** How often the code has awaited the promise, or passed a function to it. */
  listeners = 0
  readonly combinators: Combinator[] = []
  #isUsed = false
  #source: { readonly call: Call; readonly watcher: Watcher } | undefined
  /** `'announced'`: the latest listener has only read `constructor`, and may be a combinator. */
  #state: 'plain' | 'announced' | 'deriving' = 'plain'

  watch(call: Call, watcher: Watcher): this {
    this.#source = { call, watcher }
    return this
  }

  /** The call from which the promise comes. */
  get source(): Call | undefined {
    return this.#source?.call
  }

  static {
    Reflect.defineProperty(Awaitable.prototype, 'constructor', {
      get(this: object) {
        if (!(#state in this)) return Promise
        if (this.#state === 'deriving') return Awaitable
        this.#state = 'announced'
        this.#listen()
        return Promise
      },
    })
  }

  override then<Next = Value, Caught = never>(
    onValue?: ((value: Value) => Next | PromiseLike<Next>) | null,
    onError?: ((error: unknown) => Caught | PromiseLike<Caught>) | null,
  ): Promise<Next | Caught> {
    const source = this.#source
    if (source !== undefined && this.#state === 'announced' && isResolving(onValue) && isResolving(onError)) {
      this.listeners--
      const name = (): string => callerName(Reflect.get(Awaitable.prototype, 'then'))
      return this.#derive(...source.watcher.joined(this, onValue as Settle, onError, name)) as never
    }
    this.#listen()
    const derived = this.#derive(onValue as Settle, onError as Settle)
    derived.#source = source
    // A cancellation or a timeout that reaches the end of a chain is no forgotten error.
    void derived.#derive(undefined, (error) => {
      if (!derived.#isUsed && !hasCode(error, 'CANCELLED', 'TIMEOUT')) throw error
    })
    return derived as never
  }

  /** The language's own method would pass its functions to `then`, and so look like a combinator. */
  override finally(onEnd?: (() => unknown) | null): Promise<Value> {
    return this.then(
      (value) => Promise.resolve(onEnd?.()).then(() => value),
      (error: unknown) =>
        Promise.resolve(onEnd?.()).then(() => {
          throw error
        }),
    )
  }

  #listen(): void {
    this.listeners++
    this.#isUsed = true
    if (this.#source?.call.promise === this) this.#source.watcher.used(this.#source.call)
  }

  #derive(onValue: Settle | undefined, onError: Settle | undefined): Awaitable {
    this.#state = 'deriving'
    const derived = super.then(onValue, onError) as Awaitable
    this.#state = 'plain'
    return derived
  }
}

/** The language makes resolving functions, which have neither a name nor a source. */
export function isResolving<Given>(handler: Given): handler is NonNullable<Given> {
  return typeof handler === 'function' && handler.name === '' && String(handler).endsWith('{ [native code] }')
}
