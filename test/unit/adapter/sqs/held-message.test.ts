import { expect, test } from 'vitest'
import { JsonValues } from '../../../../src/adapter/shared/value/json-value.ts'
import { type MessageCalls, SqsMessage } from '../../../../src/adapter/sqs/held-message.ts'
import { DEFAULT_QUEUE_RULES } from '../../../../src/contract/model/rules.ts'

test('the SQS driver tries to return a message, or to extend its lease, only until the lease ends', async () => {
  const timeouts: (number | undefined)[] = []
  const calls: MessageCalls = {
    json: new JsonValues(),
    remove: async () => undefined,
    hide: async (_handle, _seconds, { timeout }) => void timeouts.push(timeout),
    bury: async () => undefined,
    changed: () => undefined,
  }
  const queue = { name: 'q', url: 'u', deadUrl: 'd', isFifo: false, rules: DEFAULT_QUEUE_RULES }
  const message = new SqsMessage({ Body: '1' }, queue, calls, performance.now())
  message.leaseEnd = performance.now() + 1_000_000
  await message.retry(0, new Uint8Array(0), {})
  await message.release({ timeout: 5_000_000 })
  await message.extend(2_000_000, {})
  expect(timeouts).toHaveLength(3)
  for (const timeout of timeouts) expect(timeout).toBeLessThanOrEqual(1_000_000)
})
