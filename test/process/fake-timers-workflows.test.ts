/** Workflows on the memory driver, under the fake timers of Vitest and of `node:test`. */

import { mock } from 'node:test'
import { setImmediate as realTurn } from 'node:timers/promises'
import { afterEach, expect, test, vi } from 'vitest'
import { defineMap, defineWorkflow, memoryDriver, open } from '../../src/entry/index.ts'

const HOUR = 3_600_000
const DAY = 24 * HOUR
const stock = defineMap<number>('stock')

const hourly = defineWorkflow('hourly', async (run) => {
  let count = 0
  for (let hour = 0; hour < 24; hour++) {
    await run.sleep(HOUR)
    count += await run.step('count', () => 1)
  }
  return count
})
const patient = defineWorkflow('patient', async (run) => {
  await run.step('ask', () => 1)
  return run.signal('confirmed', { timeout: DAY }).catch(() => 'late')
})
const take = defineWorkflow(
  'take',
  (run) => run.step('take', async ({ get, set }) => set(stock, 'tea', ((await get(stock, 'tea')) ?? 0) - 1)),
  { runs: { concurrency: 10 } },
)
const batch = defineWorkflow('batch', async (run, left: number) => {
  await Promise.all(Array.from({ length: 10 }, () => run.child(take)))
  await run.signal('go')
  return left > 1 ? run.continueAsNew(left - 1) : 'done'
})
const workflows = [hourly, patient, take, batch]

afterEach(() => {
  vi.restoreAllMocks()
  vi.useRealTimers()
  mock.timers.reset()
})

test.each(['before', 'after'])(
  'a day passes with few timers, and then the results are there, if the test fakes them %s it opens the Troupe',
  async (when) => {
    if (when === 'before') vi.useFakeTimers()
    await using troupe = await open({ driver: memoryDriver(), workflows })
    if (when === 'after') vi.useFakeTimers()
    const [counting, waiting] = [await troupe.workflow(hourly).start(), await troupe.workflow(patient).start()]
    const early = waiting.result()
    const armed = vi.spyOn(globalThis, 'setTimeout')
    await vi.advanceTimersByTimeAsync(DAY)
    expect([await counting.result(), await early, await waiting.result()]).toEqual([24, 'late', 'late'])
    expect(armed.mock.calls.length).toBeLessThan(500)
  },
)

test.each(['the program that executes it', 'another program'])(
  'a workflow without sleeps ends for %s although nobody advances the time',
  async (caller) => {
    vi.useFakeTimers()
    const driver = memoryDriver()
    await using runner = await open({ driver, workflows })
    await using other = await open({ driver })
    const troupe = caller === 'another program' ? other : runner
    const run = await troupe.workflow(batch).start(2)
    const [result] = await Promise.all([run.result(), run.signal('go'), run.signal('go')])
    expect([result, (await troupe.map(stock).get('tea'))?.value]).toEqual(['done', -20])
    expect(await troupe.workflows.summary()).toMatchObject([{ runs: { completed: 1 } }, { runs: { completed: 20 } }])
    await runner.drain()
  },
)

test('a day passes under the fake timers of node:test', async () => {
  mock.timers.enable({ apis: ['setTimeout', 'Date'], now: Date.now() })
  await using troupe = await open({ driver: memoryDriver(), workflows })
  const run = await troupe.workflow(patient).start()
  await realTurn()
  mock.timers.tick(DAY - 1)
  await realTurn()
  expect(await run.status()).toMatchObject({ state: 'waiting' })
  mock.timers.tick(1)
  expect(await run.result()).toBe('late')
})
