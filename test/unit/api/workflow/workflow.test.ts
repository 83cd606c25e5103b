/** The main paths of workflows, on the memory driver. */

import { beforeEach, expect, test } from 'vitest'
import {
  defineMap,
  defineQueue,
  defineWorkflow,
  fixedDelay,
  TroupeError,
  type WorkflowRun,
} from '../../../../src/entry/index.ts'
import { type EntityWorld, openWorld, replacing } from '../entity/world.ts'

let world: EntityWorld
let done: string[]
beforeEach(() => {
  world = openWorld()
  done = []
})

const order = defineWorkflow('order', async (run, price: number) => {
  const undo = (name: string) => () => void done.push(`undo ${name}`)
  await run.step('reserve', () => void done.push('reserve'), { undo: undo('reserve') })
  const paid = await run.step('charge', () => done.push('charge') && price, { undo: undo('charge') })
  await run.signal('confirmed', { timeout: 10_000 })
  return paid
})

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

test('a run goes on in another program, which repeats no finished step', async () => {
  const first = world.open(order)
  await world.until(first.workflow(order).start(7, { id: 'a' }))
  await world.pass(100)
  expect(await first.workflow(order).run('a').status()).toMatchObject({
    state: 'waiting',
    waitsFor: ["signal 'confirmed'"],
  })
  await first.close()
  const run = world.open(order).workflow(order).run('a')
  await world.until(run.signal('confirmed'))
  expect([await world.until(run.result()), done]).toEqual([7, ['reserve', 'charge']])
})

test('a signal that does not come fails the run, whose steps are undone in reverse order', async () => {
  const first = world.open(order)
  await world.until(first.workflow(order).start(7, { id: 'a' }))
  await world.pass(100)
  await first.close()
  const run = world.open(order).workflow(order).run('a')
  await expect(world.until(run.result())).rejects.toMatchObject({ code: 'TIMEOUT' })
  expect(done).toEqual(['reserve', 'charge', 'undo charge', 'undo reserve'])
})

test('a program without the code starts, signals and lists a run before any program executes it', async () => {
  const client = world.open()
  const run = await world.until(client.workflow(order).startAndSignal('a', 7, 'confirmed'))
  expect(await all(client.workflows.list())).toMatchObject([{ workflow: 'order', id: 'a', state: 'queued' }])
  expect(await world.until(client.workflows.summary())).toMatchObject([{ programs: 0, runs: { queued: 1 } }])
  world.open(order)
  expect(await world.until(run.result())).toBe(7)
})

test('a cancelled run is undone, and a killed one is not', async () => {
  const orders = world.open(order).workflow(order)
  const [cancelled, killed] = await world.until(Promise.all([orders.start(1), orders.start(2)]))
  await world.pass(100)
  done = []
  await world.until(Promise.all([cancelled.cancel(), killed.kill()]))
  await expect(world.until(cancelled.result())).rejects.toMatchObject({ details: { state: 'cancelled' } })
  await expect(world.until(killed.result())).rejects.toMatchObject({ details: { state: 'killed' } })
  expect(done).toEqual(['undo charge', 'undo reserve'])
})

test('the writes of a step commit with its result, and those of a failed attempt do not', async () => {
  const stock = defineMap<number>('stock')
  const take = defineWorkflow('take', (run) =>
    run.step(
      'take',
      async ({ get, set, attempt }) => {
        set(stock, 'a', ((await get(stock, 'a')) ?? 0) - 1)
        if (attempt === 1) throw new Error('not yet')
      },
      { retry: fixedDelay(10) },
    ),
  )
  const troupe = world.open(take)
  await world.until(Promise.all(Array.from({ length: 20 }, async () => (await troupe.workflow(take).start()).result())))
  expect(await troupe.map(stock).get('a')).toMatchObject({ value: -20 })
})

test('changed code pauses a run, which goes on after the fix', async () => {
  const first = world.open(order)
  await world.until(first.workflow(order).start(7, { id: 'a' }))
  await world.pass(100)
  await first.close()
  const changed = defineWorkflow('order', (run) => run.step('check', () => 1))
  const second = world.open(changed)
  await world.until(second.workflow(order).run('a').signal('confirmed'))
  await world.pass(100)
  expect(await second.workflow(order).run('a').status()).toMatchObject({
    state: 'paused',
    error: { code: 'DIVERGED', message: expect.stringMatching(/step 'reserve'.*step 'check'/) },
  })
  await second.close()
  expect(await world.until(world.open(order).workflow(order).run('a').result())).toBe(7)
})

test('a parent gets the results of its children, within the limits of their runs', async () => {
  let [busy, most] = [0, 0]
  const work = async (number: number): Promise<number> => {
    most = Math.max(most, ++busy)
    await world.sleep(50)
    busy--
    return 2 * number
  }
  const double = defineWorkflow('double', (run, number: number) => run.step('work', () => work(number)), {
    runs: { concurrency: 2 },
  })
  const sum = defineWorkflow('sum', (run) => Promise.all([1, 2, 3, 4, 5].map((each) => run.child(double, each))))
  const run = await world.until(world.open(sum, double).workflow(sum).start())
  expect([await world.until(run.result()), most]).toEqual([[2, 4, 6, 8, 10], 2])
})

test('a run with a fresh history keeps its id and its unread signals', async () => {
  const adder = defineWorkflow('adder', async (run: WorkflowRun<{ add: number }>, total: number) => {
    const next = total + (await run.signal('add'))
    return next < 6 ? run.continueAsNew(next) : next
  })
  const run = await world.until(world.open(adder).workflow(adder).start(0))
  await world.until(Promise.all([1, 2, 3].map((each) => run.signal('add', each))))
  expect(await world.until(run.result())).toBe(6)
})

test('a history of many pages is replayed and forked', { tags: 'long' }, async () => {
  const long = defineWorkflow('long', async (run) => {
    let sum = 0
    for (let at = 0; at < 300; at++) sum += await run.step('add', () => done.push('add') && at)
    await run.sleep(1000)
    return sum
  })
  const first = world.open(long)
  await world.until(first.workflow(long).start(undefined, { id: 'a' }))
  await world.pass(100)
  await first.close()
  const run = world.open(long).workflow(long).run('a')
  expect([await world.until(run.result()), done.length]).toEqual([44_850, 300])
  const fork = await world.until(run.fork({ from: 'add', count: 291 }))
  expect([await world.until(fork.result()), done.length]).toEqual([44_850, 310])
})

test('a message that a handler emits starts a run', async () => {
  const placed = defineQueue<number>('placed')
  const troupe = world.open(order)
  troupe.queue(placed).work(({ value }, { emit }) => emit(order.queue, value, { key: 'a' }))
  await troupe.queue(placed).send(7)
  await world.pass(100)
  expect(await troupe.workflow(order).run('a').status()).toMatchObject({ state: 'waiting', steps: 2 })
})

test('code that awaits something other than the run is paused', async () => {
  const stray = defineWorkflow('stray', () => world.sleep(10))
  const run = await world.until(world.open(stray).workflow(stray).start())
  await world.pass(100)
  expect(await run.status()).toMatchObject({ state: 'paused', error: { code: 'DIVERGED' } })
})

test('a tool that reads runs of unknown workflows sets up nothing for their names', async () => {
  let asked = 0
  const tool = openWorld(({ transactions }) => {
    const shards: typeof transactions.shards = (...given) => {
      asked++
      return transactions.shards(...given)
    }
    return { transactions: replacing(transactions, { shards }) }
  }).open()
  expect([await tool.workflow('unknown').run('a').status(), asked]).toEqual([undefined, 0])
})

test('a start succeeds within its timeout, although each commit takes five seconds', async () => {
  const slow: EntityWorld = openWorld(({ transactions }) => {
    const commit: typeof transactions.commit = async (place, effects, options) => {
      const { timeout = 10_000 } = options
      await slow.sleep(Math.min(timeout, 5000))
      if (timeout < 5000) throw new TroupeError('TIMEOUT', 'the engine is slow')
      return transactions.commit(place, effects, options)
    }
    return { transactions: replacing(transactions, { commit }) }
  })
  const run = await slow.until(slow.open().workflow(order).start(7, { timeout: 60_000 }))
  expect(await run.status()).toMatchObject({ state: 'queued' })
})
