/** Makes calls that may fail because of faults. Any other error fails the simulation. */

import { isTroupeError } from '../../../base/error.ts'

/** Error codes that faults can cause. */
const FAULT_CODES = ['NO_QUORUM', 'OUTCOME_UNKNOWN', 'TIMEOUT', 'UNREACHABLE', 'OVERLOADED'] as const

export type Attempt<Value> =
  | { readonly outcome: 'ok'; readonly value: Value }
  /** The call has failed. `'failed'` means that it certainly had no effect. */
  | { readonly outcome: 'failed' | 'unknown'; readonly code: string }

/** Makes a call, and returns its outcome. Rejects with errors that neither faults can cause nor `codes` names. */
export async function attempt<Value>(call: Promise<Value>, ...codes: readonly string[]): Promise<Attempt<Value>> {
  try {
    return { outcome: 'ok', value: await call }
  } catch (error) {
    if (!isTroupeError(error) || ![...FAULT_CODES, ...codes].includes(error.code)) throw error
    return { outcome: error.outcome === 'failed' ? 'failed' : 'unknown', code: error.code }
  }
}
