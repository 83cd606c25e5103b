import { checkFunction } from '../../../base/argument.ts'
import { checkedDuration, type Duration } from '../../../base/duration.ts'
import type { Millis, Timer } from '../../../base/time.ts'
import { type ExitReason, Rejection } from '../process/exit-reason.ts'
import type { Process } from '../process/process.ts'
import { Self } from '../process/self.ts'

/** A caller that gets its reply later. */
export interface Caller {
  /** Whether the caller still waits: false after the reply, and when the call has timed out or was aborted. */
  readonly isWaiting: boolean
  /** Replies to the caller. Does nothing if the caller does not wait any more. */
  reply(value: unknown): void
  /** Lets the caller's promise reject with `error`. */
  reject(error: unknown): void
}

/** A function that an actor runs between two messages. */
export type Step = () => unknown

/** The running process behind the `self` of an actor. */
export interface Running extends Process {
  /** Whether the present function has a caller that waits. */
  readonly isAwaited: boolean
  /** Aborts when nobody needs the result of the present function any more. */
  readonly runSignal: AbortSignal
  hold(): Caller
  next(step: Step): void
  run(step: Step): void
  stopAfterwards(reason: ExitReason): void
  idleAfter(delay: Millis): void
}

/** The actor itself, for its own functions. See {@link Self}. */
export class ActorSelf<State = unknown> extends Self {
  readonly #server: Running
  #state: State

  /** @internal */
  constructor(server: Running) {
    super(server)
    this.#server = server
    this.#state = undefined as State
  }

  /** The state of this actor. Nobody else sees it. */
  get state(): State {
    return this.#state
  }

  set state(state: State) {
    this.alive()
    this.#state = state
  }

  /**
   * Aborts when the actor has ended, or when the caller of the present handler does not wait any more. Pass it to
   * everything that the handler waits for. Each call has its own signal, which the actor holds only weakly after the
   * handler: keep a reference to the signal if your listener must outlive the handler.
   */
  override get signal(): AbortSignal {
    return this.#server.runSignal
  }

  /** Whether somebody waits for the result of the present handler, because the message is a call and not a cast. */
  get isAwaited(): boolean {
    return this.#server.isAwaited
  }

  /** Leaves the handler and lets the present call reject with `error`. Unlike `throw`, this does not end the actor. */
  reject(error: unknown): never {
    this.alive()
    throw new Rejection(error)
  }

  /**
   * Keeps the present caller waiting after the handler has returned. The caller gets its reply when you call `reply`, or
   * an error if the actor ends before.
   */
  hold(): Caller {
    this.alive()
    return this.#server.hold()
  }

  /**
   * Ends the actor after this handler has returned and `terminate` has cleaned up. The caller still gets the result of
   * the handler.
   */
  stop(reason: ExitReason = 'normal'): void {
    this.alive()
    this.#server.stopAfterwards(reason)
  }

  /** Runs `step` after the present function, before all messages that wait. */
  next(step: Step): void {
    checkFunction('step', step)
    this.alive()
    this.#server.next(step)
  }

  /** Runs `step` after `delay`, behind the messages that wait then. */
  after(delay: Duration, step: Step): Timer {
    const delayMs = checkedDuration('delay', delay)
    checkFunction('step', step)
    this.alive()
    let isCancelled = false
    const run = (): void => this.#server.run(() => (isCancelled ? undefined : step()))
    const timer = delayMs > 0 ? this.#server.after(delayMs, run) : run()
    return {
      cancel: () => {
        // The timer has put the step into the mailbox already, so this flag stops the step.
        isCancelled = true
        timer?.cancel()
      },
    }
  }

  /** Calls the actor's function `idle` if no message comes within `delay` after the present function. */
  idleAfter(delay: Duration): void {
    const delayMs = checkedDuration('delay', delay)
    this.alive()
    this.#server.idleAfter(delayMs)
  }
}
