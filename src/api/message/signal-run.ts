/** Declares how a commit signals a run. The layer of workflows makes the message. */

import type { Effect } from '../../contract/contract.ts'

/** The definition of a workflow, as far as the sender of a signal needs it. */
export interface SignalledWorkflow<Signals = unknown> {
  /** Tells the definition of a workflow from others. */
  readonly kind: 'workflow'
  /** The name of the workflow. */
  readonly name: string
  /** Carries the types of the signals. */
  readonly signals?: Signals
}

/**
 * Signals the run with this id if the commit succeeds. The signal arrives exactly once, a moment later. If the run has
 * ended or does not exist, the signal becomes a dead letter of the workflow's `queue`.
 *
 * @example
 * await troupe.transaction((t) => {
 *   t.set(payments, id, amount)
 *   t.signalRun(order, id, 'paid', amount)
 * })
 */
export type SignalRun = <
  Signals = Readonly<Record<string, unknown>>,
  Name extends keyof Signals & string = keyof Signals & string,
>(
  workflow: SignalledWorkflow<Signals> | string,
  id: string,
  name: Name,
  ...value: undefined extends Signals[Name] ? [value?: Signals[Name]] : [value: Signals[Name]]
) => void

export type SignalCall = [workflow: SignalledWorkflow | string, id: string, name: string, value?: unknown]

/** Returns the message of a signal, and the size of its value. An asynchronous schema makes the effect a promise. */
export type SignalEffect = (...signal: SignalCall) => {
  readonly effect: Effect | Promise<Effect>
  readonly bytes: number
}
