import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { compareKeys, isInRange } from '../../../../src/base/key/key-order.ts'

test('`compareKeys` orders keys by their UTF-8 bytes', async () => {
  const text = fc.string({
    unit: fc.constantFrom('a', 'b', '\0', 'é', '\ud7ff', '\ue000', '\uffff', '🙂', '𐀀'),
    maxLength: 5,
  })
  await fc.assert(
    fc.property(text, text, (a, b) => {
      expect(Math.sign(compareKeys(a, b))).toBe(Buffer.compare(Buffer.from(a), Buffer.from(b)))
    }),
  )
})

test('a range of keys includes its first bound and excludes its second; an empty second bound stands for the end of all keys', () => {
  expect(['a', 'b', 'c'].filter((text) => isInRange(text, 'a', 'c'))).toEqual(['a', 'b'])
  expect(isInRange('\u{10ffff}', 'a', '')).toBe(true)
})
