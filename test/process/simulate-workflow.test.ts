/** `simulateWorkflow` accepts sound workflows, and finds the usual mistakes in others. */

import { randomUUID } from 'node:crypto'
import { setTimeout as realSleep } from 'node:timers/promises'
import { describe, expect, test, vi } from 'vitest'
import {
  defineMap,
  defineQuery,
  defineQueue,
  defineUpdate,
  defineWorkflow,
  type WorkflowRun,
} from '../../src/entry/index.ts'
import { simulateWorkflow } from '../../src/entry/simulation.ts'

const DAY = 86_400_000
const stock = defineMap<number>('stock')
const mails = defineQueue<string>('mails')

const order = defineWorkflow('order', async (run, count: number) => {
  const left = await run.step(
    'reserve',
    async ({ get, set }) => {
      const rest = ((await get(stock, 'tea')) ?? 0) - count
      set(stock, 'tea', rest)
      return rest
    },
    { undo: (rest, { set }) => set(stock, 'tea', rest + count) },
  )
  await run.signal('confirmed', { timeout: DAY })
  await run.step('mail', ({ emit }) => emit(mails, 'thanks'))
  return left
})

async function failureOf(code: (run: WorkflowRun) => Promise<unknown>, prepare = (): unknown => 0): Promise<unknown> {
  const { ok, failure } = await simulateWorkflow(defineWorkflow('w', code), undefined, { prepare })
  expect(ok).toBe(failure === undefined)
  return failure
}

describe('a sound workflow', () => {
  test('an order that is confirmed after an hour has the same result after each kill', async () => {
    const found = await simulateWorkflow(order, 2, {
      prepare: (troupe) => troupe.map(stock).set('tea', 5),
      interact: async (run, sleep) => {
        await sleep(DAY / 24)
        await run.signal('confirmed')
        expect(await run.result()).toBe(3)
      },
    })
    expect(found).toMatchObject({ ok: true, failure: undefined, state: 'completed', result: 3 })
    expect(found.kills).toBeGreaterThanOrEqual(9)
  })

  test('a large result reaches the code and its `undo` after each kill', async () => {
    const undone = new Set<number>()
    const agent = defineWorkflow('agent', async (run) => {
      const undo = ({ length }: string): void => void undone.add(length)
      throw new Error(`${(await run.step('think', () => 'x'.repeat(1_200_000), { undo })).length}`)
    })
    const found = await simulateWorkflow(agent, undefined)
    expect(found).toMatchObject({ ok: true, state: 'failed', error: { message: '1200000' } })
    expect([...undone]).toEqual([1_200_000])
  })

  test('an order that times out or is cancelled is undone alike after each kill', async () => {
    expect(await simulateWorkflow(order, 2)).toMatchObject({ ok: true, state: 'failed', error: { code: 'TIMEOUT' } })
    const cancelled = await simulateWorkflow(order, 2, { interact: (run) => run.cancel() })
    expect(cancelled).toMatchObject({ failure: undefined, state: 'cancelled' })
  })

  test('the function of a step runs twice only if the kill comes between it and its commit', async () => {
    const counts: number[] = []
    const once = defineWorkflow('once', (run) => run.step('count', () => void counts.push((counts.pop() ?? 0) + 1)))
    const { ok, kills } = await simulateWorkflow(once, undefined, { prepare: () => counts.push(0) })
    expect([ok, counts.length]).toEqual([true, kills + 2])
    expect(counts.filter((count) => count !== 1)).toEqual([2])
  })

  test('the time, random numbers and keys of runs, children and fresh histories are the same in each round', async () => {
    const facts = (run: WorkflowRun) =>
      run.step('try', ({ attempt, idempotencyKey }) => {
        if (attempt === 1) throw new Error('not yet')
        return [run.id, idempotencyKey]
      })
    const child = defineWorkflow('child', async (run) => [await facts(run), run.uuid(), run.now()], {
      runs: { concurrency: 1 },
    })
    const parent = defineWorkflow('parent', async (run, seen: unknown[]) => {
      const more = [...seen, await run.child(child), run.random()]
      return seen.length === 0 ? run.continueAsNew(more) : more
    })
    expect((await simulateWorkflow(parent, [], { workflows: [child] })).failure).toBeUndefined()
  })

  test('steps may read the clock, draw random numbers and wait in real time, and the code may log the time', async () => {
    const log: Date[] = []
    const failure = await failureOf(async (run) => {
      log.push(new Date())
      const slow = run.step('draw', async () => {
        await realSleep(1)
        return [Date.now(), new Date(), Math.random(), crypto.randomUUID()]
      })
      return Promise.race([slow, run.sleep(1)]).then((won) => won ?? Promise.reject(new Error(String(Math.random()))))
    })
    expect(failure).toBeUndefined()
  })

  test('a step that hangs fails with its timeout in each round', async () => {
    const hang = defineWorkflow('hang', (run) =>
      run.step('wait', () => new Promise(() => {}), { attemptTimeout: 500, maxAttempts: 1 }),
    )
    expect(await simulateWorkflow(hang, undefined)).toMatchObject({ failure: undefined, error: { code: 'TIMEOUT' } })
  })

  test('a simulation works under fake timers, beside another one, and leaves the globals as they were', async () => {
    vi.useFakeTimers()
    try {
      const before = [Date, Math.random, Reflect.get(crypto, 'randomUUID')]
      const both = await Promise.all([simulateWorkflow(order, 1), simulateWorkflow(order, 2)])
      expect(both).toMatchObject([{ ok: true }, { ok: true }])
      expect([Date, Math.random, Reflect.get(crypto, 'randomUUID')]).toEqual(before)
    } finally {
      vi.useRealTimers()
    }
  })
})

describe('a mistake', () => {
  test.each<[string, () => unknown, string]>([
    ['Date.now()', () => Date.now(), 'run.now()'],
    ['new Date()', () => new Date().getHours(), 'run.now()'],
    ['Temporal.Now.instant()', () => Temporal.Now.instant().epochMilliseconds, 'run.now()'],
    ['Temporal.Now.plainTimeISO()', () => Temporal.Now.plainTimeISO('Asia/Tokyo').hour, 'run.now()'],
    ['Math.random()', () => Math.random(), 'run.random()'],
    ['crypto.randomUUID()', () => crypto.randomUUID(), 'run.uuid()'],
  ])('the simulation finds a result that depends on %s, and names the remedy', async (called, read, remedy) => {
    const failure = await failureOf(async (run) => [read(), await run.step('one', () => 1)])
    expect(failure).toMatch(/^after a kill .*, the end of run 'simulated' of workflow 'w' is completed with/)
    expect(failure).toContain(`The code calls \`${called}\` outside a step: use \`${remedy}\`.`)
  })

  test('the simulation finds a sleep whose end depends on Date.now()', async () => {
    expect(await failureOf((run) => run.sleep(new Date(Date.now() + DAY)))).toMatch(/ends after \d+ ms.*Date\.now/)
  })

  test('the simulation finds steps that depend on Math.random(), and names both', async () => {
    const failure = await failureOf(async (run) => {
      for (let left = 3; left > 0; left--) await run.step(Math.random() < 0.5 ? 'heads' : 'tails', () => 1)
    })
    expect(failure).toMatch(/step '(heads|tails)'.*step '(heads|tails)'.*Math\.random/)
  })

  test('the simulation finds a variable of the module, also one that the test resets', async () => {
    let count = 0
    const code = async (run: WorkflowRun) => [++count, await run.step('one', () => 1)]
    expect(await failureOf(code)).toMatch(/^in a second round without a kill.*variable of a module/)
    expect(await failureOf(code, () => (count = 0))).toMatch(/^after a kill.*variable of a module/)
  })

  test('the simulation finds a variable that a step sets', async () => {
    const failure = await failureOf(async (run) => {
      let price = 0
      await run.step('ask', () => {
        price = 7
      })
      await run.step('write', ({ set }) => set(stock, 'price', price))
    })
    expect(failure).toMatch(
      /^after a kill after the commit of step 'ask'.*key 'price' of map 'stock' is 0 instead of 7/,
    )
  })

  test('the simulation finds a message that differs', async () => {
    const failure = await failureOf(async (run) => {
      const text = `sent at ${Date.now()}`
      await run.step('mail', ({ emit }) => emit(mails, text))
    })
    expect(failure).toMatch(/the output of step 'mail' .* to queue 'mails' is 'sent at/)
  })

  test('the simulation finds code that awaits something other than the run', async () => {
    const failure = await failureOf(async (run) => {
      await run.step('one', () => 1)
      await realSleep(1)
    })
    expect(failure).toMatch(/is paused: .*awaits something other than the run/)
  })

  test('the simulation finds a step that draws a number from its run', async () => {
    expect(await failureOf((run) => run.step('draw', () => run.random()))).toMatch(/`run.random` inside a step/)
  })

  test('the simulation finds a payment without an idempotency key, and accepts one with it', async () => {
    const paid = new Set<unknown>()
    const simulate = (hasKey: boolean) =>
      simulateWorkflow(
        defineWorkflow('pay', (run) => run.step('charge', (step) => void paid.add(hasKey ? step.idempotencyKey : {}))),
        undefined,
        { prepare: () => paid.clear(), observe: () => paid.size },
      )
    expect((await simulate(false)).failure).toMatch(
      /between the function and the commit of step 'charge'.*`observe` is 2 instead of 1.*idempotencyKey/,
    )
    expect((await simulate(true)).failure).toBeUndefined()
  })

  test('the simulation names a step whose result differs even without a kill', async () => {
    expect(await failureOf((run) => run.step('id', () => randomUUID()))).toMatch(/The result of step 'id'.*`prepare`/)
  })

  test('a run that never ends, or has too many steps, is a failure', async () => {
    expect(await failureOf((run) => run.signal('go'))).toMatch(/is waiting for signal 'go'.*`interact`/)
    expect(await failureOf((run) => run.child(order, 1))).toMatch(/is waiting for child 'order'.*`workflows`/)
    const endless = async (run: WorkflowRun) => run.continueAsNew(await run.sleep(1))
    expect(await failureOf(endless)).toMatch(/more than 1000 points/)
  })

  test('an error of a function of the test is a failure, and a malformed option is refused', async () => {
    const { failure } = await simulateWorkflow(order, 1, { interact: () => Promise.reject(new Error('oops')) })
    expect(failure).toBe('`interact` has thrown "oops"')
    for (const options of [{ signals: [] }, { workflows: order }, { workflows: [{ ...order }] }, { observe: 1 }])
      await expect(simulateWorkflow(order, 1, options as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })
})

test.each([
  ['its input', (text: string) => text, /^$/],
  ['the date', () => new Date().toISOString(), /`new Date\(\)` outside a step/],
])('the simulation checks updates, queries, scopes and streams of a handler that uses %s', async (_, noteOf, found) => {
  const [say, said] = [defineUpdate<string, void>('say'), defineQuery<void, string>('said')]
  const chat = defineWorkflow('chat', async (run) => {
    let note = ''
    run.handle(said, () => note)
    run.handle(say, (text) => {
      note = noteOf(text)
    })
    await run.until(() => note !== '')
    await run.scope((part) => part.step('write', ({ write }) => write(note)))
    return note
  })
  const { failure = '' } = await simulateWorkflow(chat, undefined, {
    interact: async (run) => {
      await run.update(say, 'hello')
      expect(await run.query(said)).not.toBe('')
      for await (const { step } of run.stream()) expect(step).toBe('write')
    },
  })
  expect(failure).toMatch(found)
})
