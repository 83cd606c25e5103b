/** The types of workflows. The compiler checks these tests; the functions in them are not called. */

import { expectTypeOf, test } from 'vitest'
import * as z from 'zod'
import {
  defineQuery,
  defineUpdate,
  defineWorkflow,
  memoryDriver,
  open,
  type RunHandle,
  type StepContext,
  type Transaction,
  type Troupe,
  type WorkflowDefinition,
  type WorkflowRun,
} from '../../src/entry/index.ts'
import { postgres } from '../../src/entry/postgres.ts'
import { redis } from '../../src/entry/redis.ts'

interface Order {
  readonly item: string
  readonly kind: 'gift' | 'plain'
}
interface Held {
  readonly parcel: number
}
interface Payment {
  readonly receipt: string
}
interface Signals {
  readonly paid: number
  readonly confirmed: undefined
}
type ResultOf<Definition> = Definition extends WorkflowDefinition<unknown, infer Result> ? Result : never

const DAY = 86_400_000
const stock = { reserve: async (_order: Order): Promise<Held> => ({ parcel: 1 }), release: async (_held: Held) => {} }
const pay = async (_order: Order, receipt: string): Promise<Payment> => ({ receipt })
const refund = async (_payment: Payment): Promise<void> => {}
const tea: Order = { item: 'tea', kind: 'plain' }
const Digits = z.string().transform(Number)

const order = defineWorkflow('order', async (run, input: Order) => {
  const held = await run.step('reserve', () => stock.reserve(input), { undo: (held) => stock.release(held) })
  await run.step('charge', ({ idempotencyKey }) => pay(input, idempotencyKey), { maxAttempts: 5, undo: refund })
  await run.signal('confirmed', { timeout: DAY })
  return held.parcel
})
const annotated = defineWorkflow('annotated', (run: WorkflowRun<Signals>) => run.signal('paid'))
const checked = defineWorkflow('checked', async (run, count) => count + (await run.signal('paid')), {
  input: Digits,
  signals: { paid: Digits, confirmed: true },
  key: (count) => count.toFixed(),
})

test('the input and the result of a workflow without schemas come from its function', () => {
  expectTypeOf(async () => {
    const troupe = await open({ dataDir: './data', workflows: [order] })
    const started = await troupe.workflow(order).start(tea, { id: 'order-7' })
    await started.signal('confirmed')
    // @ts-expect-error the order lacks its kind
    await troupe.workflow(order).start({ item: 'tea' })
    // @ts-expect-error the workflow needs an input
    await troupe.workflow(order).start()
    return started.result()
  }).returns.resolves.toEqualTypeOf<number>()
})

test('a step resolves with the result of its function, which is also the first argument of its `undo`', () => {
  const later: PromiseLike<Held> = stock.reserve(tea)
  expectTypeOf(async ({ step }: WorkflowRun) => {
    await step('a', ({ attempt }) => attempt, { undo: (result) => expectTypeOf(result).toEqualTypeOf<number>() })
    // @ts-expect-error the first argument is the result, and not the context
    await step('b', () => 1, { undo: ({ idempotencyKey }: StepContext) => idempotencyKey })
    // @ts-expect-error the step returns no payment
    await step('c', ({ attempt }) => attempt, { undo: refund })
    return [
      await step('d', () => later),
      await step('e', ({ idempotencyKey }) => pay(tea, idempotencyKey), { undo: (_value: unknown) => {} }),
      await step('f', ({ attempt }) => ({ receipt: '', attempt }), { undo: refund }),
    ] as const
  }).returns.resolves.toEqualTypeOf<readonly [Held, Payment, { receipt: string; attempt: number }]>()
})

test('an annotated `run` gives the names and values of signals to senders', () => {
  expectTypeOf(async (troupe: Troupe) => {
    const started = await troupe.workflow(annotated).start()
    await started.signal('confirmed')
    await started.signal('paid', 7, { deduplicate: 'a' })
    // @ts-expect-error no signal has this name
    await started.signal('payed', 7)
    // @ts-expect-error the value is a number
    await started.signal('paid', '7')
    // @ts-expect-error the signal needs a value
    await started.signal('paid')
    // @ts-expect-error the value is a number
    await troupe.workflow(annotated).startAndSignal('a', undefined, 'paid', '7')
    return started.fork({ from: 'a' })
  }).returns.resolves.toEqualTypeOf<RunHandle<number, Signals>>()
})

test('callers pass the inputs of schemas, and the code gets their outputs', () => {
  expectTypeOf(async (troupe: Troupe) => {
    const started = await troupe.workflow(checked).startAndSignal('a', '1', 'paid', '2')
    await started.signal('confirmed')
    // @ts-expect-error the schema takes a string
    await troupe.workflow(checked).start(1)
    // @ts-expect-error the schema takes a string
    await started.signal('paid', 2)
    // @ts-expect-error no signal has this name
    await started.signal('payed', '2')
    return started.result()
  }).returns.resolves.toEqualTypeOf<number>()
})

test('schemas and annotations can be mixed', () => {
  const withInput = defineWorkflow('a', async (run: WorkflowRun<Signals>, n) => n + (await run.signal('paid')), {
    input: Digits,
  })
  const withSignals = defineWorkflow(
    'b',
    async (run, { item }: Order) => {
      // @ts-expect-error no signal has this name
      await run.signal('payed')
      return item.repeat(await run.signal('paid'))
    },
    { signals: { paid: Digits }, key: ({ item }) => item },
  )
  const withAnySignals = defineWorkflow('c', (run, n) => run.signal(n.toFixed()), { input: Digits })
  expectTypeOf(withInput).toEqualTypeOf<WorkflowDefinition<string, number, Signals>>()
  expectTypeOf(withSignals).toEqualTypeOf<WorkflowDefinition<Order, string, { readonly paid: string }>>()
  expectTypeOf(withAnySignals).toEqualTypeOf<WorkflowDefinition<string, unknown, Readonly<Record<string, unknown>>>>()
})

test('an annotated `key` may take less than the input, and nothing else', () => {
  const key = ({ item }: { readonly item: string }): string => item
  const plain = defineWorkflow('a', async (run, { kind }: Order) => run.id + kind, { key })
  const signalled = defineWorkflow('b', async (run, { kind }: Order) => run.id + kind, { key, signals: { paid: true } })
  // @ts-expect-error a number has no item
  defineWorkflow('c', async (run, count: number) => run.id.repeat(count), { key })
  expectTypeOf(plain.queue).toEqualTypeOf(order.queue)
  expectTypeOf(signalled.queue).toEqualTypeOf(order.queue)
})

test('the result has the type that the code returns, because the schema of the result only checks it', () => {
  const sent = defineWorkflow('a', async (run) => run.id, { result: Digits })
  expectTypeOf<ResultOf<typeof sent>>().toEqualTypeOf<string>()
})

test('a child takes the input of its workflow, and gives its result', () => {
  expectTypeOf(async ({ child, detach }: WorkflowRun) => {
    // @ts-expect-error the order lacks its kind
    await child(order, { item: 'tea' })
    // @ts-expect-error the workflow needs an input
    await child(order)
    // @ts-expect-error the schema takes a string
    await detach(checked, 1)
    return Promise.all([child(order, tea, { id: 'a' }), child(checked, '1'), child(annotated), detach(annotated)])
  }).returns.resolves.toEqualTypeOf<[number, number, number, string]>()
})

test('a workflow can be its own child if its result or its definition is annotated', () => {
  const one = defineWorkflow('one', async (run, n: number): Promise<number> => (n > 0 ? run.child(one, n - 1) : 0))
  const two: WorkflowDefinition<number, number> = defineWorkflow('two', async (run, n) =>
    n > 0 ? run.child(two, n - 1) : 0,
  )
  expectTypeOf<ResultOf<typeof one | typeof two>>().toEqualTypeOf<number>()
})

test('`continueAsNew` takes the input of a start, and is no part of the result', () => {
  const plain = defineWorkflow('a', async (run, { item }: Order) => {
    // @ts-expect-error the order lacks its kind
    if (item === '') return run.continueAsNew({ item })
    return item === 'tea' ? run.continueAsNew({ item, kind: 'gift' }) : item
  })
  const signalled = defineWorkflow('b', async (run: WorkflowRun<Signals, Order>, { item }: Order) =>
    item === 'tea' ? run.continueAsNew({ item, kind: 'gift' }) : item,
  )
  // @ts-expect-error the schema gets the next input, so it is a string
  defineWorkflow('c', async (run, n) => (n > 0 ? n : run.continueAsNew(1)), { input: Digits })
  const endless = defineWorkflow('d', async (run, n) => run.continueAsNew(String(n + 1)), { input: Digits })
  const silent = defineWorkflow('e', async (run) => (run.random() < 0.5 ? run.continueAsNew() : undefined))
  expectTypeOf<ResultOf<typeof plain | typeof signalled>>().toEqualTypeOf<string>()
  expectTypeOf<ResultOf<typeof endless>>().toBeNever()
  expectTypeOf<ResultOf<typeof silent>>().toBeUndefined()
})

test('a helper that takes any `run` takes that of each workflow', () => {
  const rest = (run: WorkflowRun): Promise<void> => run.sleep(DAY)
  const first = defineWorkflow('a', (run: WorkflowRun<{ paid: number }>, _order: Order) => rest(run))
  const second = defineWorkflow('b', (run) => rest(run), { input: Digits, signals: { paid: Digits } })
  expectTypeOf<ResultOf<typeof first | typeof second>>().toBeVoid()
})

test('definitions with any types fit `open`, schedules and `emit`, which check the input', () => {
  expectTypeOf(async ({ emit }: Transaction) => {
    const troupe = await open({ driver: memoryDriver(), workflows: [order, annotated, checked] })
    await troupe.schedule(order.queue, 'a', { every: DAY }, { value: tea })
    await troupe.schedule(annotated.queue, 'b', { every: DAY }, { value: undefined })
    // @ts-expect-error the input is an order
    await troupe.schedule(order.queue, 'c', { every: DAY }, { value: 7 })
    emit(checked.queue, '1', { key: 'a' })
    // @ts-expect-error the schema takes a string
    emit(checked.queue, 1)
    return troupe.workflow('order').run('a').result()
  }).returns.resolves.toBeUnknown()
})

test('a Troupe on an engine that cannot run workflows lacks their calls', () => {
  const onPostgres = () => open({ driver: postgres('postgres://127.0.0.1/shop') })
  const onRedis = () => open({ driver: redis('redis://127.0.0.1') })
  type Calls = 'map' | 'workflow' | 'workflows'
  expectTypeOf<Extract<keyof Awaited<ReturnType<typeof onRedis>>, Calls>>().toEqualTypeOf<'map'>()
  expectTypeOf<Extract<keyof Awaited<ReturnType<typeof onPostgres>>, Calls>>().toEqualTypeOf<Calls>()
})

class Money {
  readonly #currency = 'eur'
  readonly cents: number = 1
  format(): string {
    return `${this.cents} ${this.#currency}`
  }
}
type Json = string | number | null | Json[] | { [name: string]: Json }

test('the result of a step has the type of its copy', () => {
  const code = async (run: WorkflowRun, order: Order, json: Json, pair: [Date, Map<string, Order[]>]) => {
    expectTypeOf(await run.step('a', () => order)).toEqualTypeOf<Order>()
    expectTypeOf(await run.step('a', () => json)).toEqualTypeOf<Json>()
    expectTypeOf(await run.step('a', () => pair)).toEqualTypeOf(pair)
    expectTypeOf(await run.step('a', () => Buffer.alloc(1))).toEqualTypeOf<Uint8Array>()
    const rows = await run.step('a', () => Object.assign([order], { count: 1 }))
    expectTypeOf(rows.map(({ item }) => item)).toEqualTypeOf<string[]>()
    const { file, prices } = await run.step('a', () => ({ file: Buffer.alloc(1), prices: [new Money()] }))
    expectTypeOf(file).toEqualTypeOf<Uint8Array>()
    expectTypeOf(prices.map(({ cents }) => cents)).toEqualTypeOf<number[]>()
    // @ts-expect-error The copy has no methods.
    prices[0]?.format()
  }
  expectTypeOf(code).toBeFunction()
})

test('generic helpers, and code that only passes an instance on, compile as they did with version 0.3.0', () => {
  const durable = <Value>(run: WorkflowRun, work: () => Promise<Value>, undo: (value: Value) => void): Promise<Value> =>
    run.step('a', work, { undo: (value) => undo(value) })
  const priceOf = (run: WorkflowRun): Promise<Money> =>
    run.step('a', () => new Money(), { undo: (price: Money) => price.cents })
  const kindOf = (run: WorkflowRun): Promise<Order> => run.step('a', () => ({ item: 'tea', kind: 'gift' }))
  const idOf = async <Row extends { id: string }>(run: WorkflowRun, row: Row): Promise<string> =>
    (await run.step('a', () => row)).id
  const rowsOf = async <Row>(run: WorkflowRun, rows: Row[]): Promise<Row[]> =>
    (await run.step('a', () => ({ rows }))).rows.map((row) => row)
  expectTypeOf([rowsOf, durable, priceOf, kindOf, idOf]).toBeArray()
})

test('updates, queries, waits and signals to other runs are typed', () => {
  const [add, total] = [defineUpdate<Order, number>('add'), defineQuery<void, number>('total')]
  const child = defineWorkflow('child', (run: WorkflowRun<{ go: number }>, _name: string) => run.signal('go'))
  const code = async (run: WorkflowRun<{ paid: number }>, handle: RunHandle, order: Order) => {
    run.handle(add, async ({ item }) => item.length)
    // @ts-expect-error A query is synchronous.
    run.handle(total, async () => 1)
    expectTypeOf([await handle.update(add, order), await handle.query(total)]).toEqualTypeOf<number[]>()
    // @ts-expect-error The input is missing.
    await handle.update(add)
    expectTypeOf(await run.signal('paid', { timeout: 1, otherwise: undefined })).toEqualTypeOf<number | undefined>()
    await run.send({ workflow: child, id: 'a' }, 'go', 1)
    // @ts-expect-error The signal needs a number.
    await run.spawn(child, '').signal('go', '1')
  }
  expectTypeOf(code).toBeFunction()
})
