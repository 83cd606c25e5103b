/** The cost of a step, in calls of the driver and in bytes, early and late in a long run. */

import { expect, test } from 'vitest'
import { defineWorkflow } from '../../../../src/entry/index.ts'
import { openWorld } from '../entity/world.ts'

const STEPS = 10_000
/** Some steps also move records to a page. So each figure covers this many steps. */
const WINDOW = 1000

interface Cost {
  calls: number
  bytes: number
}

function bytesIn(value: unknown): number {
  if (value instanceof Uint8Array || typeof value === 'string') return value.length
  const isData = Array.isArray(value) || (value instanceof Object && value.constructor === Object)
  return isData ? Object.values(value).reduce((sum: number, part) => sum + bytesIn(part), 0) : 0
}

/** The same facet of a driver, which adds its calls, and the bytes of their arguments and results, to `cost`. */
function counted<Facet extends object>(facet: Facet, cost: Cost): Facet {
  return new Proxy(facet, {
    get(target, name): unknown {
      const method: unknown = Reflect.get(target, name, target)
      if (typeof method !== 'function') return method
      return (...given: unknown[]): unknown => {
        const result: unknown = method.apply(target, given)
        cost.calls++
        cost.bytes += bytesIn(given)
        if (!(result instanceof Promise)) return result
        return result.then((value: unknown) => {
          cost.bytes += bytesIn(value)
          return value
        })
      }
    },
  })
}

test.for([
  { kind: 'that never waits', sleepEvery: Number.POSITIVE_INFINITY },
  { kind: 'that sleeps now and then', sleepEvery: 50 },
])('step 10,000 of a run $kind needs as many calls and bytes as step 10', { tags: 'long' }, async ({ sleepEvery }) => {
  const cost: Cost = { calls: 0, bytes: 0 }
  const world = openWorld(({ maps, transactions, queues }) => ({
    maps: counted(maps, cost),
    transactions: counted(transactions, cost),
    queues: counted(queues, cost),
  }))
  const before: Cost[] = []
  let executions = 0
  const counting = defineWorkflow('counting', async (run) => {
    executions++
    for (let step = 1; step <= STEPS; step++) {
      await run.step('count', () => {
        before[step] = { ...cost }
      })
      if (step % sleepEvery === 0) await run.sleep(10_000)
    }
  })
  const run = await world.until(world.open(counting).workflow(counting).start(undefined))
  await world.until(run.result())

  const from = (step: number, unit: keyof Cost) => Number(before[step + WINDOW]?.[unit]) - Number(before[step]?.[unit])
  expect(from(10, 'calls')).toBeGreaterThanOrEqual(WINDOW)
  expect(from(STEPS - WINDOW, 'calls')).toBeLessThan(1.05 * from(10, 'calls'))
  expect(from(STEPS - WINDOW, 'bytes')).toBeLessThan(1.1 * from(10, 'bytes'))
  expect(executions).toBe(1)
})
