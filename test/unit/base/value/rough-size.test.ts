import { expect, test } from 'vitest'
import { roughSize } from '../../../../src/base/value/rough-size.ts'

const text = 'x'.repeat(10_000)
const cycle: Record<string, unknown> = { text }
cycle.self = cycle

test.for([
  ['a text in an array', { list: [text] }],
  ['bytes', { bytes: new Uint8Array(10_000) }],
  ['a buffer', new ArrayBuffer(10_000)],
  ['a map', new Map([[1, text]])],
  ['a set', new Set([text])],
  ['a cycle', cycle],
] as const)('the rough size of a value counts %s once', ([, value]) => {
  expect(Math.floor(roughSize(value, Infinity) / 1000)).toBe(10)
})

test('the rough size of a value without an end is the limit', () => {
  const endless = (): object => ({
    get next() {
      return endless()
    },
  })
  expect(roughSize(endless(), 5000)).toBe(5000)
})
