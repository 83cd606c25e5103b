/** Runs the conformance suite, and the queue of an example, against a real engine under vitest. */

import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { defineQueue } from '../../src/api/message/queue.ts'
import { fixedDelay } from '../../src/api/message/retry.ts'
import { defineTopic } from '../../src/api/message/topic.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { FacetDriver } from '../../src/contract/contract.ts'
import { open } from '../../src/platform/open.ts'
import type { Lack } from '../../src/testing/conformance/lack.ts'
import { conformance } from '../../src/testing/conformance/suite.ts'
import { until } from '../process/os-process.ts'
import { COMMON_FIELDS, fieldsOn } from './handler-fields.ts'

/** For how long a busy machine may stall a case. */
export const SLACK_MS = 3000
/** The cases that make thousands of calls run alone, because the calls of other cases would wait behind them. */
export const BULKY = /thousands|2,500|MiB/

export interface ConformingEngine {
  /** The driver that all cases share. */
  readonly driver: () => FacetDriver
  readonly connect: () => FacetDriver
  /** The facets, features and optional methods that the engine lacks, beside the `lacks` of its driver. */
  readonly lacked: readonly Lack[]
  /** How long a new worker may take to get a message; default 300 ms, the timeout of the cases. */
  readonly receiveTimeoutMs?: number
}

/**
 * Makes a test of each case: the driver keeps the promise, or the test is skipped, because its engine is known to lack
 * what the case needs. Several cases run at a time, because they mostly wait.
 */
export function conform({ driver, connect, lacked, receiveTimeoutMs = 300 }: ConformingEngine): void {
  for (const [at, { name, run }] of conformance.entries()) {
    test(name, { concurrent: !BULKY.test(name) }, async ({ skip }) => {
      const shared = driver()
      const missing = await run({
        driver: shared,
        name: `case-${at}`,
        connect: async () => connect(),
        sleep: (duration) => sleep(duration === 300 ? receiveTimeoutMs : duration, undefined, { ref: false }),
        slack: SLACK_MS,
      })
      expect([undefined, ...lacked, ...(shared.lacks ?? [])]).toContain(missing)
      skip(missing !== undefined, `${shared.name} has no ${missing}`)
    })
  }
  if (lacked.includes('queues')) return
  test.concurrent('the queue of the example for orders runs on this engine, with its retries', async () => {
    expect(await handleOrders(connect())).toEqual({ ann: [10, 20, 30], failures: [-5, -5, 20] })
  })
  test.concurrent('a handler sees the same fields on this engine as on all others', async () => {
    expect(await fieldsOn(connect())).toStrictEqual(COMMON_FIELDS)
  })
}

const ORDERS = [
  ['ann', 10],
  ['ann', 20],
  ['ann', 30],
  ['bob', -5],
  ['bob', 7],
] as const

/** Returns the totals of ann's orders that were billed, sorted if the engine does not keep the order, and the failed ones. */
async function handleOrders(driver: FacetDriver): Promise<{ readonly ann: number[]; readonly failures: number[] }> {
  const isOrdered = driver.lacks?.includes('queues.order') !== true
  await using troupe = await open({ driver })
  const rules = { order: isOrdered ? 'key' : 'none', maxAttempts: 2, retry: fixedDelay(20) } as const
  const orders = troupe.queue(defineQueue<{ readonly total: number }>('totals', rules))
  for (const [key, total] of ORDERS) await orders.send({ total }, { key })
  const billed: (readonly [customer: string, total: number])[] = []
  const failures: number[] = []
  orders.work(
    ({ key, value, attempt }) => {
      if (value.total < 0) throw new Error('a total is not negative')
      if (value.total === 20 && attempt === 1) throw new Error('a bad moment')
      billed.push([key, value.total])
    },
    { concurrency: 4, onFailure: (_, { value }) => failures.push(value?.total ?? 0) },
  )
  await until(() => billed.length >= 4 && failures.length >= 3)
  const ann = billed.filter(([key]) => key === 'ann').map(([, total]) => total)
  return { ann: isOrdered ? ann : ann.sort((a, b) => a - b), failures: failures.sort((a, b) => a - b) }
}

/** Returns what a group at offset 0 first gets after a loss, what it gets after a reset, and what a new group gets. */
export async function afterFirstLoss(driver: FacetDriver): Promise<readonly unknown[]> {
  await using troupe = (await open({ driver })) as Troupe
  const topic = troupe.topic(defineTopic<number>('shorter', { partitions: 1, maxRecords: 2 }))
  await topic.reset('early', 'earliest')
  for (const value of [0, 1, 2, 3, 4]) await topic.publish(value)
  const first = async (group: string): Promise<unknown> => {
    for await (const { records } of topic.subscribe({ group })) return records[0]?.value
    return undefined
  }
  const told = await first('early').catch(({ code }: { code: string }) => code)
  await topic.reset('early', 'earliest')
  return [told, await first('early'), await first('late')]
}

/** Returns what a group learns that begins at offset 1 of a topic which has kept only the offsets 3 and 4. */
export async function skippedOn(driver: FacetDriver): Promise<readonly unknown[]> {
  await using troupe = (await open({ driver })) as Troupe
  const topic = troupe.topic(defineTopic<number>('short', { partitions: 1, maxRecords: 2 }))
  for (const value of [0, 1, 2, 3, 4]) await topic.publish(value)
  const skipped: unknown[] = []
  const from = { offsets: new Map([[0, 1n]]) }
  for await (const _ of topic.subscribe({ group: 'g', from, onSkipped: (records) => skipped.push(records) })) break
  return skipped
}
