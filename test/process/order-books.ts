/** Makes up the orders that `order-node.mjs` executes, and audits the traces that they leave in a cluster. */

import { required } from '../../src/base/assert.ts'
import { defineMap, defineQueue, defineWorkflow, type RunState, type Troupe } from '../../src/entry/index.ts'
import { until } from './os-process.ts'

/** The state in which an order with each fate must end. A `late` order is confirmed after all deploys. */
const ENDS = {
  confirmed: 'completed',
  late: 'completed',
  retried: 'completed',
  undeliverable: 'failed',
  forgotten: 'failed',
  cancelled: 'cancelled',
} as const
type Fate = keyof typeof ENDS
const FATES = [...Object.keys(ENDS), ...Array(5).fill('confirmed')] as Fate[]
const UNDO: Readonly<Record<string, string>> = { reserve: 'release', charge: 'refund', pack: 'unpack' }
export const LONG_TIMEOUT = { timeout: 180_000 }

export interface Order {
  readonly id: string
  readonly fate: Fate
  readonly product: number
  readonly customer: number
  readonly count: number
  readonly price: number
}

/** Clients need only the name and the types of this workflow. */
export const ordering = defineWorkflow('order', async (_run, _order: Order) => '')
const accounts = defineMap<number>('accounts')
const journals = defineMap<string[]>('journals')
const receipts = defineQueue<{ readonly id: string; readonly step: string }>('receipts')

/** Orders share products and customers, so that their steps conflict. */
export function orderOf(number: number): Order {
  const fate = required(FATES[number % FATES.length], 'a fate')
  const [product, customer] = [(number >> 1) % 499, number % 1009]
  return { id: `order-${number}`, fate, product, customer, count: 1 + (number % 3), price: 100 + (number % 97) }
}

/** Calls `work` for each item, with many calls in flight. */
export async function forEach<Item>(items: readonly Item[], work: (item: Item) => Promise<void>): Promise<void> {
  const left = items.values()
  const worker = async (): Promise<void> => {
    for (const item of left) await work(item)
  }
  await Promise.all(Array.from({ length: 128 }, worker))
}

export interface Audit {
  readonly faults: readonly string[]
  /** The number of orders in each state, with each version, and of events that show that a fault has hit a run. */
  readonly counts: Readonly<Record<string, number>>
}

/** Compares the runs, journals, receipts and accounts of a cluster with the orders, which have all ended. */
export async function audit(troupe: Troupe, orders: readonly Order[]): Promise<Audit> {
  const faults: string[] = []
  const counts: Record<string, number> = {}
  const compare = (what: string, found: unknown, expected: unknown): void => {
    const [is, should] = [found, expected].map((value) => JSON.stringify(value))
    if (is !== should) faults.push(`${what}: expected ${should}, found ${is}`)
  }
  const listed = await listedStates(troupe)
  const received = await receivedSteps(troupe)
  await forEach(orders, async ({ id, fate }) => {
    const run = troupe.workflow(ordering).run(id)
    const [status, history, stored] = await Promise.all([
      run.status(LONG_TIMEOUT),
      run.history(LONG_TIMEOUT),
      troupe.map(journals).get(id, LONG_TIMEOUT),
    ])
    const journal = stored?.value ?? []
    const types = history.map(({ type }) => type)
    const bounds = types.filter((type) => type === 'start' || type === 'end')
    compare(`the state of ${id}`, status?.state, ENDS[fate])
    compare(`the list's rows of ${id}`, listed.get(id), [ENDS[fate]])
    compare(`the starts and ends of ${id}`, bounds, ['start', 'end'])
    compare(`the journal of ${id}`, journal, stepsOf(fate, status?.version, journal.length))
    compare(`the receipts of ${id}`, (received.get(id) ?? []).toSorted(), journal.toSorted())
    const recoveries = types.filter((type) => type === 'recovered')
    for (const name of [ENDS[fate], `version ${status?.version}`, ...recoveries]) counts[name] = (counts[name] ?? 0) + 1
  })
  compare('the number of listed runs', listed.size, orders.length)
  await forEach([...balancesAfter(orders)], async ([account, balance]) =>
    compare(`the account '${account}'`, (await troupe.map(accounts).get(account, LONG_TIMEOUT))?.value ?? 0, balance),
  )
  return { faults, counts }
}

/** A cancellation can come after any step. So the length of the journal says how many steps must be undone. */
function stepsOf(fate: Fate, version: number | undefined, length: number): string[] {
  const steps = version === 2 ? ['reserve', 'charge', 'pack'] : ['reserve', 'charge']
  if (ENDS[fate] === 'completed') return [...steps, 'ship']
  const done = fate === 'cancelled' ? steps.slice(0, Math.ceil(length / 2)) : steps
  return [...done, ...done.toReversed().map((step) => required(UNDO[step], 'an undo'))]
}

/** Each account begins at 0. Only completed orders change it, and no goods stay held. */
function balancesAfter(orders: readonly Order[]): Map<string, number> {
  const balances = new Map<string, number>()
  for (const { fate, product, customer, count, price } of orders) {
    const changes = {
      [`shelf ${product}`]: -count,
      [`held ${product}`]: 0,
      [`home ${customer}`]: count,
      [`wallet ${customer}`]: -price,
      [`till ${product}`]: price,
    }
    for (const [account, change] of Object.entries(changes))
      balances.set(account, (balances.get(account) ?? 0) + (ENDS[fate] === 'completed' ? change : 0))
  }
  return balances
}

async function listedStates(troupe: Troupe): Promise<Map<string, RunState[]>> {
  const states = new Map<string, RunState[]>()
  for await (const { id, state } of troupe.workflows.list(LONG_TIMEOUT))
    states.set(id, [...(states.get(id) ?? []), state])
  return states
}

/** Empties the queue of receipts. A receipt that is delivered again has the same id, and counts once. */
async function receivedSteps(troupe: Troupe): Promise<Map<string, string[]>> {
  const queue = troupe.queue(receipts)
  const seen = new Set<string>()
  const steps = new Map<string, string[]>()
  // A message may arrive a moment after its commit, and the journals say how many there must be.
  let noted = 0
  for await (const { value } of troupe.map(journals).scan()) noted += value.length
  queue.work(
    ({ id, value }) => {
      if (!seen.has(id)) steps.set(value.id, [...(steps.get(value.id) ?? []), value.step])
      seen.add(id)
    },
    { concurrency: 256 },
  )
  await until(async () => {
    const { waiting, leased } = await queue.stats(LONG_TIMEOUT)
    return waiting + leased === 0 && seen.size >= noted
  }, LONG_TIMEOUT.timeout + noted)
  return steps
}
