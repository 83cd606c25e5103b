/** The auditor of the workload `workflows`: waits for the end of all runs after the faults, and reads what they have left. */

import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import type { RunStatus, RunSummary } from '../../../src/api/workflow/definition/handle.ts'
import { hasEnded } from '../../../src/api/workflow/history/head.ts'
import { mailOf } from '../../../src/api/workflow/history/mail.ts'
import type { Millis } from '../../../src/base/time.ts'
import type { Program, ProgramContext } from '../../../src/testing/simulation/cluster/program.ts'
import type { WorkflowFacts } from '../check/workflows.ts'
import { type Audited, attempt, auditor, untilEmpty, untilOk } from '../workload.ts'
import { BALANCES, JOURNALS, type Order, RECEIPTS, tally } from './definitions.ts'

export const ACCOUNTS: readonly string[] = ['ann', 'bob', 'cy']
export const TALLIES: readonly string[] = ['tally-1', 'tally-2']
const RETRY_DELAY_MS: Millis = 500
/** How long the auditor looks for the child of a killed run. If its start has waited for a program, it never begins. */
const ORPHAN_MS: Millis = 30_000

export interface Log extends WorkflowFacts, Audited {
  /** The orders whose start was tried, by their ids. */
  readonly orders: Map<string, Order>
  /** A sentence about each run that the auditor waits for. */
  readonly unfinished: Map<string, string>
  readonly faults: string[]
}

export function auditorOf(log: Log): Program {
  const program = auditor(log, (troupe, context) => new Audit(log, troupe, context).run())
  const { receipts } = log
  return {
    ...program,
    run(troupe, context) {
      troupe
        .queue(RECEIPTS)
        .work(({ id, value }) => void receipts.set(value, (receipts.get(value) ?? new Set()).add(id)), {
          concurrency: 32,
        })
      return Promise.race([program.run(troupe, context), watch(log, troupe, context)])
    },
  }
}

/** The code of the workload fits all its histories. A run may be paused only while a program has the older version. */
async function watch({ faults }: Log, troupe: Troupe, { sleep }: ProgramContext): Promise<void> {
  const follow = async (): Promise<void> => {
    for await (const { id, error } of troupe.workflows.watch({ state: 'paused' }))
      if (error?.code !== 'VERSION_SKEW') faults.push(`${id} was paused: ${error?.message}`)
  }
  for (;;) {
    await attempt(follow(), 'COMPACTED')
    await sleep(RETRY_DELAY_MS)
  }
}

class Audit {
  readonly #log: Log
  readonly #troupe: Troupe
  readonly #context: ProgramContext

  constructor(log: Log, troupe: Troupe, context: ProgramContext) {
    this.#log = log
    this.#troupe = troupe
    this.#context = context
  }

  async run(): Promise<void> {
    const { orders, listed, balances } = this.#log
    const troupe = this.#troupe
    await Promise.all([
      ...[...orders].map(([id, order]) => this.#order(id, order)),
      ...TALLIES.map((id) => this.#tally(id)),
    ])
    listed.push(...(await untilOk(this.#context, () => Array.fromAsync(troupe.workflows.list()))))
    for (const { id } of listed)
      if (!this.#log.runs.some((run) => run.id === id))
        this.#log.faults.push(`${id} is listed, but nobody has started it`)
    for (const account of [...ACCOUNTS, ...TALLIES])
      balances.set(account, (await untilOk(this.#context, () => troupe.map(BALANCES).get(account)))?.value ?? 0)
    await untilEmpty(this.#context, () => troupe.queue(RECEIPTS).stats())
  }

  /** Repeats a start that may have failed. Then each order must exist. */
  async #order(id: string, order: Order): Promise<void> {
    const isStarted = this.#log.calls.some((call) => call.id === id && call.outcome === 'ok')
    if (!isStarted) await untilOk(this.#context, () => this.#troupe.workflow('order').start(order, { id }))
    await this.#read('order', id)
  }

  async #tally(id: string): Promise<void> {
    await untilOk(this.#context, () =>
      this.#troupe.workflow(tally).startAndSignal(id, undefined, 'add', '', { deduplicate: 'end' }),
    )
    await this.#read('tally', id)
  }

  /** Reads a run and its children when they have ended. */
  async #read(workflow: string, id: string): Promise<void> {
    const { state, error } = await this.#end(workflow, id)
    const events = await untilOk(this.#context, () => this.#troupe.workflow(workflow).run(id).history())
    const journal = (await untilOk(this.#context, () => this.#troupe.map(JOURNALS).get(id)))?.value ?? []
    this.#log.runs.push({ workflow, id, state, error, events, journal })
    const children = events.filter(({ type }) => type === 'spawn').map(({ value }) => value as RunSummary)
    const read = async (child: RunSummary): Promise<void> => {
      if (state !== 'killed' || (await this.#appears(child))) await this.#read(child.workflow, child.id)
    }
    await Promise.all(children.map(read))
  }

  async #appears({ workflow, id }: RunSummary): Promise<boolean> {
    const { now, sleep } = this.#context
    const [run, mail] = [this.#troupe.workflow(workflow).run(id), this.#troupe.queue(mailOf(workflow))]
    for (const until = now() + ORPHAN_MS; ; await sleep(RETRY_DELAY_MS)) {
      const { waiting, leased } = await untilOk(this.#context, () => mail.stats())
      if ((await untilOk(this.#context, () => run.status())) !== undefined) return true
      // A start that hangs in its queue is no orphan.
      if (now() >= until && waiting + leased === 0) return false
    }
  }

  /** Only reads the run, because a command would wake one that Troupe has forgotten. */
  async #end(workflow: string, id: string): Promise<RunStatus> {
    const { unfinished, orders } = this.#log
    const run = this.#troupe.workflow(workflow).run(id)
    for (;;) {
      const status = await untilOk(this.#context, () => run.status())
      if (status !== undefined && hasEnded(status)) {
        unfinished.delete(id)
        return status
      }
      const reasons = [...(status?.waitsFor ?? []), status?.error?.message ?? []].flat()
      unfinished.set(id, `${id} is ${status?.state ?? 'missing'} [${reasons.join(', ')}]`)
      if (status?.state === 'stuck' && orders.get(id)?.isRefundBroken === true) await attempt(run.resume())
      await this.#context.sleep(RETRY_DELAY_MS)
    }
  }
}
