import { expect, test } from 'vitest'
import { Operation, READY } from '../../../../../src/native/client/route/operation.ts'

function parked(): Operation<unknown> {
  const operation = new Operation(READY, {})
  operation.admit(1, 1000, 0)
  operation.park(new Set())
  return operation
}

test('a waiting operation cannot be sent before it is recalled', () => {
  expect(() => parked().send({ forget() {}, flush() {} }, 1)).toThrow('an operation that is parked may become sent')
})

test('an operation that has ended stays ended', () => {
  const operation = parked()
  operation.end()
  operation.hold()
  expect(operation.state).toBe('ended')
})
