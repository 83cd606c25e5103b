/** A process as all others see it, whether it runs in this program or in another one. */

import { TroupeError } from '../../../base/error.ts'
import type { Clock, Scheduler } from '../../../base/time.ts'
import type { Deadlines } from '../../../call/deadlines.ts'
import type { Tracer } from '../../../telemetry/trace/tracer.ts'
import type { ActorCall } from './call.ts'
import type { Envelope } from './envelope.ts'
import { describeReason, type ExitReason } from './exit-reason.ts'
import type { Protocol } from './protocol.ts'

/** The program in which a process runs, as the process uses it. */
export interface World {
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly deadlines: Deadlines<ActorCall>
  /** The tracer, if anybody wants spans. */
  readonly tracer: Tracer | undefined
  /** Whether the present call belongs to a transaction of the application. */
  readonly isWithin?: (() => boolean) | undefined
  /** The process whose code runs right now, if it is known. */
  readonly current: Target | undefined
  /**
   * Returns the error for a call that cannot be answered, because the call comes from code for which its target waits.
   */
  hopeless(target: Target, name: string): TroupeError | undefined
  /** Counts a message that nobody will handle. */
  discard(envelope: Envelope, target: Pick<Target, 'type'>, why: string): void
}

/** A monitor runs `down` once, when its target has ended. */
export interface Monitor {
  readonly target: Target
  down(reason: ExitReason): void
}

/**
 * A process that can get signals. Signals from one process to another arrive in the order in which they were sent. None
 * of these methods throws or waits, and each may be called after the process has ended.
 */
export interface Target {
  readonly world: World
  /** A short text that tells this process from all others of the program. */
  readonly id: string
  /** The name of the process's definition. */
  readonly type: string
  /** The handlers of the process as methods. */
  readonly protocol: Protocol
  /** Made by `referenceTo`, so that a process has one reference. */
  reference: object | undefined
  /** Appends a message to the mailbox of the process. */
  deliver(envelope: Envelope): void
  /** Sends the process an exit signal. `from` is undefined if no process has sent it. */
  exit(from: Target | undefined, reason: ExitReason): void
  addLink(other: Target): void
  removeLink(other: Target): void
  /** Tells the process that the other end of a link has ended. */
  linkBroken(other: Target, reason: ExitReason): void
  addMonitor(monitor: Monitor): void
  removeMonitor(monitor: Monitor): void
}

/**
 * The error of a call whose target has ended.
 *
 * @param cause why it has ended, if the reason does not tell
 */
export function endedError(
  target: Target,
  reason: ExitReason,
  outcome: 'failed' | 'unknown',
  cause: unknown = reason,
): TroupeError {
  const why = cause === 'noproc' ? 'does not run' : `has ended with the reason ${describeReason(cause)}`
  return new TroupeError(
    'ACTOR_ENDED',
    `${target.type} ${target.id} ${why}: start the actor again, or call it by its name`,
    {
      details: { reason, actor: target.id },
      outcome,
      ...(cause instanceof Error ? { cause } : {}),
    },
  )
}
