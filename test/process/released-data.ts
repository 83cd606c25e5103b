/** The kinds of data that versions 0.2.0 to 0.5.0 have added, as the archives in test/fixture have them. */

import { expect } from 'vitest'
import {
  crdt,
  defineEntity,
  defineMap,
  defineQuery,
  defineQueue,
  defineUpdate,
  defineWorkflow,
  type MapDefinition,
  type Troupe,
} from '../../src/entry/index.ts'

/** The lifetime of keys, histories and runs in the archives. */
const NINE_YEARS = 9 * 365 * 86_400_000

const basket = defineEntity('basket', {
  state: () => ({ items: [] as string[] }),
  handlers: { remind: () => {} },
  queries: { items: (self) => self.state.items },
})
const account = defineEntity('account', {
  state: () => ({ balance: 0 }),
  apply: (state, event: { readonly by: number }) => ({ balance: state.balance + event.by }),
  handlers: {},
  queries: { balance: (self) => self.state.balance },
})

/** The steps of workflows that this process has executed. */
const executed: string[] = []
const kept = { retention: NINE_YEARS }
const double = defineWorkflow('double', (run, n: number) => run.step('double', () => n * 2), kept)
const order = defineWorkflow(
  'order',
  async (run, n: number) => {
    const noting = <Value>(step: string, value: Value): Value => {
      executed.push(`${run.id} ${step}`)
      return value
    }
    const undo = (): void => noting('undo', undefined)
    const { at } = await run.step('reserve', () => noting('reserve', { at: new Date(n) }), { undo })
    const doubled = await run.child(double, n)
    run.progress('waiting')
    const answer = await Promise.race([run.signal('confirmed'), run.sleep(NINE_YEARS)])
    if (answer === 'no') throw new Error('refused')
    const parcel = [at.getTime(), doubled, answer, await run.signal('early')]
    return run.step('ship', () => noting('ship', parcel))
  },
  kept,
)

const add = defineUpdate<number, number>('add')
const total = defineQuery<void, number>('total')
const helper = defineWorkflow('helper', (run) => run.signal('word'), kept)
const shopping = defineWorkflow(
  'basket',
  async (run) => {
    const note = (step: string): void => void executed.push(`${run.id} ${step}`)
    let sum = 0
    run.handle(add, async (n) => {
      const price = await run.step('price', () => n * 10)
      sum += price
      return sum
    })
    run.handle(total, () => sum)
    await run.step('greet', () => note('greet'))
    const early = await Promise.race([run.signal('closed'), run.sleep(50).then(() => 'slept')])
    const child = run.spawn(helper)
    const hold = run.scope(async (run) => {
      await run.step('hold', () => note('hold'), { undo: () => note('undo') })
      run.progress('waiting')
      return run.signal('never')
    })
    const held = hold.catch(({ code }) => code)
    const word = await run.signal('closed')
    hold.cancel()
    await child.signal('word', word)
    await run.step('part', ({ write }) => write('bye'))
    return [early, sum, await held, await child]
  },
  kept,
)

const contract = defineWorkflow(
  'contract',
  async (run) => {
    const text = await run.step('draft', (): string => {
      throw new Error('a finished step has run again')
    })
    const both = (scope: typeof run) => Promise.all([scope.signal('legal'), scope.signal('finance')])
    const first = await run.race({ approved: both, reminded: run.signal('remind') })
    const early = await Promise.race([run.signal('note'), run.sleep(50).then(() => 'slept')])
    run.progress('waiting')
    const second = await run.race({ approved: both, late: run.sleep(NINE_YEARS) })
    const terms = [text.length, first.name, early, second.value, await run.signal('note')]
    return run.step('sign', () => terms)
  },
  kept,
)

/** The options with which a program runs the entities and workflows of the archives. */
export const CODE = { entities: [basket, account], workflows: [order, double, helper, shopping, contract] } as const

async function valuesOf(troupe: Troupe, map: MapDefinition<unknown>): Promise<unknown[]> {
  return (await Array.fromAsync(troupe.map(map).scan())).map(({ value }) => value)
}

const upTo = (count: number): number[] => Array.from({ length: count }, (_, n) => n)

/** Checks the kinds of maps, the entities and the flow that came with 0.2.0. */
export async function expectDataOfSecond(troupe: Troupe): Promise<void> {
  expect(await valuesOf(troupe, defineMap('events', { sharding: 'range' }))).toEqual(upTo(300))
  expect(await valuesOf(troupe, defineMap('visits', { sharding: 'hash-range' }))).toEqual(upTo(300))
  expect(await valuesOf(troupe, defineMap('carts', { sharding: 'directory' }))).toHaveLength(40)
  // A map of another kind with the same name is another map.
  expect(await valuesOf(troupe, defineMap('events'))).toEqual(['hash'])
  expect(await Array.fromAsync(troupe.map(defineMap('flags', { consensus: 'paxos' })).scan())).toHaveLength(19)
  const online = troupe.map(defineMap('online', { consistency: 'eventual', merge: 'last-writer-wins' }))
  expect(await Array.fromAsync(online.scan())).toHaveLength(49)
  const notes = troupe.map(defineMap<string>('notes', { consistency: 'eventual', merge: 'keep-both' }))
  expect((await notes.get('todo'))?.values.toSorted()).toEqual(['milk', 'tea'])
  const merge = crdt.object({ title: crdt.register<string>(), likes: crdt.counter(), tags: crdt.set<string>() })
  const post = await troupe.map(defineMap('posts', { consistency: 'eventual', merge })).get('first')
  expect(post?.value).toMatchObject({ title: 'Hello', likes: 21 })
  await expectEntitiesAndFlow(troupe)
}

export async function expectEntitiesAndFlow(troupe: Troupe): Promise<void> {
  expect(await troupe.entity(basket, 'basket-3').items()).toEqual(['sku-3', 'sku-13', 'sku-23'])
  expect(await troupe.queue(basket.timers).stats()).toMatchObject({ delayed: 10 })
  expect(await troupe.entity(account, 'ann').balance()).toBe((250 * 251) / 2)
  troupe.queue(defineQueue<number>('pages')).work(({ value }, context) => context.result(value * 10))
  const results = await new Promise((resolve) => {
    troupe.queue(defineQueue('books')).work(async (_, context) => resolve(await context.children()))
  })
  expect(results).toEqual([10, 20, 30])
}

/** Checks the expiring keys, counters, transactions, rate limit, history and workflows that came with 0.3.0. */
export async function expectDataOfThird(troupe: Troupe): Promise<void> {
  const sessions = await Array.fromAsync(troupe.map(defineMap('sessions', { ttl: NINE_YEARS })).scan())
  expect(sessions).toHaveLength(30)
  expect(sessions.filter(({ ttl = Number.POSITIVE_INFINITY }) => ttl < NINE_YEARS)).toHaveLength(20)
  const stock = troupe.map(defineMap<number>('stock'))
  expect(await stock.increment('tea')).toMatchObject({ value: 211 })
  expect(await Array.fromAsync(stock.scan({ prefix: 'item-' }))).toHaveLength(20)
  expect(await valuesOf(troupe, defineMap('ledger', { sharding: 'range' }))).toEqual([190])
  expect(await troupe.rateLimit('logins', { limit: 1, per: NINE_YEARS }).take('ann')).toMatchObject({ allowed: false })
  const reports = troupe.queue(defineQueue('reports', { history: { maxMessages: 100, retention: NINE_YEARS } }))
  expect(
    (await Array.fromAsync(reports.history())).map(({ result }) => result).sort((a, b) => Number(a) - Number(b)),
  ).toEqual([1, 2, 3, 4, 5])

  executed.length = 0
  const orders = troupe.workflow(order)
  expect(await orders.run('order-1').result()).toEqual([1, 2, 'yes', 'kept'])
  await orders.run('order-2').signal('confirmed', 'late')
  expect(await orders.run('order-2').result()).toEqual([2, 4, 'late', 'kept'])
  await orders.run('order-3').signal('confirmed', 'no')
  await expect(orders.run('order-3').result()).rejects.toThrow('refused')
  expect(executed).toEqual(['order-2 ship', 'order-3 undo'])
}

/** Checks the values as JSON, and the updates, queries, scopes, streams and labels that came with 0.4.0. */
export async function expectDataOfFourth(troupe: Troupe): Promise<void> {
  expect(await valuesOf(troupe, defineMap('links', { values: 'json' }))).toEqual([{ to: 'https://example.com/' }])
  executed.length = 0
  const [finished, waiting] = [troupe.workflow(shopping).run('basket-1'), troupe.workflow(shopping).run('basket-2')]
  expect(await finished.result()).toEqual(['slept', 30, 'CANCELLED', 'done'])
  expect([await finished.query(total), await waiting.query(total)]).toEqual([30, 30])
  expect([await waiting.update(add, 1, { deduplicate: 'add-1' }), await waiting.update(add, 3)]).toEqual([10, 60])
  await waiting.signal('closed', 'late')
  expect(await waiting.result()).toEqual(['slept', 60, 'CANCELLED', 'late'])
  expect(executed).toEqual(['basket-2 undo'])
  for (const run of [finished, waiting])
    expect((await Array.fromAsync(run.stream())).map(({ value }) => value)).toEqual(['good', 'day', 'bye'])
  expect(await Array.fromAsync(troupe.workflows.list({ labels: { customer: 'ann' } }))).toHaveLength(2)
}

/** Checks the large results, races, and limits and holds of keys that came with 0.5.0. */
export async function expectDataOfFifth(troupe: Troupe): Promise<void> {
  const termsWith = (word: string): unknown[] => [3_000_000, 'reminded', 'slept', ['yes from legal', word], 'kept']
  expect(await troupe.workflow(contract).run('contract-1').result()).toEqual(termsWith('yes'))
  const waiting = troupe.workflow(contract).run('contract-2')
  await waiting.signal('finance', 'late')
  expect(await waiting.result()).toEqual(termsWith('late'))

  const prompts = troupe.queue(defineQueue('prompts', { perKey: { limit: 3 } }))
  const { waiting: ready, delayed } = await prompts.stats({ key: 'held' })
  expect(ready + delayed).toBe(3)
  await expect(prompts.send(3, { key: 'held' })).rejects.toMatchObject({ code: 'FULL' })
}
