import { describe, expect, test, vi } from 'vitest'
import { planCron } from '../../../../src/base/calendar/cron.ts'
import type { Change } from '../../../../src/contract/contract.ts'
import { DEFAULT_QUEUE_RULES } from '../../../../src/contract/model/rules.ts'
import { memoryDriver } from '../../../../src/testing/memory/memory.ts'
import { VirtualTime } from '../../native/client/world.ts'

const value = new Uint8Array([1])
const WHOLE = { from: '', until: '' }

describe('the history of the memory driver', () => {
  test('a watch from a revision that is no longer kept ends with COMPACTED and the last forgotten revision', async () => {
    const { maps } = memoryDriver({ history: 4 })
    for (let at = 0; at < 20; at++) await maps.set('m', `key-${at}`, value, {})
    const watch = maps.watch('m', WHOLE, { from: 3n })[Symbol.asyncIterator]()
    await expect(watch.next()).rejects.toMatchObject({ code: 'COMPACTED', details: { forgotten: 16n } })
    await expect(watch.next()).resolves.toEqual({ done: true, value: undefined })
  })

  test('a watch that waits on one map does not end with COMPACTED when other maps change very often', async () => {
    const { maps } = memoryDriver({ history: 2 })
    const watch = maps.watch('m', WHOLE, {})[Symbol.asyncIterator]()
    const next = watch.next()
    for (let at = 0; at < 50; at++) await maps.set('other', `key-${at}`, value, {})
    await maps.set('m', 'here', value, {})
    expect((await next).value?.key).toBe('here')
  })

  test('the memory driver keeps at least the newest `history` changes', async () => {
    const { maps } = memoryDriver({ history: 5 })
    for (let at = 0; at < 23; at++) await maps.set('m', `key-${at}`, value, {})
    const watch = maps.watch('m', WHOLE, { from: 18n })[Symbol.asyncIterator]()
    const keys: string[] = []
    while (keys.length < 5) keys.push(((await watch.next()).value as Change).key)
    expect(keys).toEqual(['key-18', 'key-19', 'key-20', 'key-21', 'key-22'])
  })
})

test('if a caller changes the bytes of a value after a write to the memory driver, the stored value stays the same', async () => {
  const { maps } = memoryDriver()
  const mine = new Uint8Array([1, 2, 3])
  await maps.set('m', 'a', mine, {})
  mine.fill(9)
  expect((await maps.get('m', 'a', {})).value).toEqual(new Uint8Array([1, 2, 3]))
})

test('a paused queue sets no timer for its rate, which would fire again and again', async () => {
  const time = new VirtualTime()
  const { queues } = memoryDriver({}, { clock: time, scheduler: time, planCron })
  const queue = { name: 'q', rules: { ...DEFAULT_QUEUE_RULES, rate: 1 } }
  const message = { key: '', payload: value, headers: {}, delay: 0, ttl: 9000, priority: 0, deduplication: undefined }
  await Promise.all([queues.send(queue, message, {}), queues.send(queue, message, {})])
  await queues.consume(queue, { consumer: 'c', credit: 2 })[Symbol.asyncIterator]().next()
  const at = vi.spyOn(time, 'at')
  await queues.pause('q', true, {})
  expect(at).not.toHaveBeenCalled()
})

test('a handler that replaces its own message does not acknowledge the new one', async () => {
  const time = new VirtualTime()
  const { queues } = memoryDriver({}, { clock: time, scheduler: time, planCron })
  const deduplication = { id: 'd', mode: 'debounce', window: 0 } as const
  const message = { key: '', payload: value, headers: {}, delay: 0, ttl: 9000, priority: 0, deduplication }
  await queues.send({ name: 'q' }, message, {})
  const { value: delivery } = await queues
    .consume({ name: 'q' }, { consumer: 'c', credit: 1 })
    [Symbol.asyncIterator]()
    .next()
  await delivery.commit([{ type: 'send', queue: { name: 'q' }, message: { ...message, delay: 1000 } }], {})
  expect(await queues.stats('q', {})).toMatchObject({ delayed: 1, leased: 0 })
})
