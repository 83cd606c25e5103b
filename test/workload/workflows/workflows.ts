/**
 * The `workflows` workload: programs place, confirm, cancel and kill orders, and feed tallies. A deploy replaces the
 * programs that execute the orders.
 */

import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import type { RunState } from '../../../src/api/workflow/definition/handle.ts'
import { isTroupeError } from '../../../src/base/error.ts'
import type { SeededRandom } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/time.ts'
import type { Program, ProgramContext } from '../../../src/testing/simulation/cluster/program.ts'
import { checkWorkflows, type RunCall } from '../check/workflows.ts'
import { attempt, type Workload, type WorkloadPorts } from '../workload.ts'
import { ACCOUNTS, auditorOf, type Log, TALLIES } from './audit.ts'
import { ATTEMPTS, type Order, type OrderWorkflow, releaseOf, tally } from './definitions.ts'

const HOSTS = 3
/** The longest pause of a program between two orders, and between two signals for a tally. */
const PAUSE_MS: Millis = 3500
const ACTION_PAUSE_MS: Millis = 500
const CALL = { timeout: 3000 } as const
/** The errors of a call for a run that has not begun yet, or has ended. */
const REFUSALS = ['NOT_FOUND', 'CONFLICT']
const DRAIN_MS: Millis = 5000
/** The faults leave time for no more orders, because the limits let only a few parcels pass at once. */
const MOST_ORDERS = 40

/** A call that any program makes when its time has come. */
interface Action {
  readonly id: string
  readonly type: 'confirmed' | 'hurry' | 'cancel' | 'kill' | 'result'
  readonly due: Millis
}

/** The share of the orders that get each call, and the longest time from their start to that call. */
const ACTIONS: readonly (readonly [Action['type'], number, Millis])[] = [
  ['confirmed', 0.85, 2000],
  ['hurry', 0.4, 1500],
  ['cancel', 0.2, 4000],
  ['kill', 0.08, 4000],
  ['result', 0.5, 1000],
]

export function workflowsWorkload({ scenario, random }: WorkloadPorts): Workload {
  const log: Log = {
    calls: [],
    runs: [],
    listed: [],
    balances: new Map(),
    receipts: new Map(),
    keys: new Map(),
    orders: new Map(),
    unfinished: new Map(),
    faults: [],
    working: new Set(),
    isAudited: false,
  }
  const actions: Action[] = []
  const deployAt = (): Millis => random.next() * scenario.virtualSeconds * 1000
  const hosts = Array.from({ length: HOSTS }, (_, at) => program(`host-${at}`, { log, actions }, deployAt()))
  return {
    programs: [auditorOf(log), ...hosts, program('desk', { log, actions }, undefined)],
    // All nodes must be healed: programs whose nodes cannot reach each other cannot reach each other's runs.
    needsAll: true,
    isDone: () => log.isAudited,
    judge: () => [...log.faults, ...log.unfinished.values(), ...(log.isAudited ? checkWorkflows(log) : [])],
    history: log.calls,
  }
}

interface Shared {
  readonly log: Log
  readonly actions: Action[]
}

/** @param deployAt when the program gets version 2; undefined if it executes no workflow */
function program(name: string, shared: Shared, deployAt: Millis | undefined): Program {
  const { working, keys } = shared.log
  return {
    name,
    workflows: deployAt === undefined ? [] : [tally],
    async run(first, context) {
      const { now, closing, random, sleep } = context
      const versionOf = (): number => (deployAt !== undefined && now() >= deployAt ? 2 : 1)
      working.add(name)
      for (;;) {
        const version = versionOf()
        const release = releaseOf(version, { ...context, keys })
        const troupe = deployAt === undefined ? first : context.open(release)
        const clerk = new Clerk(shared, context, troupe, release[0])
        const repeat = async (act: () => Promise<void>, pauseMs: Millis): Promise<void> => {
          for (; version === versionOf() && !closing.aborted; await sleep(random.next() * pauseMs)) await act()
        }
        await Promise.all([
          repeat(() => clerk.place(), PAUSE_MS),
          repeat(() => clerk.add(first), PAUSE_MS),
          repeat(() => clerk.runActions(), ACTION_PAUSE_MS),
        ])
        if (version === versionOf()) break
        await (random.next() < 0.7 ? troupe.drain({ timeout: DRAIN_MS }) : troupe.close())
      }
      working.delete(name)
    },
  }
}

/** Makes the calls of one release of a program. */
class Clerk {
  readonly #log: Log
  readonly #actions: Action[]
  readonly #context: ProgramContext
  readonly #troupe: Troupe
  readonly #order: OrderWorkflow

  constructor({ log, actions }: Shared, context: ProgramContext, troupe: Troupe, order: OrderWorkflow) {
    this.#log = log
    this.#actions = actions
    this.#context = context
    this.#troupe = troupe
    this.#order = order
  }

  async add(troupe: Troupe): Promise<void> {
    const id = TALLIES[this.#context.random.below(TALLIES.length)] ?? ''
    const value = `#${this.#log.calls.length}`
    await this.#note(
      { id, type: 'add', value },
      troupe.workflow(tally).startAndSignal(id, undefined, 'add', value, CALL),
    )
  }

  async runActions(): Promise<void> {
    const due = this.#actions.filter((action) => action.due <= this.#context.now())
    for (const action of due) this.#actions.splice(this.#actions.indexOf(action), 1)
    await Promise.all(due.map((action) => this.#run(action)))
  }

  async place(): Promise<void> {
    const { now, random } = this.#context
    const { orders } = this.#log
    if (orders.size >= MOST_ORDERS) return
    const [id, order] = [`order-${orders.size}`, drawOrder(random)]
    orders.set(id, order)
    const workflow = this.#troupe.workflow(this.#order)
    const way = random.next()
    if (way < 0.2)
      await this.#note({ id, type: 'start' }, this.#troupe.queue(this.#order.queue).send(order, { key: id, ...CALL }))
    else if (way < 0.6) await this.#note({ id, type: 'start' }, workflow.start(order, { id, ...CALL }))
    else await this.#note({ id, type: 'confirmed' }, workflow.startAndSignal(id, order, 'confirmed', undefined, CALL))
    for (const [type, share, within] of ACTIONS)
      if (random.next() < share) this.#actions.push({ id, type, due: now() + random.next() * within })
  }

  async #run({ id, type }: Action): Promise<void> {
    const run = this.#troupe.workflow(this.#order.name).run(id)
    const typed = this.#troupe.workflow(this.#order).run(id)
    if (type === 'result') void this.#noteEnd(id, run.result())
    else if (type === 'cancel' || type === 'kill') await this.#note({ id, type }, run[type](CALL))
    else await this.#note({ id, type }, (type === 'hurry' ? run : typed).signal(type, undefined, CALL))
  }

  async #note(call: Pick<RunCall, 'id' | 'type' | 'value'>, making: Promise<unknown>): Promise<void> {
    const { now } = this.#context
    const noted: RunCall = { ...call, from: now(), until: Number.POSITIVE_INFINITY, outcome: 'unknown' }
    this.#log.calls.push(noted)
    const made = await attempt(making, ...(call.type === 'start' || call.type === 'add' ? [] : REFUSALS))
    noted.outcome = made.outcome === 'ok' && made.value === false ? 'failed' : made.outcome
    noted.until = now()
  }

  async #noteEnd(id: string, result: Promise<unknown>): Promise<void> {
    const { now } = this.#context
    const from = now()
    const state = await result.then((): RunState => 'completed', stateOf)
    if (state !== undefined) this.#log.calls.push({ id, type: 'result', from, until: now(), outcome: 'ok', state })
  }
}

/** Returns the state in which `result` rejects with this error; undefined if the call itself has failed. */
function stateOf(error: unknown): RunState | undefined {
  if (isTroupeError(error, 'NOT_FOUND', 'CLOSED')) return undefined
  return isTroupeError(error, 'CANCELLED') ? (error.details.state as RunState) : 'failed'
}

function drawOrder(random: SeededRandom): Order {
  return {
    account: ACCOUNTS[random.below(ACCOUNTS.length)] ?? '',
    price: 1 + random.below(100),
    declines: random.next() < 0.6 ? 0 : 1 + random.below(ATTEMPTS),
    workMs: random.next() < 0.5 ? 1 : random.below(300),
    sleepMs: random.below(1000),
    timeoutMs: random.below(6000),
    parcels: Array.from({ length: random.below(4) }, () => random.next() < 0.1),
    isRefused: random.next() < 0.15,
    isRefundBroken: random.next() < 0.1,
  }
}
