/**
 * Each order is a run of a workflow. If its replica dies, another one goes on after the last finished step. If a step
 * fails, the earlier ones are undone.
 */

/** @import { RetryPolicy, StepContext, Troupe } from 'troupe' */

import { defineMap, defineWorkflow } from 'troupe'
import * as z from 'zod'
import { FULL_SHELF, Product, stock } from './catalogue.mjs'
import { charge, Refusal, refund } from './partners.mjs'
import { sales } from './report.mjs'

export const Line = Product.extend({ quantity: z.int() })
const Order = z.object({
  id: z.string(),
  placedAt: z.string(),
  lines: z.array(Line),
  cents: z.int(),
  status: z.string(),
})

/** The id of an order is its customer, a slash and its time. So a prefix selects the orders of one customer. */
export const orders = defineMap('orders', { schema: Order })

/** @type {RetryPolicy} */
const retry = (error) => (error instanceof Refusal ? 'reject' : 1000)

export const fulfilment = defineWorkflow(
  'fulfilment',
  async (run, order) => {
    /** @param {string} status */
    const tell = (status) =>
      run.step('tell', ({ set }) => set(orders, order.id, { ...order, status }), { uncancellable: true })

    try {
      await run.step('reserve', (step) => addStock(step, order, -1), {
        retry,
        undo: (_, step) => addStock(step, order, +1),
      })
      await tell('Paying')
      await run.step('charge', ({ idempotencyKey }) => charge(order.cents, idempotencyKey), { retry, undo: refund })
      await tell('Packing')
      await run.sleep('2s')
      await run.step('book', ({ set }) => set(sales, `${new Date().toISOString()} ${order.id}`, order.cents))
      await tell('Shipped')
    } catch (error) {
      await tell(error instanceof Refusal ? error.message : 'Cancelled')
      throw error
    }
  },
  { input: Order, errors: [Refusal] },
)

/**
 * The writes commit together with their step. So no crash repeats them, and two customers never get the same item.
 * @param {StepContext} step @param {z.infer<typeof Order>} order @param {number} sign
 */
async function addStock({ get, set }, { lines }, sign) {
  for (const { sku, name, quantity } of lines) {
    const left = ((await get(stock, sku)) ?? FULL_SHELF) + sign * quantity
    if (left < 0) throw new Refusal(`Not enough ${name}`)
    set(stock, sku, left)
  }
}

/** @param {Troupe} troupe @param {string} customer */
export async function latestOrders(troupe, customer) {
  const latest = []
  for await (const { value } of troupe.map(orders).scan({ prefix: `${customer}/`, reverse: true, limit: 5 }))
    latest.push(value)
  return latest
}
