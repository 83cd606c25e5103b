import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { defineQueue, type QueueDefinition, type SendOptions, type Troupe } from '../../src/entry/index.ts'
import { IS_CAMPAIGN, sizeOf } from '../campaign.ts'
import { ProcessCluster } from './cluster.ts'
import { until } from './os-process.ts'

/** The number of messages of the large tenant. */
const CROWD = sizeOf('fairness', 30_000)
const BATCH = 1000
const TIMEOUT_MS = 60_000 + CROWD / 5
/**
 * The limit for a tenant with few messages. It is strict only in the campaign, which has a machine without other load.
 */
const MOST_MS = IS_CAMPAIGN ? 1000 : TIMEOUT_MS
const report = IS_CAMPAIGN ? (facts: object) => console.log(JSON.stringify(facts)) : () => {}
const FEW = 10

let cluster: ProcessCluster
let client: Troupe
beforeAll(async () => {
  cluster = await ProcessCluster.start()
  client = await cluster.client()
})
afterAll(() => cluster.close())

/** Sends `CROWD` messages before any worker starts. */
async function crowd(queue: QueueDefinition<string>, options: SendOptions): Promise<void> {
  let left = CROWD
  const batches = async (): Promise<void> => {
    while (left > 0) {
      const count = Math.min(BATCH, left)
      left -= count
      await client.queue(queue).sendAll(Array<string>(count).fill('crowd'), { timeout: TIMEOUT_MS, ...options })
    }
  }
  await Promise.all([batches(), batches(), batches()])
  expect((await client.queue(queue).stats()).waiting).toBe(CROWD)
}

describe.each([
  ['keys in order', { order: 'key' }],
  ['messages in any order', { order: 'none' }],
  ['a tenth of the weight', { order: 'none', perKey: { weights: { A: 10 } } }],
] as const)('fair sharing of a queue with %s', (name, options) => {
  const queueName = `tenants-${name.replaceAll(' ', '-')}`
  const jobs = defineQueue<string>(queueName, { single: true, limit: 2 * CROWD, ...options })

  test(
    `ten messages of one tenant are handled while ${CROWD} messages of another tenant still wait`,
    async () => {
      await crowd(jobs, { key: 'A' })
      const done: string[] = []
      const worker = client.queue(jobs).work(({ key }) => void done.push(key), { concurrency: 4 })
      await until(() => done.length > 100)
      const began = performance.now()
      const workedBefore = done.length
      await client.queue(jobs).sendAll(Array<string>(FEW).fill('few'), { key: 'B' })
      await until(() => done.filter((key) => key === 'B').length === FEW)
      const took = performance.now() - began
      const waiting = CROWD + FEW - done.length
      await worker.close()
      await client.queue(jobs).purge()
      report({ crowd: CROWD, tookMs: took, ofTheOther: done.length - workedBefore - FEW, waiting })
      expect(waiting).toBeGreaterThan(0)
      expect(took).toBeLessThan(MOST_MS)
    },
    TIMEOUT_MS,
  )
})

describe('ten messages of high priority', () => {
  const jobs = defineQueue<string>('priorities', { single: true, limit: 2 * CROWD, order: 'none' })

  test(
    `ten messages of high priority overtake ${CROWD} of low priority, which still get at least 1% of the work`,
    async () => {
      await crowd(jobs, { priority: 0 })
      const high = { priority: 9 }
      await client.queue(jobs).sendAll(Array<string>(FEW).fill('high'), high)
      const done: string[] = []
      for await (const message of client.queue(jobs).receive()) {
        done.push(message.value)
        await message.acknowledge()
        if (done.length === FEW) break
      }
      expect(done).toEqual(Array<string>(FEW).fill('high'))

      await client.queue(jobs).sendAll(Array<string>(3 * BATCH).fill('high'), high)
      const worked: string[] = []
      const worker = client.queue(jobs).work(({ value }) => void worked.push(value), { concurrency: 16 })
      await until(() => worked.filter((value) => value === 'high').length >= 2 * BATCH)
      await worker.close()
      const low = worked.filter((value) => value === 'crowd').length
      report({ crowd: CROWD, worked: worked.length, low })
      expect(low).toBeGreaterThanOrEqual(0.01 * worked.length)
      // Messages of high priority still come first.
      expect(low).toBeLessThan(0.2 * worked.length)
    },
    TIMEOUT_MS,
  )
})
