import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import type { Troupe } from '../../src/entry/index.ts'
import { IS_CAMPAIGN, sizeOf } from '../campaign.ts'
import { audit, forEach, LONG_TIMEOUT, type Order, ordering, orderOf } from './order-books.ts'
import { until } from './os-process.ts'
import { groundsOf, NAMES, Site } from './site.ts'

const ORDERS = Array.from({ length: sizeOf('orders', 176) }, (_, number) => orderOf(number))

type Disturbance = (site: Site) => Promise<void>

function kill(...names: readonly string[]): Disturbance {
  return (site) => site.kill(names).then(() => site.start(names))
}

function suspend(name: string, seconds: number): Disturbance {
  return (site) => site.suspend(name, 1000 * seconds)
}

function killServer(seconds: number): Disturbance {
  return (site) => site.killServer(1000 * seconds)
}

/** Replaces one program after the other, so that two releases run side by side. */
function deploy(release: number): Disturbance[] {
  return NAMES.map((name) => async (site) => {
    site.words = [`${release}`]
    const { code, stderr } = await site.program(name).end('SIGTERM')
    if (code !== 0) throw new Error(`${name} has not closed in good order: ${stderr.slice(-4000)}`)
    await site.start([name])
  })
}

const FAULTS = [
  kill('n1'),
  suspend('n2', 1),
  kill('n3'),
  suspend('n1', 5),
  kill('n2'),
  suspend('n3', 15),
  kill(...NAMES),
]
const SERVER_FAULTS = [killServer(0), killServer(3), (site: Site) => site.suspendServer(12_000), killServer(15)]

function disturbancesOf({ server }: Site): readonly Disturbance[] {
  if (IS_CAMPAIGN) {
    const faults = server === undefined ? FAULTS : [...SERVER_FAULTS, ...FAULTS]
    return [...faults, ...deploy(2), ...faults, ...deploy(3), ...faults]
  }
  return server === undefined
    ? [kill('n1'), ...deploy(2), ...deploy(3), suspend('n2', 3)]
    : [killServer(0), ...deploy(3), killServer(0)]
}

class Customers {
  /** The result of each order or the code of its error, as its customer has seen it. */
  readonly outcomes = new Map<string, string | undefined>()
  started = 0
  readonly #troupe: Troupe

  constructor(troupe: Troupe) {
    this.#troupe = troupe
  }

  /** No call is repeated here: each must succeed in spite of the faults. */
  async place(order: Order): Promise<void> {
    await this.#troupe.workflow(ordering).start(order, { id: order.id, ...LONG_TIMEOUT })
    this.started++
    if (order.fate !== 'late') await this.finish(order)
  }

  async finish({ id, fate }: Order): Promise<void> {
    const run = this.#troupe.workflow(ordering).run(id)
    if (fate === 'cancelled') {
      // Some orders are cancelled during each of their steps, and some while they wait.
      await sleep(200 * Math.random())
      await run.cancel(LONG_TIMEOUT)
    } else if (fate !== 'forgotten') await run.signal('confirmed', true, LONG_TIMEOUT)
    this.outcomes.set(id, await run.result(LONG_TIMEOUT).catch(({ code, message }) => code ?? message))
  }
}

function outcomeOf({ id, fate }: Order): string {
  if (fate === 'cancelled') return 'CANCELLED'
  if (fate === 'forgotten') return 'TIMEOUT'
  return fate === 'undeliverable' ? 'the address does not exist' : `parcel of ${id}`
}

for (const [ground, where] of groundsOf(['nodes', 'hosts'])) {
  test(
    `each of ${ORDERS.length} orders ends once and the books balance, while nodes are killed, suspended and deployed twice${where}`,
    async () => {
      await using site = await Site.prepare(ground, { file: 'order-node.mjs', ready: 'executes orders' })
      site.words = ['1']
      await site.start()
      const troupe = await site.client()
      const customers = new Customers(troupe)
      const { outcomes } = customers
      const disturbances = disturbancesOf(site)
      const began = performance.now()
      for (const [round, disturb] of disturbances.entries()) {
        const [from = 0, end = 0] = [round, round + 1].map((at) =>
          Math.floor((at * ORDERS.length) / disturbances.length),
        )
        const halfway = until(() => customers.started >= (from + end) / 2, LONG_TIMEOUT.timeout + 100 * (end - from))
        await Promise.all([
          forEach(ORDERS.slice(from, end), (order) => customers.place(order)),
          halfway.then(() => disturb(site)),
        ])
        if (IS_CAMPAIGN) console.log(`${end} orders after ${Math.round((performance.now() - began) / 1000)} s`)
      }
      const late = ORDERS.filter(({ fate }) => fate === 'late')
      await forEach(late, (order) => customers.finish(order))
      const seconds = Math.round((performance.now() - began) / 1000)

      const { faults, counts } = await audit(troupe, ORDERS)
      const surprises = ORDERS.filter((order) => outcomes.get(order.id) !== outcomeOf(order))
      if (IS_CAMPAIGN) console.log(JSON.stringify({ orders: ORDERS.length, seconds, ...counts, faults: faults.length }))
      expect(surprises.slice(0, 20).map(({ id, fate }) => `${id} (${fate}): ${outcomes.get(id)}`)).toEqual([])
      expect(faults.slice(0, 20)).toEqual([])
      expect(Object.keys(counts)).toEqual(expect.arrayContaining(['version 1', 'version 2']))
      for (const name of NAMES) site.program(name)
    },
    5 * LONG_TIMEOUT.timeout + 100 * ORDERS.length,
  )
}
