/**
 * The promise of a call, which knows whether the code still waits for it. Without that, the loser of a `Promise.race`
 * would take the next signal, and nobody would get it.
 *
 * It relies on two rules of ECMAScript. `await` and the combinators read the `constructor` of a promise. A combinator
 * then passes the same resolving function to the `then` of all members that can settle it.
 */

import { isResolving } from '../replay/awaitable.ts'
import type { Call } from '../replay/call.ts'

export type FrozenCall = Call & { readonly promise: Awaitable }

/** For each resolving function, the functions that release the promises which can call it. */
export type Releases = WeakMap<object, (() => void)[]>

/** The call from which a promise comes, directly or through `then`. */
export interface Source {
  readonly releases: Releases
  /** Called when a combinator takes the promise, with the two functions that it passes. */
  combined(onValue: object, onError: object): void
}

export class Awaitable<Value = unknown> extends Promise<Value> {
  #source: Source | undefined
  #changed: ((isAwaited: boolean) => void) | undefined
  /** How many `await`s, undecided combinators and derived promises depend on this one. */
  #takers = 0
  /** How many takers it has ever had. */
  uses = 0
  /** Whether the code has passed a function of its own to `then`. */
  hasListener = false
  /** A new promise counts as awaited, because the code may await it later. */
  #isAwaited = true
  /** Whether the latest taker has only read `constructor`, and may call `then` next. */
  #isAnnounced = false

  /** @param changed called when the code stops awaiting the promise, and when it awaits the promise again */
  watch(source: Source | undefined, changed: (isAwaited: boolean) => void): this {
    this.#source = source
    this.#changed = changed
    return this
  }

  /** Whether the latest taker is an `await`. */
  get hasAwait(): boolean {
    return this.#isAnnounced
  }

  static {
    Reflect.defineProperty(Awaitable.prototype, 'constructor', {
      get(this: object) {
        if (#takers in this) {
          this.uses++
          this.#count(1)
          this.#isAnnounced = true
        }
        return Promise
      },
    })
  }

  /** `super.then` reads `constructor`, which counts the taker. */
  override then<Next = Value, Caught = never>(
    onValue?: ((value: Value) => Next | PromiseLike<Next>) | null,
    onError?: ((error: unknown) => Caught | PromiseLike<Caught>) | null,
  ): Promise<Next | Caught> {
    const isMember = isResolving(onValue) && isResolving(onError)
    if (isMember && this.#isAnnounced) {
      this.uses--
      this.#takers--
      this.#source?.combined(onValue, onError)
    }
    let isReleased = false
    const release = (): void => {
      if (!isReleased) this.#count(-1)
      isReleased = true
    }
    const next = isMember
      ? super.then(this.#joined(onValue, release), this.#joined(onError, release))
      : super.then(onValue, onError)
    this.#isAnnounced = false
    if (isMember) return next
    this.hasListener = true
    const derived = new Awaitable<Next | Caught>((resolve) => resolve(next))
    return derived.watch(this.#source, (isAwaited) => this.#count(isAwaited ? 1 : -1))
  }

  /** The language's own method would pass resolving functions to `then`, which would look like a race. */
  override finally(onEnd?: (() => unknown) | null): Promise<Value> {
    return this.then(
      (value) => Promise.resolve(value).finally(onEnd),
      (error: unknown) => Promise.reject(error).finally(onEnd),
    )
  }

  /** The first call of a resolving function decides its race, and so releases all members. */
  #joined<Input, Output>(resolve: (input: Input) => Output, release: () => void): (input: Input) => Output {
    const members = this.#source?.releases.get(resolve) ?? []
    if (members.push(release) === 1) this.#source?.releases.set(resolve, members)
    return (input) => {
      for (const member of members.splice(0)) member()
      return resolve(input)
    }
  }

  #count(change: number): void {
    this.#takers += change
    if (this.#isAwaited === this.#takers > 0) return
    this.#isAwaited = !this.#isAwaited
    this.#changed?.(this.#isAwaited)
  }
}
