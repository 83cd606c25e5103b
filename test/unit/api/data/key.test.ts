import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { checkKey, endOfPrefix } from '../../../../src/api/data/key.ts'
import { isInRange } from '../../../../src/base/key/key-order.ts'

const wellFormed = fc.string({ unit: 'binary', maxLength: 8 })

describe('checkKey', () => {
  test('a key is any well-formed string of 1 to 4096 bytes', async () => {
    await fc.assert(
      fc.property(wellFormed, (key) => {
        fc.pre(key !== '')
        expect(() => checkKey(key)).not.toThrow()
      }),
    )
    for (const longest of ['a'.repeat(4096), 'é'.repeat(2048), '水'.repeat(1365), '😀'.repeat(1024)]) {
      expect(() => checkKey(longest)).not.toThrow()
    }
  })

  test('the limit of a key counts bytes, not characters', () => {
    for (const long of ['a'.repeat(4097), 'é'.repeat(2049), '水'.repeat(1366), '😀'.repeat(1025)]) {
      expect(() => checkKey(long)).toThrow(expect.objectContaining({ code: 'TOO_LARGE' }))
    }
  })

  test('an empty key, half a surrogate pair and a value that is no string are refused', () => {
    for (const bad of ['', '\ud800', 'a\udc00', '\ud800\ud800', '\udc00\ud800', 7, undefined, null]) {
      expect(() => checkKey(bad as string)).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }))
    }
  })
})

describe('endOfPrefix', () => {
  test('`endOfPrefix` returns the first text that is greater than all keys with the prefix', async () => {
    await fc.assert(
      fc.property(wellFormed, wellFormed, (prefix, key) => {
        expect(isInRange(key, prefix, endOfPrefix(prefix))).toBe(key.startsWith(prefix))
        expect(isInRange(prefix + key, prefix, endOfPrefix(prefix))).toBe(true)
      }),
    )
  })

  test('`endOfPrefix` skips the surrogates, and returns the empty string if no text is greater than all keys with the prefix', () => {
    expect(endOfPrefix('a\ud7ff')).toBe('a\ue000')
    expect(endOfPrefix('a\uffff')).toBe('a\u{10000}')
    expect(endOfPrefix('a\u{10ffff}')).toBe('b')
    expect(endOfPrefix('\u{10ffff}')).toBe('')
    expect(endOfPrefix('')).toBe('')
  })

  test('`endOfPrefix` returns no text that is longer than a key may be', () => {
    expect(endOfPrefix(`${'y'.repeat(4095)}\x7f`)).toBe(`${'y'.repeat(4094)}z`)
    expect(endOfPrefix(`${'y'.repeat(4094)}\u07ff`)).toBe(`${'y'.repeat(4093)}z`)
    expect(endOfPrefix(`${'y'.repeat(4094)}\x7f`)).toBe(`${'y'.repeat(4094)}\x80`)
  })
})
