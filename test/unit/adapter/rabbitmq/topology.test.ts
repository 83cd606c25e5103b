import { describe, expect, test } from 'vitest'
import { addressAfter, checkQueueName, LONGEST_DELAY_MS } from '../../../../src/adapter/rabbitmq/topology.ts'

/** The time that a message waits at this address: 100 ms for the last digit of its routing key, 200 for the one before. */
function waitOf(routingKey: string): number {
  const digits = routingKey.split('.').slice(0, 26)
  return Number.parseInt(digits.join(''), 2) * 100
}

describe('the address of a delayed message in RabbitMQ', () => {
  test('a message without a delay goes straight to its queue', () => {
    expect(addressAfter('a.b', 0)).toEqual({ exchange: '', routingKey: 'a.b' })
    expect(addressAfter('a.b', -5)).toEqual({ exchange: '', routingKey: 'a.b' })
  })

  test.each([1, 100, 101, 500, 60_000, 86_400_000, LONGEST_DELAY_MS])(
    'a message with a delay waits for at least %i ms in RabbitMQ, and at most 100 ms longer',
    (delay) => {
      const { exchange, routingKey } = addressAfter('a.b', delay)
      expect(waitOf(routingKey)).toBeGreaterThanOrEqual(delay)
      expect(waitOf(routingKey)).toBeLessThan(delay + 100)
      expect(routingKey.endsWith('.a.b')).toBe(true)
      expect(exchange).toBe(`troupe.delay.${Math.floor(Math.log2(Math.ceil(delay / 100)))}`)
    },
  )

  test('a delay that is longer than the waiting queues in RabbitMQ allow is refused', () => {
    expect(() => addressAfter('a', LONGEST_DELAY_MS + 1)).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }))
  })

  test("a queue's name that is too long for a routing key of RabbitMQ is refused", () => {
    checkQueueName('a'.repeat(190))
    expect(() => checkQueueName('a'.repeat(191))).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }))
  })
})
