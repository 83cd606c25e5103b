/** Decides how long a supervisor waits before it starts a child again. */

import type { Millis } from '../../../base/time.ts'
import type { ExitReason } from '../process/exit-reason.ts'
import type { ChildRules } from './child.ts'

export interface BackOffRules {
  readonly periodMs: Millis
  readonly backOff: (failures: number) => Millis
}

/**
 * Returns the pause after the end of a child. A restart has failed if the child ends by itself within `periodMs`: a
 * function has no start that could fail, and an actor may need its service only after its start.
 */
export function pauseAfterEnd(rules: BackOffRules, child: ChildRules, reason: ExitReason, now: Millis): Millis {
  const hasFailed = child.starts > 1 && reason !== 'killed' && now - child.startedAt < rules.periodMs
  child.failures = hasFailed ? child.failures + 1 : 0
  return hasFailed ? rules.backOff(child.failures) : 0
}
