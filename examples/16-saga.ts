/** The orders of a shop: each is reserved, charged and confirmed in time, or undone (docs/guide/workflows/sagas.md). */

import { defineMap, defineQueue, defineWorkflow, open, type StepContext, type WorkflowRun } from 'troupe'

interface Order {
  readonly item: string
  readonly cents: number
  readonly confirmWithin: number
}

const DAY = 86_400_000
const stock = defineMap<number>('stock')
const parcels = defineQueue<string>('parcels')

/** Stands for a payment provider, which books each idempotency key once. */
const bookings = new Map<string, number>()
function book(cents: number, idempotencyKey: string): number {
  bookings.set(idempotencyKey, cents)
  return cents
}

/** The write commits together with its step, so no crash repeats it. */
async function addStock({ get, set }: StepContext, item: string, count: number): Promise<void> {
  const left = ((await get(stock, item)) ?? 0) + count
  if (left < 0) throw new Error(`${item} is sold out`)
  set(stock, item, left)
}

const order = defineWorkflow('order', async (run: WorkflowRun<{ confirmed: undefined }>, input: Order) => {
  await run.step('reserve', (context) => addStock(context, input.item, -1), {
    maxAttempts: 1,
    undo: (_, context) => addStock(context, input.item, 1),
  })
  await run.step('charge', ({ idempotencyKey }) => book(input.cents, idempotencyKey), {
    undo: (cents, { idempotencyKey }) => book(-cents, idempotencyKey),
  })
  await run.signal('confirmed', { timeout: input.confirmWithin })
  await run.step('ship', ({ emit }) => emit(parcels, input.item))
  return 'shipped'
})

// With `dataDir`, the orders also survive the end of this process.
const troupe = await open({ workflows: [order] })
const orders = troupe.workflow(order)
await troupe.map(stock).set('tea', 10)

const ann = await orders.start({ item: 'tea', cents: 500, confirmWithin: DAY }, { id: 'ann' })
const bob = await orders.start({ item: 'tea', cents: 500, confirmWithin: 200 }, { id: 'bob' })
const eve = await orders.start({ item: 'tea', cents: 500, confirmWithin: DAY }, { id: 'eve' })
const zoe = await orders.start({ item: 'cake', cents: 300, confirmWithin: DAY }, { id: 'zoe' })
await ann.signal('confirmed')
await eve.cancel()

for (const run of [ann, bob, eve, zoe])
  console.log(`${run.id}:`, await run.result().catch((error: Error) => error.message))
const earned = [...bookings.values()].reduce((sum, cents) => sum + cents)
console.log('tea left:', (await troupe.map(stock).get('tea'))?.value, 'and cents earned:', earned)

await troupe.close()
