import { expect, test } from 'vitest'
import { defineQueue, type QueueOptions } from '../../../../../src/api/message/queue.ts'
import { createTroupe } from '../../../../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../../../../src/api/runtime/troupe.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { TestCluster } from './cluster.ts'

function open(cluster: TestCluster): Troupe {
  const driver = cluster.application(true)
  const computer = cluster.computerOf(driver)
  return createTroupe({ driver, clock: computer, scheduler: computer, random: new SeededRandom(3) })
}

test('if a worker defines a queue with `single: true`, all messages are in one shard, even those of senders that do not know this option', async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 4)
  const calls = (options?: QueueOptions) => defineQueue<number>('calls', options)
  const [web, service] = [open(cluster), open(cluster)]
  const steps = defineQueue<number>('steps')
  await cluster.run(4000)
  void web.queue(calls()).send(-1)
  await cluster.run(500)
  const order: number[] = []
  let now = 0
  let most = 0
  const work = async ({ value }: { readonly value: number }): Promise<void> => {
    most = Math.max(most, ++now)
    order.push(value)
    await Promise.resolve()
    now--
  }
  service.queue(calls({ concurrency: 1 })).work(work, { concurrency: 20 })
  web.queue(steps).work(({ value }, { emit }) => emit(calls(), value, { key: `customer ${value}` }))
  await cluster.run(1000)

  const ids: string[] = []
  const numbers = Array.from({ length: 20 }, (_, at) => at)
  for (const value of numbers) {
    void web
      .queue(calls())
      .send(value, { key: `customer ${value}` })
      .then(({ id }) => ids.push(id))
    await cluster.run(20)
  }
  void web.queue(steps).send(20)
  await cluster.run(1000)
  expect(new Set(ids.map((id) => id.split('.')[0])).size).toBe(1)
  expect(order).toEqual([-1, ...numbers, 20])
  expect(most).toBe(1)
})
