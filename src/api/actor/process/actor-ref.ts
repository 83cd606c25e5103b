/** Declares references to actors: everything that others can do with an actor. */

import type { Duration } from '../../../base/duration.ts'
import type { ExitReason } from './exit-reason.ts'

/** Functions by name, each with the actor's `self` as first parameter. */
export type Handlers = Readonly<Record<string, (self: never, ...given: never[]) => unknown>>

/** The methods of `call`: one for each handler, which resolves with the handler's result. */
export type Calls<Known extends Handlers> = {
  readonly [Name in keyof Known]: Known[Name] extends (self: never, ...given: infer Given) => infer Reply
    ? (...given: Given) => Promise<Awaited<Reply>>
    : never
}

/** The methods of `cast`: one for each handler, which returns at once. */
export type Casts<Known extends Handlers> = {
  readonly [Name in keyof Known]: Known[Name] extends (self: never, ...given: infer Given) => unknown
    ? (...given: Given) => void
    : never
}

/** Options of calls to an actor. */
export interface ActorCallOptions {
  /** Aborts the call. A handler that works on it can notice this by `self.signal`. */
  readonly signal?: AbortSignal
  /** The call fails after this long, or never with Infinity. Default `'10s'`. */
  readonly timeout?: Duration
}

/**
 * A reference to an actor. It stays valid when the actor has ended: calls then fail with `ACTOR_ENDED`, and messages
 * are dropped. All references to one actor are the same object, except those that `with` returns: compare their `id`.
 *
 * Messages from one sender to one actor arrive in the order in which they were sent. Within a program they are passed by
 * reference, as arguments of a function are: do not change an object after you have sent it. Only actors with `isolate`
 * get copies.
 */
export interface ActorRef<Known extends Handlers = Handlers> {
  /** A text that identifies this actor in the whole cluster. */
  readonly id: string
  /** Returns the name of the actor's definition, and its id. */
  toString(): string

  /**
   * Calls a handler and waits for its reply: `await counter.call.add(2)`.
   *
   * If the handler throws, the actor ends, and the call rejects with the same error. It also rejects with
   * `ACTOR_ENDED`, `TIMEOUT`, `OVERLOADED` (the mailbox is full) or `DEADLOCK` (the actor calls itself).
   */
  readonly call: Calls<Known>

  /**
   * Calls a handler without waiting: `counter.cast.add(2)`. The method never throws, and nobody learns whether the
   * message arrived.
   */
  readonly cast: Casts<Known>

  /** Returns the same actor with options for its calls: `await counter.with({ timeout: '100ms' }).call.get()`. */
  with(options: ActorCallOptions): ActorRef<Known>

  /** Sends any value to the definition's `message`, or to the `mailbox` of a process. Never throws. */
  send(message: unknown): void

  /**
   * Lets the actor handle what is in its mailbox already, then clean up and end. Resolves after the actor's end;
   * rejects with `ACTOR_ENDED` if the actor ends for another reason, or had ended before this call. Default reason: `'normal'`. Without a
   * `timeout` it waits without limit.
   */
  stop(reason?: ExitReason, options?: ActorCallOptions): Promise<void>

  /**
   * Sends an exit signal, by default with the reason `'shutdown'`. The signal ends an actor that does not trap exits.
   * `'kill'` ends every actor, at once and without clean-up; `'normal'` ends none.
   */
  exit(reason?: ExitReason): void

  /**
   * Resolves with the exit reason when the actor has ended, or with `'noproc'` if it had ended before. Without a
   * `timeout` it waits without limit.
   */
  ended(options?: ActorCallOptions): Promise<ExitReason>
}
