import { expect, test } from 'vitest'
import { isInRange } from '../../../../src/base/key/key-order.ts'
import { rangesOverlap, withoutRanges } from '../../../../src/base/key/key-ranges.ts'

const KEYS = ['', 'a', 'b', 'c', 'd']
const SETS = Array.from({ length: 2 ** KEYS.length }, (_, bits) => KEYS.filter((_, at) => (bits >> at) % 2 === 1))

/** Gives each key the range up to the next one. With `isJoined`, neighbours form one range. */
function rangesOf(keys: readonly string[], isJoined: boolean): { from: string; until: string }[] {
  const ranges: { from: string; until: string }[] = []
  for (const from of keys) {
    const [last, until] = [ranges.at(-1), KEYS[KEYS.indexOf(from) + 1] ?? '']
    if (isJoined && last?.until === from) last.until = until
    else ranges.push({ from, until })
  }
  return ranges
}

test.each([true, false])('ranges overlap and subtract like the sets of their keys (joined: %s)', (isJoined) => {
  const wrong = SETS.flatMap((one) =>
    SETS.filter((other) => {
      const [ranges, taken] = [rangesOf(one, true), rangesOf(other, isJoined)]
      const left = withoutRanges(ranges, taken).map(({ from, until }) =>
        KEYS.filter((key) => isInRange(key, from, until)),
      )
      const expected = one.filter((key) => !other.includes(key))
      const isRight = JSON.stringify(left.flat()) === JSON.stringify(expected) && left.every(({ length }) => length > 0)
      return !isRight || rangesOverlap(ranges, taken) !== expected.length < one.length
    }).map((other) => [one, other]),
  )
  expect(wrong).toEqual([])
})
