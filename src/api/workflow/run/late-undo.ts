/** Undoes a step that has finished after a cancellation had abandoned it. Its run may have ended, so it stores nothing there. */

import { pause } from '../../../call/pause.ts'
import { retryDelay } from '../../../call/retry.ts'
import { callKey, callTitle, type NewRecord, type OutcomeType } from '../history/record.ts'
import type { Call, Work } from '../replay/call.ts'
import { type AttemptPorts, StepAttempt } from './attempt.ts'

/** Rejects if all attempts of the `undo` have failed. Resolves with the reason if it has not ended. */
export async function undoLate(ports: AttemptPorts, step: Call, work: Work): Promise<string | undefined> {
  const { parts, log, values } = ports
  const key = callKey('undo', step.count, `${step.name} (late)`)
  const call = { key, kind: 'undo', name: step.name, work, mayHaveBegun: false } as const
  for (let [attempts, spared, rounds] = [0, 0, 0]; !parts.closed.aborted; rounds++) {
    let outcome = undefined as NewRecord<OutcomeType> | undefined
    const alone: AttemptPorts = {
      ...ports,
      log: { head: log.head, history: log.history, isHeld: true },
      change: async () => {},
      isLeaving: () => parts.closed.aborted,
      record: async (record, effects) => {
        if (effects !== undefined) await ports.commitAlone(effects)
        outcome = record
      },
    }
    await new StepAttempt(alone, { ...call, attempts, spared }, work).run()
    if (outcome?.type === 'done') return undefined
    if (outcome?.type === 'failed') throw values.decodeError(outcome.error)
    if (outcome !== undefined) [attempts, spared] = [outcome.attempt, values.sparedOf(outcome.error)]
    await pause(parts, outcome ? outcome.nextAt - parts.engineClock.wallTime() : retryDelay(parts, rounds))
  }
  return `the program has closed before ${callTitle(key)}`
}
