/**
 * The `transaction` workload: handlers of orders set a map entry, emit messages to queues in the same and in other
 * shards, and publish a record, all with one acknowledgement.
 */

import { defineMap } from '../../src/api/data/map/map.ts'
import { defineQueue, type QueueMessage } from '../../src/api/message/queue.ts'
import { fixedDelay } from '../../src/api/message/retry.ts'
import { defineTopic } from '../../src/api/message/topic.ts'
import type { HandlerContext } from '../../src/api/message/worker/handler.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { Millis } from '../../src/base/time.ts'
import type { Program, ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import type { Coverage } from '../../src/testing/simulation/world/coverage.ts'
import { checkTransactions, type OrderRecord, type TransactionEvent } from './check/transaction.ts'
import { attempt, auditor, producer, type Workload, type WorkloadPorts } from './workload.ts'

const CUSTOMERS = 2
const WORKERS = 2
/** The number of programs that collect effects: one uses a single node and the other connects to each leader. */
const COLLECTORS = 2
const CALL_MS: Millis = 5000
const PAUSE_MS: Millis = 150

interface Order {
  readonly order: string
}

interface Emission extends Order {
  readonly run: string
}

const manyAttempts = { lease: 2000, maxAttempts: 1000 }
const orders = defineQueue<Order>('orders', { placement: 'shop', lease: 2000, maxAttempts: 30, retry: fixedDelay(100) })
/** A map that is in the same shard as the order. */
const ledger = defineMap<Emission>('ledger', { placement: 'shop' })
const letters = defineQueue<Emission>('letters', { ...manyAttempts, placement: 'shop' })
/** A queue that is in another shard than the order, as a rule, so that messages go through the outbox. */
const invoices = defineQueue<Emission>('invoices', manyAttempts)
const events = defineTopic<Emission>('events', { partitions: 3 })
const PLACES = ['letters', 'invoices', 'events']

export function transactionWorkload({ coverage }: WorkloadPorts): Workload {
  const log = new TransactionLog(coverage)
  return {
    programs: [
      auditorOf(log),
      ...Array.from({ length: CUSTOMERS }, (_, at) => customerOf(`customer-${at}`, log)),
      ...Array.from({ length: WORKERS }, (_, at) => workerOf(`worker-${at}`, log)),
      ...Array.from({ length: COLLECTORS }, (_, at) => collectorOf(`collector-${at}`, log)),
    ],
    isDone: () => log.isAudited,
    judge: () => checkTransactions(log.history, PLACES),
    history: log.history,
  }
}

class TransactionLog {
  readonly history: TransactionEvent[] = []
  /** The names of customer programs that have not finished. */
  readonly working: Set<string> = new Set()
  readonly orders: Set<string> = new Set()
  isAudited = false
  readonly #coverage: Coverage
  readonly #emitted = new Set<string>()

  constructor(coverage: Coverage) {
    this.#coverage = coverage
  }

  ordered(order: string): OrderRecord {
    const record: OrderRecord = { type: 'order', order, outcome: 'unknown' }
    this.orders.add(order)
    this.history.push(record)
    return record
  }

  emitted(place: string, id: string, { order, run }: Emission): void {
    this.#emitted.add(`${place} ${order}`)
    this.history.push({ type: 'emission', place, id, order, run })
  }

  hasEmitted(order: string): boolean {
    return PLACES.every((place) => this.#emitted.has(`${place} ${order}`))
  }

  failed(run: string): void {
    this.#coverage.reached('handler-failed')
    this.history.push({ type: 'failed-run', run })
  }
}

function customerOf(name: string, log: TransactionLog): Program {
  return producer(name, {
    working: log.working,
    pauseMs: PAUSE_MS,
    make: (context, number, troupe) => order(`${context.name}.${number}`, troupe, log),
  })
}

async function order(name: string, troupe: Troupe, log: TransactionLog): Promise<boolean> {
  const record = log.ordered(name)
  const sent = await attempt(troupe.queue(orders).send({ order: name }, { key: name, timeout: CALL_MS }))
  record.outcome = sent.outcome
  return sent.outcome === 'ok'
}

function workerOf(name: string, log: TransactionLog): Program {
  return {
    name,
    async run(troupe, context) {
      const { ending, random, sleep } = context
      let runs = 0
      const handler = (message: QueueMessage<Order>, handling: HandlerContext): Promise<void> =>
        handle(message, handling, { run: `${context.name}/${++runs}`, context, log })
      while (!ending.aborted) {
        const worker = troupe.queue(orders).work(handler, { concurrency: 4, signal: ending })
        await Promise.race([sleep(1000 + random.below(10_000)), worker.ended])
        if (random.next() < 0.5 && !ending.aborted) await worker.drain({ timeout: 1000 })
        await worker.close()
      }
    },
  }
}

interface Run {
  readonly run: string
  readonly context: ProgramContext
  readonly log: TransactionLog
}

/** Handles an order. Some runs fail before, between or after their effects. */
async function handle(
  { value: { order: name } }: QueueMessage<Order>,
  handling: HandlerContext,
  { run, context, log }: Run,
): Promise<void> {
  const { random, sleep, closing } = context
  const emission = { order: name, run }
  const failsAt = closing.aborted ? 9 : random.below(12)
  const steps = [
    () => handling.set(ledger, name, emission),
    () => handling.emit(letters, emission, { key: name }),
    () => handling.emit(invoices, emission, { key: `customer of ${name}` }),
    () => handling.publish(events, emission, { key: name }),
  ]
  for (const [at, step] of steps.entries()) {
    if (at === failsAt) {
      log.failed(run)
      throw new Error(`${run} fails`)
    }
    step()
    if (random.next() < 0.2) await sleep(random.below(100))
  }
  // Work for a while, sometimes longer than the lease, which the worker extends meanwhile.
  if (failsAt === 5) await sleep(random.below(4000))
  if (failsAt === 6) await attempt(handling.commit(), 'FENCED', 'LEASE_LOST')
}

/** Creates the program that receives and records everything that handlers emitted. */
function collectorOf(name: string, log: TransactionLog): Program {
  return {
    name,
    async run(troupe, { ending }) {
      const work = (place: string, queue: typeof letters): Promise<void> => {
        const worker = troupe
          .queue(queue)
          .work(({ id, value }) => log.emitted(place, id, value), { concurrency: 4, signal: ending })
        return worker.ended
      }
      await Promise.all([work('letters', letters), work('invoices', invoices), follow(troupe, ending, log)])
    },
  }
}

async function follow(troupe: Troupe, ending: AbortSignal, log: TransactionLog): Promise<void> {
  try {
    for await (const { records } of troupe.topic(events).subscribe({ from: 'earliest', signal: ending })) {
      for (const { partition, offset, value } of records) log.emitted('events', `${partition}:${offset}`, value)
    }
  } catch (error) {
    if (!ending.aborted) throw error
  }
}

/**
 * Creates the program that waits after the faults until all effects of all orders have arrived, and records the map
 * entries.
 */
function auditorOf(log: TransactionLog): Program {
  return auditor(log, async (troupe, context) => {
    for (let number = 0; !(await order(`probe.${number}`, troupe, log)); number++);
    const dead = await untilOk(context, () => drained(troupe))
    for (const name of dead) log.history.push({ type: 'dead', order: name })
    const left = await readLedger(log.orders, troupe, context, log)
    // Allow time for duplicates, and for sends of unknown outcome that still happen.
    await context.sleep(3000)
    await untilOk(context, () => drained(troupe))
    await readLedger(left, troupe, context, log)
  })
}

/** Records the map entries of orders, and waits for their other effects. Resolves to the orders without an entry. */
async function readLedger(
  names: Iterable<string>,
  troupe: Troupe,
  context: ProgramContext,
  log: TransactionLog,
): Promise<readonly string[]> {
  const left: string[] = []
  for (const name of names) {
    const found = await untilOk(context, () => troupe.map(ledger).get(name, { timeout: CALL_MS }))
    log.history.push({ type: 'entry', order: name, run: found?.value.run })
    if (found === undefined) left.push(name)
    else while (!log.hasEmitted(name)) await context.sleep(200)
  }
  return left
}

/** Returns the orders that have become dead letters, once the queue is empty. Rejects with `NotYet` before that. */
async function drained(troupe: Troupe): Promise<readonly string[]> {
  const queue = troupe.queue(orders)
  const { waiting, delayed, leased } = await queue.stats({ timeout: CALL_MS })
  if (waiting + delayed + leased > 0) throw new NotYet()
  const dead: string[] = []
  for await (const { value } of queue.deadLetters({ limit: 100_000, timeout: CALL_MS }))
    dead.push((value as Order).order)
  return dead
}

class NotYet extends Error {}

async function untilOk<Value>({ sleep }: ProgramContext, call: () => Promise<Value>): Promise<Value> {
  for (;;) {
    try {
      const made = await attempt(call())
      if (made.outcome === 'ok') return made.value
    } catch (error) {
      if (!(error instanceof NotYet)) throw error
    }
    await sleep(200)
  }
}
