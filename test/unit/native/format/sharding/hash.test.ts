import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { hashBytes, hashText, PrefixedHash } from '../../../../../src/base/binary/hash.ts'
import { HashSharding } from '../../../../../src/native/format/sharding/hash.ts'

test('a text has the hash of its bytes, also if it is hashed after a prefix', async () => {
  const text = fc.oneof(fc.string(), fc.string({ unit: 'grapheme' }))
  await fc.assert(
    fc.property(text, text, (prefix, rest) => {
      const expected = hashBytes(new TextEncoder().encode(prefix + rest))
      expect([hashText(prefix + rest), new PrefixedHash(prefix).of(rest)]).toEqual([expected, expected])
    }),
    { numRuns: 1000 },
  )
})

describe('HashSharding', () => {
  const sharding = new HashSharding(16)

  test('the shard of a key is the same in all versions, because stored data lies there', () => {
    const keys = ['ann', 'bob', '', 'größe', '🙂', 'a key that is longer than the rest of them']
    expect(keys.map((key) => sharding.shardOf('users', key))).toMatchInlineSnapshot(`
      [
        10,
        6,
        9,
        0,
        8,
        0,
      ]
    `)
  })

  test('keys are spread evenly over shards', () => {
    const counts = Array.from({ length: 16 }, () => 0)
    for (let key = 0; key < 16_000; key++) {
      const shard = sharding.shardOf('users', `user-${key}`)
      counts[shard] = (counts[shard] ?? 0) + 1
    }
    expect(Math.min(...counts)).toBeGreaterThan(850)
    expect(Math.max(...counts)).toBeLessThan(1150)
  })

  test('map name and key are hashed separately: `ab` with `c` differs from `a` with `bc`', () => {
    const wide = new HashSharding(1_000_003)
    expect(wide.shardOf('ab', 'c')).not.toBe(wide.shardOf('a', 'bc'))
  })
})
