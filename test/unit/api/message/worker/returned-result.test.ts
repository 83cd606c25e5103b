/** A caller gets what the handler has returned, or an error. */

import { expect, test } from 'vitest'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import type { Handler } from '../../../../../src/api/message/worker/handler.ts'
import { openWorld } from '../world.ts'

const [checks, baskets] = [defineQueue('checks'), defineQueue('baskets', { maxAttempts: 1 })]
const lost = (code: string, text: string) => ({ code, outcome: 'unknown', message: expect.stringContaining(text) })

test.each<[string, Handler<unknown>, unknown]>([
  ['its return value', async () => false, false],
  ['undefined if it returns nothing', () => {}, undefined],
  ['the value of `context.result` first', (_, { result }) => [result(1), 2], 1],
  ['a result that precedes its commit', (_, { result, commit }) => [result(1), commit()][1], 1],
])('a request, a flow and the caller of a flow get from the handler %s', async (_, handler, expected) => {
  const { troupe } = openWorld()
  troupe.queue(checks).work(handler)
  troupe.queue(baskets).work((_basket, { children }) => children())
  expect(await troupe.queue(checks).request(0)).toBe(expected)
  const { id } = await troupe.queue(baskets).sendFlow(0, (flow) => flow.send(checks, 0))
  expect(await troupe.queue(baskets).result(id)).toEqual([expected])
})

test.each<[string, Handler<unknown>]>([
  ['value.parse', () => ({ parse: () => 1 })],
  ['`commit` before it gave a result', (_, { commit }) => commit().then(() => true)],
])('a request rejects if its answer is lost, and the work runs once: %s', async (reason, handler) => {
  const { troupe, pass } = openWorld()
  let runs = 0
  troupe.queue(checks).work((message, context) => ++runs && handler(message, context))
  await expect(troupe.queue(checks).request(0)).rejects.toMatchObject(lost('UNSERIALIZABLE', reason))
  await pass(600_000)
  expect(runs).toBe(1)
})

test('the value that the handler of a batch returns is the result of no message', async () => {
  const { troupe } = openWorld()
  troupe.queue(checks).workBatches(() => [true], { size: 1 })
  await expect(troupe.queue(checks).request(0)).rejects.toMatchObject(lost('UNSERIALIZABLE', 'whole batch'))
})

test('a plain job stores no return value and does not look at it, and `result` says so', async () => {
  const { troupe, pass, warnings } = openWorld()
  const queue = troupe.queue(checks)
  queue.work(() => ({ parse: () => 1 }))
  const { id } = await queue.send(0)
  await pass(1000)
  expect([await queue.inspect(id), warnings]).toEqual([undefined, []])
  for (const name of [id, { deduplicate: 'unknown' }])
    await expect(queue.result(name)).rejects.toMatchObject(lost('NOT_FOUND', '`context.result`'))
})

test('a result that has expired is an error', async () => {
  const { troupe, pass } = openWorld()
  const queue = troupe.queue(checks)
  queue.work((_, { result }) => result(true, { retention: '1m' }))
  const { id } = await queue.send(0)
  expect(await queue.result(id)).toBe(true)
  await pass(61_000)
  await expect(queue.result(id)).rejects.toMatchObject(lost('NOT_FOUND', 'expired'))
})

test.each([
  ['DEAD_LETTER', 'expired'],
  ['NOT_FOUND', 'removed'],
])('`children` rejects with %s for a child that is %s', async (code, how) => {
  const { troupe, pass } = openWorld()
  troupe.queue(baskets).work((_, { children }) => children())
  const { id } = await troupe.queue(baskets).sendFlow(0, (flow) => flow.send(checks, 0, { ttl: 1000 }))
  if (how === 'removed') await troupe.queue(checks).purge()
  await pass(2000)
  expect(await troupe.queue(baskets).inspect(id)).toMatchObject({
    lastError: { code, message: expect.stringContaining(how) },
  })
})
