/** Starts, restarts and ends children, for both kinds of supervisors. */

import { checkFunction, checkInteger } from '../../../base/argument.ts'
import { checkedDuration, type Duration } from '../../../base/duration.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import type { ActorRef } from '../process/actor-ref.ts'
import { describeReason, type ExitReason } from '../process/exit-reason.ts'
import { Process } from '../process/process.ts'
import type { Program } from '../process/program.ts'
import { targetOf } from '../process/reference.ts'
import { Self } from '../process/self.ts'
import type { ChildRules } from './child.ts'

/** The options that limit and delay restarts. */
export interface RestartRules {
  /** How many restarts are allowed in each period. */
  readonly intensity: number
  readonly periodMs: Millis
  readonly backOff: (failures: number) => Duration
}

/** Checks these options of a supervisor, and completes them. */
export function restartRules(
  options: Partial<Omit<RestartRules, 'periodMs'>> & { readonly period?: Duration },
): RestartRules {
  const { intensity = 3, period = '5s', backOff = () => 0 } = options
  checkInteger('intensity', intensity, 0)
  const periodMs = checkedDuration('period', period, 1)
  checkFunction('backOff', backOff)
  return { intensity, periodMs, backOff }
}

/** Decides when a child starts again, and when its supervisor gives up. */
export class Restarts {
  readonly #self: Self
  readonly #rules: RestartRules
  #times: Millis[] = []

  constructor(self: Self, rules: RestartRules) {
    this.#self = self
    this.#rules = rules
  }

  /** Counts a restart. If there were too many in the period, it reports that and returns false. */
  add({ id }: ChildRules): boolean {
    const now = this.#self.now()
    this.#times = this.#times.filter((time) => now - time <= this.#rules.periodMs)
    if (this.#times.push(now) <= this.#rules.intensity) return true
    const supervisor = Self.processOf(this.#self)
    const { observer } = supervisor.world as Program
    observer.gaveUp(supervisor, id)
    return false
  }

  /**
   * Returns the pause after the end of a child. A restart has failed if the child ends by itself within `periodMs`: a
   * function has no start that could fail, and an actor may need its service only after its start.
   */
  pauseAfterEnd(child: ChildRules, reason: ExitReason): Millis {
    if (child.starts > 1 && reason !== 'killed' && this.#self.now() - child.startedAt < this.#rules.periodMs)
      return this.pauseAfterFailure(child)
    child.failures = 0
    return 0
  }

  /** Counts a failed restart, and returns the pause that the option `backOff` asks for. */
  pauseAfterFailure(child: ChildRules): Millis {
    const pause = this.#rules.backOff(++child.failures)
    return typeof pause === 'string' ? checkedDuration('the result of `backOff`', pause) : pause
  }
}

/** The reason why the start of a child has failed. */
export interface StartFailure {
  readonly reason: ExitReason
  readonly thrown: unknown
}

/** Starts a child. `actor` is undefined if the child ignores its start, which is no failure. */
export async function startChild(
  self: Self,
  child: ChildRules,
): Promise<{ readonly actor: ActorRef | undefined } | StartFailure> {
  const supervisor = Self.processOf(self)
  supervisor.isStartingChild = true
  const { run, input, name } = child
  child.starts += 1
  try {
    const actor = await self.spawn(run, { input: input as never, ...(name === undefined ? {} : { name }) })
    const process = targetOf(actor, 'actor')
    if (process instanceof Process) process.restarts = child.starts - 1
    child.startedAt = self.now()
    return { actor }
  } catch (thrown) {
    const reason = isTroupeError(thrown, 'ACTOR_ENDED') ? thrown.details.reason : thrown
    if (reason === 'ignore') return { actor: undefined }
    const { observer } = supervisor.world as Program
    if (child.starts > 1 && !supervisor.hasEnded) observer.notRestarted?.(run.name || 'process', reason)
    return { reason, thrown }
  } finally {
    supervisor.isStartingChild = false
  }
}

/** The error for the caller that has asked a supervisor to start this child. */
export function startError({ id }: ChildRules, { reason, thrown }: StartFailure): TroupeError {
  return new TroupeError(
    'ACTOR_ENDED',
    `child '${id}' did not start (${describeReason(reason)}): correct the cause, then start it again`,
    {
      details: { reason, child: id },
      cause: thrown,
    },
  )
}

/** Asks a child to end, kills it if it takes too long, and resolves after its end. */
export async function shutDown(self: Self, actor: ActorRef, shutdown: ChildRules['shutdown']): Promise<void> {
  const ended = actor.ended(shutdown === 'kill' ? undefined : { timeout: shutdown })
  self.unlink(actor)
  self.sendExit(actor, shutdown === 'kill' ? 'kill' : 'shutdown')
  try {
    await ended
  } catch (error) {
    if (!isTroupeError(error, 'TIMEOUT')) throw error
    const { observer } = Self.processOf(self).world as Program
    observer.killed?.(targetOf(actor, 'actor').type, 'shutdown')
    self.sendExit(actor, 'kill')
    await actor.ended()
  }
}
