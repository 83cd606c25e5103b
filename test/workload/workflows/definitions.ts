/** The workflows of the workload `workflows`. Each step books a sum, notes that in its run's journal, and emits a receipt. */

import { defineMap, type MapDefinition } from '../../../src/api/data/map/map.ts'
import { defineQueue, type QueueDefinition } from '../../../src/api/message/queue.ts'
import { fixedDelay } from '../../../src/api/message/retry.ts'
import { defineWorkflow } from '../../../src/api/workflow/definition/define.ts'
import type {
  AnySignals,
  StepContext,
  WorkflowDefinition,
  WorkflowRun,
} from '../../../src/api/workflow/definition/workflow.ts'
import type { Millis } from '../../../src/base/time.ts'
import type { ProgramContext } from '../../../src/testing/simulation/cluster/program.ts'
import { EPOCH } from '../../../src/testing/simulation/world/event-queue.ts'
import { type Booking, nameOf, PARCEL_LIMITS, PLANNED, type WorkflowFacts } from '../check/workflows.ts'

export const JOURNALS: MapDefinition<Booking[]> = defineMap('journals')
export const BALANCES: MapDefinition<number> = defineMap('balances')
export const RECEIPTS: QueueDefinition<string> = defineQueue('receipts', { maxAttempts: Number.POSITIVE_INFINITY })

export const ATTEMPTS = 3
const RETRY = fixedDelay(150)
/** How many signals a tally takes with one history. */
const SIGNALS_PER_HISTORY = 3

export interface Order {
  readonly account: string
  readonly price: number
  /** How many attempts of the payment fail. */
  readonly declines: number
  /** How long each attempt of a step takes. */
  readonly workMs: Millis
  readonly sleepMs: Millis
  /** How long the order waits for the signal `confirmed`. */
  readonly timeoutMs: Millis
  /** For each child, whether it fails. */
  readonly parcels: readonly boolean[]
  /** Whether the code throws after its last step. */
  readonly isRefused: boolean
  /** Whether the refund fails as long as there are faults, so that the run is stuck. */
  readonly isRefundBroken: boolean
}

export type OrderWorkflow = WorkflowDefinition<Order, unknown, AnySignals>

interface Parcel extends Pick<Order, 'account' | 'workMs' | 'sleepMs'> {
  readonly isLost: boolean
}

/** The time and the notes of the program that executes a step. */
export type Surroundings = Pick<ProgramContext, 'now' | 'sleep' | 'closing'> & Pick<WorkflowFacts, 'keys'>

interface Details {
  readonly sum?: number
  readonly failures?: number
  readonly isUndoBroken?: boolean
  readonly notBefore?: Millis
}

/** The two workflows that a deploy replaces. Version 2 has a further step. */
export function releaseOf(
  version: number,
  surroundings: Surroundings,
): readonly [order: OrderWorkflow, parcel: WorkflowDefinition] {
  const parcel = parcelOf(surroundings)
  const code = async (run: WorkflowRun, order: Order): Promise<void> => {
    const { account, price, declines, workMs, sleepMs } = order
    const step = stepsOf(run, order, surroundings)
    await step('reserve')
    if (run.version >= 2) await step('screen')
    const payment = { sum: -price, failures: declines, isUndoBroken: order.isRefundBroken }
    await Promise.all([step('charge', payment), step('pack').then(() => step('weigh'))])
    // The name of this step differs if a replay has another winner, time or random number, and that pauses the run.
    const winner = await Promise.race([
      run.signal('hurry').then(() => 'express'),
      run.sleep(sleepMs).then(() => 'post'),
    ])
    await step(`label ${winner} ${run.now() - EPOCH} ${run.uuid().slice(0, 4)}`)
    await run.signal('confirmed', { timeout: order.timeoutMs })
    await Promise.all(order.parcels.map((isLost) => run.child(parcel, { account, workMs, sleepMs, isLost })))
    await step('invoice')
    if (order.isRefused) throw new Error(`${PLANNED} the customer refuses the order`)
  }
  return [defineWorkflow('order', code, { version }), parcel]
}

function parcelOf(surroundings: Surroundings): WorkflowDefinition<Parcel> {
  const code = async (run: WorkflowRun, parcel: Parcel): Promise<void> => {
    const step = stepsOf(run, parcel, surroundings)
    await step('load')
    const notBefore = run.now() - EPOCH + parcel.sleepMs
    await run.sleep(parcel.sleepMs)
    // The wall clock rounds away less than a millisecond.
    await step('deliver', { failures: parcel.isLost ? ATTEMPTS : 0, notBefore: notBefore - 1 })
  }
  return defineWorkflow('parcel', code, {
    key: ({ account }) => account,
    runs: { concurrency: PARCEL_LIMITS.runs, perKey: { concurrency: PARCEL_LIMITS.perKey } },
    steps: { concurrency: PARCEL_LIMITS.steps },
  })
}

/** Books the names that its signals bring, and ends with an empty one. */
export const tally: WorkflowDefinition<void, void, { add: string }> = defineWorkflow(
  'tally',
  async (run: WorkflowRun<{ add: string }>) => {
    for (let count = 0; count < SIGNALS_PER_HISTORY; count++) {
      const step = await run.signal('add')
      if (step === '') return undefined
      const booking = { step, isUndo: false, sum: 1, account: run.id, from: 0, until: 0, notBefore: 0 }
      await run.step('book', (context) => book(context, run.id, booking), { maxAttempts: ATTEMPTS, retry: RETRY })
    }
    return run.continueAsNew(undefined)
  },
)

function stepsOf(
  run: WorkflowRun,
  { account, workMs }: Pick<Order, 'account' | 'workMs'>,
  { now, sleep, closing, keys }: Surroundings,
): (name: string, details?: Details) => Promise<void> {
  return (step, { sum = 0, failures = 0, isUndoBroken = false, notBefore = 0 } = {}) => {
    const work = async (context: StepContext, isUndo: boolean): Promise<void> => {
      const [name, from] = [nameOf(run.id, { step, isUndo }), now()]
      keys.set(name, (keys.get(name) ?? new Set()).add(context.idempotencyKey))
      await sleep(workMs)
      await book(context, run.id, { step, isUndo, sum: isUndo ? -sum : sum, account, from, until: now(), notBefore })
      // The attempt fails after its writes, which must then have no effect.
      if (isUndo ? isUndoBroken && !closing.aborted : context.attempt <= failures)
        throw new Error(`${PLANNED} ${name} fails`)
    }
    const undo = (_: unknown, context: StepContext): Promise<void> => work(context, true)
    return run.step(step, (context) => work(context, false), { maxAttempts: ATTEMPTS, retry: RETRY, undo })
  }
}

async function book({ get, set, emit }: StepContext, id: string, booking: Booking): Promise<void> {
  const { account, sum } = booking
  set(JOURNALS, id, [...((await get(JOURNALS, id)) ?? []), booking])
  if (sum !== 0) set(BALANCES, account, ((await get(BALANCES, account)) ?? 0) + sum)
  emit(RECEIPTS, nameOf(id, booking))
}
