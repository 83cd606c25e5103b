import { expect, test } from 'vitest'
import { setNewest } from '../../../../src/base/collection/set-newest.ts'

test('a full map loses the key that was set longest ago, and setting a key again makes it the newest', () => {
  const map = new Map<string, number>()
  for (const [at, key] of ['a', 'b', 'a', 'c'].entries()) setNewest(map, key, at, 2)
  expect([...map]).toEqual([
    ['a', 2],
    ['c', 3],
  ])
})
