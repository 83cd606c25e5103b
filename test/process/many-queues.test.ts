import { expect, test } from 'vitest'
import { defineQueue } from '../../src/api/message/queue.ts'
import { open } from '../../src/platform/open.ts'
import { IS_CAMPAIGN, sizeOf } from '../campaign.ts'

const QUEUES = sizeOf('metrics', 1_200)

test(`with ${QUEUES} queues in a node, the metrics count each message, name the fullest queue, and have less than 5 MB`, async () => {
  await using troupe = await open()
  const longTimeout = { timeout: 180_000 }
  const left = Array.from({ length: QUEUES }, (_, at) => `tenant-${at}-confirmations`).values()
  const send = async (): Promise<void> => {
    for (const name of left) await troupe.queue(defineQueue(name)).send(1, longTimeout)
  }
  await Promise.all(Array.from({ length: 200 }, send))
  for (const value of [1, 2]) await troupe.queue(defineQueue('fullest')).send(value, { key: 'a', ...longTimeout })
  const began = performance.now()
  const { body } = await troupe.metrics(longTimeout)
  const took = performance.now() - began
  const waiting = Array.from(body.matchAll(/^troupe_queue_messages\{.*state="waiting"\} (\d+)$/gm), ([, n]) =>
    Number(n),
  )
  expect(waiting.reduce((sum, count) => sum + count, 0)).toBe(QUEUES + 2)
  expect(body).toContain('queue="fullest",state="waiting"} 2')
  expect(body.length).toBeLessThan(5_000_000)
  const series = body.split('\n').flatMap((line) => (line.startsWith('#') ? [] : line.replace(/ \S+$/, '')))
  expect(new Set(series).size).toBe(series.length)
  if (!IS_CAMPAIGN) return
  console.log(`${body.length} bytes in ${took.toFixed(0)} ms`)
  expect(took).toBeLessThan(1_000)
})
