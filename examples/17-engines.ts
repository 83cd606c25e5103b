/**
 * One application for every engine: orders pass a queue, a workflow, an entity and a topic
 * (docs/guide/engines/migrate.md). Its environment chooses the engine:
 *
 *   (nothing, or TROUPE_CONNECT)          Troupe's own
 *   DATABASE_URL                          PostgreSQL
 *   DATABASE_URL and KAFKA_BROKERS        PostgreSQL, with the topic in Kafka
 *
 * It places orders until there are ORDERS of them, and ends when all are delivered.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { defineEntity, defineMap, defineQueue, defineTopic, defineWorkflow, open } from 'troupe'
import { kafka } from 'troupe/kafka'
import { postgres } from 'troupe/postgres'

const totals = defineMap<number>('totals')
const placedAt = defineMap<number>('placed-at')
const packed = defineMap<number>('packed')
const delivered = defineMap<number>('delivered')
const reported = defineMap<number>('reported')
const orders = defineQueue<string>('orders')
const reports = defineQueue<string>('reports')
const deliveries = defineTopic<string>('deliveries', { partitions: 6 })

const parcel = defineEntity('parcel', {
  state: () => ({ isShipped: false }),
  handlers: {
    ship: (self) => {
      if (!self.state.isShipped) self.setTimer('arrive', { delay: '300ms' })
      self.state.isShipped = true
    },
    arrive: (self) => self.publish(deliveries, self.id, { key: self.id }),
  },
})

const fulfil = defineWorkflow('fulfil', async (run, order: string) => {
  await run.step('pack', async ({ get, set }) => set(packed, order, ((await get(packed, order)) ?? 0) + 1))
  await run.sleep('300ms')
  await run.step('ship', async (): Promise<void> => (await opened).entity(parcel, order).ship())
})

const { DATABASE_URL, KAFKA_BROKERS, ORDERS = '20' } = process.env
const program = { entities: [parcel], workflows: [fulfil], waitForCluster: '10m' } as const
const drivers = KAFKA_BROKERS === undefined ? {} : { drivers: { topics: kafka({ brokers: KAFKA_BROKERS }) } }
const opened =
  DATABASE_URL === undefined ? open(program) : open({ ...program, driver: postgres(DATABASE_URL), ...drivers })
const troupe = await opened

troupe.queue(orders).work(({ value }, { emit }) => emit(fulfil.queue, value, { key: value }))

await troupe.schedule(reports, 'beat', { every: '1s' }, { value: 'short' })
troupe.queue(reports).work(async ({ headers }, { set }) => {
  const firing = headers['troupe-firing'] ?? ''
  set(reported, firing, ((await troupe.map(reported).get(firing))?.value ?? 0) + 1)
})

const books = new AbortController()

/** Books the deliveries. A group may get a record twice, so it only sets keys. */
async function book(): Promise<void> {
  const batches = troupe.topic(deliveries).subscribe({ group: 'books', autoCommit: true, signal: books.signal })
  try {
    for await (const { records } of batches) {
      await Promise.all(records.map(({ value }) => troupe.map(delivered).set(value, 1)))
    }
  } catch (error) {
    if (!books.signal.aborted) throw error
  }
}

/** Places the next order, unless there are enough. Resolves with the number of orders. */
function place(): Promise<number> {
  return troupe.transaction(
    async (t) => {
      const count = (await t.get(totals, 'orders')) ?? 0
      if (count >= Number(ORDERS)) return count
      t.set(totals, 'orders', count + 1)
      t.set(placedAt, `order-${count + 1}`, Date.now())
      t.emit(orders, `order-${count + 1}`)
      return count + 1
    },
    { timeout: '1m' },
  )
}

async function sumOf(map: typeof packed): Promise<number> {
  let sum = 0
  for await (const { value } of troupe.map(map).scan()) sum += value
  return sum
}

async function sell(): Promise<void> {
  let placed = await place()
  for (; placed < Number(ORDERS); placed = await place()) await sleep(20)
  while ((await sumOf(delivered)) < placed || (await sumOf(reported)) === 0) await sleep(100)
  console.log(`placed ${placed}, packed ${await sumOf(packed)}, delivered ${await sumOf(delivered)}`)
  books.abort()
}

await Promise.all([book(), sell()])
await troupe.close()
