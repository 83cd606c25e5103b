import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { memoryDriver } from '../../../../../src/testing/memory/memory.ts'
import { planCron } from '../../../api/message/world.ts'
import { VirtualTime } from '../../../native/client/world.ts'
import { TestApi } from '../api.ts'

let time: VirtualTime
let api: TestApi
beforeEach(async () => {
  time = new VirtualTime()
  api = await time.until(TestApi.open(time, { driver: memoryDriver({}, { clock: time, scheduler: time, planCron }) }))
})
afterEach(() => time.until(api.close()))

test('records, transactions and acknowledgements share one lookup of their topic for five seconds', async () => {
  const lists = vi.spyOn(api.troupe.cluster, 'topics')
  const publish = [{ topic: 't', value: 1 }]
  await time.until(api.get('POST /api/transaction', '', { publish }))
  await time.until(api.get('POST /api/records', '?topic=t', { value: 1 }))
  await time.until(api.get('POST /api/messages', '?queue=q', { value: 1 }))
  const [{ receipt } = {}] = (await time.until(api.get('POST /api/receive', '?queue=q'))).messages
  await time.until(api.get('POST /api/settle', '?queue=q', { receipt, outcome: 'acknowledge', publish }))
  expect(lists).toHaveBeenCalledTimes(1)
  await time.advance(5000)
  await time.until(api.get('POST /api/transaction', '', { publish }))
  expect(lists).toHaveBeenCalledTimes(2)
})

test('reads of one turn share a list of topics, and the next read knows of a deletion', async () => {
  await time.until(api.get('POST /api/records', '?topic=t', { value: 1 }))
  const lists = vi.spyOn(api.troupe.cluster, 'topics')
  await time.until(Promise.all([1, 2, 3].map(() => api.get('GET /api/records', '?topic=t'))))
  expect(lists).toHaveBeenCalledTimes(1)
  await time.until(api.get('POST /api/topic/delete', '?topic=t'))
  expect(await time.until(api.ask('GET /api/records?topic=t'))).toMatchObject({ status: 404 })
})
