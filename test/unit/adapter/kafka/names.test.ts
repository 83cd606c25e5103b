import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { kafkaGroup, kafkaTopic, ownGroup, ownTopic } from '../../../../src/adapter/kafka/names.ts'

const piece = fc.oneof(fc.stringMatching(/^[A-Za-z0-9._:/-]$/), fc.constantFrom('_x', 'x2f', '2f', '_', ':', '/'))
const name = fc.string({ unit: piece, minLength: 1, maxLength: 20 })

test('different names have different topics in Kafka, which are named with the characters that it allows', async () => {
  const full = fc.oneof(
    name,
    fc.tuple(name, name).map(([one, other]) => `${one}@${other}`),
  )
  await fc.assert(
    fc.property(full, (given) => {
      fc.pre(!/_x[0-9a-f]{2}[_:/@]/.test(given))
      expect(kafkaTopic(given)).toMatch(/^[\w.-]+$/)
      expect(ownTopic(kafkaTopic(given))).toBe(given)
    }),
  )
})

test('a name that looks like one that was escaped for Kafka is refused with INVALID_ARGUMENT', () => {
  const message = expect.stringContaining("free of '_x' and two hex digits before '_', ':', '/' or '@'")
  for (const given of ['shop_x2f_orders', 'shop_x2f:orders'])
    expect(() => kafkaTopic(given)).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT', message }))
  // These names have the topics that the refused ones would get.
  expect(kafkaTopic('shop/orders')).toBe('shop_x2f_orders')
  expect(kafkaTopic('shop/x3a_orders')).toBe('shop_x2f_x3a_orders')
})

test('consumer groups of the same name on different topics are independent', () => {
  expect(ownGroup('orders', kafkaGroup('orders', 'billing'))).toBe('billing')
  expect(ownGroup('orders', kafkaGroup('old.orders', 'billing'))).toBeUndefined()
})
