/** Gathers calls that are made while an earlier statement is under way, and sends them in one statement. */

import { withJitter } from '../../../base/backoff.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { type BatchedCall, Batcher, type BatchRules } from '../../../call/batch.ts'
import { pauseUnlessAborted } from '../../../call/pause.ts'
import { isRetryable } from '../../../call/retry.ts'
import { Backlog } from '../../shared/backlog.ts'
import type { Calls } from '../../shared/calls.ts'
import { BACKGROUND_TIME, REAL_TIME } from '../../shared/time.ts'
import { isHeldUp, late, unclear } from './failure.ts'

export const BATCH_RULES: Pick<
  BatchRules<unknown, unknown>,
  'mostCalls' | 'mostBytes' | 'flush' | 'late' | 'unclear'
> = {
  mostCalls: 1000,
  mostBytes: 4 * 1024 * 1024,
  flush: 'microtask',
  late,
  unclear,
}
/** The pause after a statement that had no effect and may succeed later. */
const PAUSE_MS: Millis = 100

/** By default, one statement is under way for each name, and calls have no size. */
export interface StatementRules<Item, Answer>
  extends Partial<Pick<BatchRules<Item, Answer>, 'concurrency' | 'gathersFrom' | 'bytesOf' | 'uniqueOf' | 'groupOf'>> {
  readonly isWrite: boolean
  readonly flush?: 'turn'
  /**
   * Sends items in one statement. The answers have the same order; an error in the place of an answer rejects that call
   * alone.
   */
  readonly send: (
    name: string,
    items: readonly Item[],
    signal: AbortSignal,
  ) => Promise<readonly (Answer | TroupeError)[]>
  /** Called before each attempt. Returns true if the call stays out of the statement, and is settled elsewhere. */
  readonly takeOver?: (name: string, call: BatchedCall<Item, Answer>) => boolean
  /** Waits for the turns or rows that have held a statement up. Without it, `takeOver` must take their calls. */
  readonly whenFree?: () => Promise<void>
}

/** Gathers calls for each of many names, such as those of maps. */
export class PostgresBatches<Item, Answer> extends Batcher<Item, Answer> {
  constructor(calls: Calls, rules: StatementRules<Item, Answer>) {
    const backlog = rules.isWrite ? new Backlog('PostgreSQL') : undefined
    super(BACKGROUND_TIME, {
      ...BATCH_RULES,
      concurrency: 1,
      bytesOf: () => 0,
      ...rules,
      send: (batch) => sendCalls(rules, batch.name, batch.openCalls(), calls.closing),
      admit: (bytes) => {
        calls.throwIfClosed()
        if (bytes > 0) backlog?.add(bytes)
      },
      ended: (bytes) => backlog?.remove(bytes),
    })
  }
}

/** Sends calls in one statement, and again as long as that has no effect and a caller waits. */
export async function sendCalls<Item, Answer>(
  rules: StatementRules<Item, Answer>,
  name: string,
  all: readonly BatchedCall<Item, Answer>[],
  closing: AbortSignal,
): Promise<void> {
  for (let calls = all; ;) {
    calls = calls.filter((call) => !call.isOver && rules.takeOver?.(name, call) !== true)
    if (calls.length === 0) return
    for (const call of calls) call.mayHaveHappened = rules.isWrite
    try {
      const answers = await rules.send(
        name,
        calls.map(({ item }) => item),
        closing,
      )
      for (const [at, call] of calls.entries()) {
        const answer = answers[at]
        if (answer === undefined || answer instanceof TroupeError) call.reject(answer)
        else call.resolve(answer)
      }
    } catch (error) {
      if (!closing.aborted && isRetryable(error)) {
        for (const call of calls) call.noteFailure(error, false)
        if (isHeldUp(error)) await rules.whenFree?.()
        else await pauseUnlessAborted(REAL_TIME, withJitter(PAUSE_MS, REAL_TIME.random), closing)
        continue
      }
      if (!closing.aborted && calls.length > 1 && isTroupeError(error, 'TOO_LARGE', 'MIGRATED', 'INTERNAL')) {
        // Send each item again by itself, so that only the one that the server refuses is rejected.
        for (const call of calls) call.mayHaveHappened = false
        for (const call of calls) await sendCalls(rules, name, [call], closing)
      } else for (const call of calls) call.reject(error)
    }
    return
  }
}
