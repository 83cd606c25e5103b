import { expect, test } from 'vitest'
import { Metrics } from '../../../../src/api/runtime/metrics.ts'
import type { TimePorts } from '../../../../src/base/time.ts'
import type { Measures } from '../../../../src/contract/contract.ts'
import { allocateMeters } from '../../../../src/telemetry/metric/memory.ts'
import { Meters } from '../../../../src/telemetry/metric/meters.ts'
import { EventQueue } from '../../../../src/testing/simulation/world/event-queue.ts'

const nameOf = (at: number): string => `tenant-${at}-confirmations`

/** The memory in which a program has counted its calls on 100,000 queues. */
const memory = allocateMeters()
const sends = new Meters(memory).family('troupe_operation_duration_seconds', { kind: 'queue', operation: 'send' })
for (let at = 0; at < 100_000; at++) sends.of(nameOf(at)).record(1)

/** Metrics of a program whose node names the 1,000 fullest queues. */
function metricsOfManyQueues(ports: TimePorts): Metrics {
  const counts = { waiting: 1, delayed: 0, leased: 0, dead: 0 }
  const traffic = { sent: 1, acknowledged: 0, failed: 0, oldestMs: 1 }
  const queues = Array.from({ length: 1_000 }, (_, at) => ({ queue: nameOf(at), ...counts, ...traffic }))
  const measures: Measures = { node: 'n1', leaderless: 0, shards: [], queues, otherQueues: counts, groups: [] }
  const usage = () => ({ residentBytes: 1, cpuSeconds: 1 })
  const source = { memories: [memory], origin: { node: 'n1' }, usage }
  return new Metrics({ ...ports, source, measures: async () => measures })
}

test('the text of the metrics has less than 5 MB even with 100,000 queues', async () => {
  const time = new EventQueue()
  const { body } = await metricsOfManyQueues({ clock: time, scheduler: time }).text(undefined)
  expect(body).toContain('troupe_queue_messages{node="n1",queue="(other)",state="waiting"} 1')
  expect(body.length).toBeLessThan(5_000_000)
})

test('while a node writes the metrics of very many queues, the other work of the thread waits for a few milliseconds at most', {
  tags: 'long',
}, async () => {
  let now = 0
  let turnBegan = 0
  let longestTurn = 0
  // Each look at the clock stands for work of 0.1 ms.
  const clock = { now: () => (now += 0.1), wallTime: () => now }
  const defer = (task: () => void): void => {
    longestTurn = Math.max(longestTurn, now - turnBegan)
    setImmediate(() => {
      turnBegan = now
      task()
    })
  }
  const scheduler = { at: () => ({ cancel: () => {} }), defer }
  await metricsOfManyQueues({ clock, scheduler }).text(undefined)
  expect(now).toBeGreaterThan(100)
  expect(longestTurn).toBeLessThan(5)
})

test('the counters of a queue do not fall when a node forgets the part of one shard, or does not name the queue for a while', async () => {
  const time = new EventQueue()
  const counts = { waiting: 0, delayed: 0, leased: 0, dead: 0 }
  let queues: Measures['queues'] = []
  const measures = async () => ({ node: 'n1', leaderless: 0, shards: [], queues, otherQueues: counts, groups: [] })
  const metrics = new Metrics({ clock: time, scheduler: time, source: undefined, measures })
  const shown: (number | undefined)[] = []
  // A node forgets the part of a shard when it loads a snapshot of the shard, or gives its replica to another node.
  for (const sent of [100, 60, 70, undefined, 30, 35]) {
    queues = sent === undefined ? [] : [{ queue: 'mails', ...counts, sent, acknowledged: 0, failed: 0 }]
    shown.push((await metrics.samples(1_000)).find(({ metric }) => metric.name === 'troupe_queue_sent_total')?.value)
  }
  expect(shown).toEqual([100, 100, 110, undefined, 110, 115])
})
