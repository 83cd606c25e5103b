/** The time limit of an attempt: ends the wait for a handler that takes too long. */

import { TroupeError } from '../../../base/error.ts'
import type { Millis, Timer } from '../../../base/time.ts'
import { OUTLASTED } from '../activity.ts'
import type { MessageParts } from '../parts.ts'

/** How often to check whether a commit that was under way at the time limit has ended. */
const COMMIT_MS: Millis = 1000

/** A run of a handler that has a time limit. */
interface LimitedRun {
  readonly isCommitting: boolean
  overrun(reason: Error): void
}

/**
 * Calls a handler, and rejects with `TIMEOUT` when it takes longer than `limit`. The handler may go on then, but has no
 * effect any more. `handle` gets a promise that rejects at that time. `isOfCall`: `workDue` has set the limit.
 */
export async function withinLimit(
  { clock, scheduler }: Pick<MessageParts, 'clock' | 'scheduler'>,
  { queue, limit, isOfCall }: { readonly queue: string; readonly limit: Millis; readonly isOfCall: boolean },
  runs: readonly LimitedRun[],
  handle: (late: Promise<never>) => unknown,
): Promise<unknown> {
  let timer: Timer | undefined
  const late = new Promise<never>((_, reject) => {
    const look = (): void => {
      if (runs.some(({ isCommitting }) => isCommitting)) {
        timer = scheduler.at(clock.now() + COMMIT_MS, look)
        return
      }
      const error = isOfCall
        ? new TroupeError('TIMEOUT', `the handler of a message of '${queue}' ${OUTLASTED}`, { outcome: 'unknown' })
        : attemptTimeout(queue, limit)
      for (const run of runs) run.overrun(error)
      reject(error)
    }
    timer = scheduler.at(clock.now() + limit, look)
  })
  try {
    return await Promise.race([handle(late), late])
  } finally {
    timer?.cancel()
  }
}

export function attemptTimeout(queue: string, limit: Millis): TroupeError {
  return new TroupeError(
    'TIMEOUT',
    `the handler of a message of '${queue}' took longer than \`attemptTimeout\` (${limit} ms): raise the limit, or let the handler do less`,
    { details: { attemptTimeout: limit }, outcome: 'unknown' },
  )
}

/** The error of a settlement that comes after the time limit. */
export function overrunError(id: string, cause: unknown): TroupeError {
  return new TroupeError(
    'FENCED',
    `message ${id} can no longer be settled, because its handler took longer than \`attemptTimeout\`: stop the work on the message`,
    { cause },
  )
}
