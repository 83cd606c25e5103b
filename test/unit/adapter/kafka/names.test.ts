import fc from 'fast-check'
import { expect, test } from 'vitest'
import { kafkaGroup, kafkaTopic, ownGroup, ownTopic } from '../../../../src/adapter/kafka/names.ts'

const name = fc.stringMatching(/^[A-Za-z0-9._:/-]{1,60}$/)

test('different names have different topics in Kafka, which are named with the characters that it allows', () => {
  const full = fc.oneof(
    name,
    fc.tuple(name, name).map(([one, other]) => `${one}@${other}`),
  )
  fc.assert(
    fc.property(full, (given) => {
      fc.pre(!/_x[0-9a-f]{2}_/.test(given))
      expect(kafkaTopic(given)).toMatch(/^[\w.-]+$/)
      expect(ownTopic(kafkaTopic(given))).toBe(given)
    }),
  )
})

test('a name that looks like one that was escaped for Kafka is refused with INVALID_ARGUMENT', () => {
  expect(() => kafkaTopic('shop_x2f_orders')).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }))
  expect(kafkaTopic('shop/orders')).toBe('shop_x2f_orders')
})

test('consumer groups of the same name on different topics are independent', () => {
  expect(ownGroup('orders', kafkaGroup('orders', 'billing'))).toBe('billing')
  expect(ownGroup('orders', kafkaGroup('old.orders', 'billing'))).toBeUndefined()
})
