import { expect, test } from 'vitest'
import { decodeHeaders, encodeHeaders } from '../../../../src/base/binary/headers.ts'

test.each(['traceparent', 'traceparenT', '__proto__', 'constructor', 'größe'])(
  'a header named %s is decoded as it was encoded',
  (name) => {
    const entries = [
      [name, 'ä'.repeat(28)],
      ['other', 'x'.repeat(56)],
    ]
    const decoded = decodeHeaders(encodeHeaders(Object.fromEntries(entries)))
    expect(Object.entries(decoded)).toEqual(entries)
    expect(Object.getPrototypeOf(decoded)).toBe(Object.prototype)
  },
)
