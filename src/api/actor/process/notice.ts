/** The notices that a process gets from the runtime. They arrive in the order of its other messages. */

import type { ActorRef } from './actor-ref.ts'
import type { ExitReason } from './exit-reason.ts'
import { referenceTo } from './reference.ts'
import type { Monitor, Target } from './target.ts'

/** An exit signal that an actor has trapped: a linked actor has ended, or somebody has called `exit`. */
export class ExitSignal {
  readonly #from: Target | undefined
  /** The reason of the signal: the exit reason of the linked actor, or the argument of `exit`. */
  readonly reason: ExitReason

  /** @internal */
  constructor(from: Target | undefined, reason: ExitReason) {
    this.#from = from
    this.reason = reason
  }

  /** The actor that has ended or sent the signal; undefined if the sender is no actor. */
  get from(): ActorRef | undefined {
    return this.#from === undefined ? undefined : referenceTo(this.#from)
  }

  /** @internal */
  isFrom(target: Target | undefined): boolean {
    return this.#from !== undefined && this.#from === target
  }
}

/** The notice of a monitor: the watched actor has ended, or had ended before. */
export class DownSignal {
  readonly #from: Target | undefined
  /** @internal */
  readonly monitor: Monitor
  /** The name that was watched; undefined if a reference was watched. */
  readonly name: string | undefined
  /** The exit reason; `'noproc'` if the actor is already gone when the monitor starts, `'noconnection'` if its program is out of reach. */
  readonly reason: ExitReason

  /** @internal */
  constructor(
    monitor: Monitor,
    end: { readonly from: Target | undefined; readonly name: string | undefined; readonly reason: ExitReason },
  ) {
    this.monitor = monitor
    this.#from = end.from
    this.name = end.name
    this.reason = end.reason
  }

  /** The watched actor. Undefined if a name was watched that no actor had. */
  get from(): ActorRef | undefined {
    return this.#from === undefined ? undefined : referenceTo(this.#from)
  }
}
