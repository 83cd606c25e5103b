import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { ActorRef } from '../process/actor-ref.ts'
import { describeReason, type ExitReason } from '../process/exit-reason.ts'
import { Process } from '../process/process.ts'
import type { Program } from '../process/program.ts'
import { targetOf } from '../process/reference.ts'
import { Self } from '../process/self.ts'
import type { ChildRules } from './child.ts'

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

/** Reports that a supervisor has reached its limit of restarts. */
export function reportLimit(self: Self, { id }: ChildRules): void {
  const supervisor = Self.processOf(self)
  const { observer } = supervisor.world as Program
  observer.gaveUp(supervisor, id)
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
