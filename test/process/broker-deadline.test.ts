import { setImmediate } from 'node:timers/promises'
import { MessageChannel } from 'node:worker_threads'
import { expect, test } from 'vitest'
import { PendingCalls } from '../../src/adapter/shared/pending-calls.ts'

test("a broker's reply that has arrived while the event loop was blocked counts, although its call is overdue", async () => {
  const { port1, port2 } = new MessageChannel()
  // After this phase of the event loop, timers run before input.
  await setImmediate()
  const first = await new Promise((resolve) => {
    const call = { dueAt: performance.now() + 1 }
    const calls = new PendingCalls<typeof call>({ late: () => calls.delete(call) && resolve('timeout') })
    calls.add(call)
    port1.once('message', resolve)
    port2.postMessage('reply')
    while (performance.now() < call.dueAt + 5);
  })
  port1.close()
  expect(first).toBe('reply')
})

test('the lease of a message ends before input is read, which may deliver the message again', async () => {
  const { port1, port2 } = new MessageChannel()
  await setImmediate()
  const first = await new Promise((resolve) => {
    const lease = { dueAt: performance.now() + 1 }
    const late = () => leases.delete(lease) && resolve('end')
    const leases: PendingCalls<typeof lease> = new PendingCalls({ late, isExact: true })
    leases.add(lease)
    port1.once('message', resolve)
    port2.postMessage('input')
    while (performance.now() < lease.dueAt + 5);
  })
  port1.close()
  expect(first).toBe('end')
})
