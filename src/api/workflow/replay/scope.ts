/** A part of a run that is cancelled as a whole: the run itself, a `run.scope`, or a single call. */

import type { WallMillis } from '../../../base/time.ts'

export interface Cancellation {
  /** The encoded error. */
  readonly error: Uint8Array
  readonly at: WallMillis
  /** How many calls it has refused. */
  refusals?: number
}

export class Scope {
  /** The cancellation of this very scope. */
  own: Cancellation | undefined
  /** In a function of `run.race`: the functions that put its signals back. */
  onLoss: (() => void)[] | undefined
  /** Whether it has lost a `run.race`. */
  isLoser = false
  /** Whether waits of this scope were set aside. */
  hasLosers = false
  readonly #parent: Scope | undefined
  readonly #isUncancellable: boolean

  constructor(parent?: Scope, isUncancellable = false) {
    this.#parent = parent
    this.#isUncancellable = isUncancellable
  }

  static ofRace(parent: Scope): Scope {
    return Object.assign(new Scope(parent), { onLoss: [] })
  }

  get cancellation(): Cancellation | undefined {
    return this.own ?? (this.#isUncancellable ? undefined : this.#parent?.cancellation)
  }

  /** Whether its calls go on although the run fails. */
  get isProtected(): boolean {
    return this.#isUncancellable || this.#parent?.isProtected === true
  }

  /** This scope, and those around it. */
  get path(): Scope[] {
    return [this, ...(this.#parent?.path ?? [])]
  }

  isIn(other: Scope): boolean {
    return this === other || this.#parent?.isIn(other) === true
  }
}
