import { setImmediate } from 'node:timers/promises'
import { MessageChannel } from 'node:worker_threads'
import { expect, test } from 'vitest'
import { Calls } from '../../src/adapter/shared/calls.ts'
import { Consumers } from '../../src/adapter/shared/queue/consumers.ts'
import { BACKGROUND_TIME } from '../../src/adapter/shared/time.ts'
import { orAborted } from '../../src/call/pause.ts'
import { PendingCalls } from '../../src/call/pending-calls.ts'

test("a broker's reply that has arrived while the event loop was blocked counts, although its call is overdue", async () => {
  const { port1, port2 } = new MessageChannel()
  // After this phase of the event loop, timers run before input.
  await setImmediate()
  const first = await new Promise((resolve) => {
    const dueAt = performance.now() + 1
    const call = { signal: undefined, deadline: 0, deadlineList: undefined, earlier: undefined, later: undefined }
    new PendingCalls(BACKGROUND_TIME, () => resolve('timeout')).add(call, 1)
    port1.once('message', resolve)
    port2.postMessage('reply')
    while (performance.now() < dueAt + 5);
  })
  port1.close()
  expect(first).toBe('reply')
})

test('a call with a signal of its own also gets the reply that has arrived while the event loop was blocked', async () => {
  const { port1, port2 } = new MessageChannel()
  await setImmediate()
  const reply = new Promise((resolve) => port1.once('message', resolve))
  const dueAt = performance.now() + 1
  const call = new Calls().run({ timeout: 1 }, (signal) => orAborted(reply, signal), 'late')
  port2.postMessage('reply')
  while (performance.now() < dueAt + 5);
  await expect(call.finally(() => port1.close())).resolves.toBe('reply')
})

test('the lease of a message ends before input is read, which may deliver the message again', async () => {
  const { port1, port2 } = new MessageChannel()
  await setImmediate()
  const first = await new Promise((resolve) => {
    const message = { id: '1', key: '', payload: new Uint8Array(0), headers: {}, attempt: 1, sentAt: 1, leaseMs: 1 }
    const settler = { supports: [], settle: async () => {}, expired: () => resolve('end') }
    const consumer = new Consumers().consume('q', { consumer: 'c', credit: 1 }, async (feed) => {
      feed.deliver(message, settler)
    })
    void consumer[Symbol.asyncIterator]().next()
    port1.once('message', resolve)
    port2.postMessage('input')
    // The lease has begun by now, however long the lines above have taken.
    const dueAt = performance.now() + 1
    while (performance.now() < dueAt + 5);
  })
  port1.close()
  expect(first).toBe('end')
})
