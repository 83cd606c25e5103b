import { expect, test } from 'vitest'
import { checkedDuration, millisOf } from '../../../src/base/duration.ts'

test.each(
  Object.entries({
    '0s': 0,
    '0.5ms': 0.5,
    '30s': 30_000,
    '1.1h': 3_960_000,
    '1h30m': 5_400_000,
    '1m5ms': 60_005,
    '7d': 604_800_000,
  }),
)('the text %s means %d ms', (text, millis) => {
  expect(millisOf(text)).toBe(millis)
})

test.each(['', '5', '5 s', '5S', '-5s', '1w', '5sec', '1h30', '1e3s', '2h', null, true, Number.NaN])(
  '%j is refused as a duration of up to an hour',
  (given) => {
    expect(() => checkedDuration('delay', given, 0, 3_600_000)).toThrow(
      "`delay` must be a duration from 0 to 1h (milliseconds, or a text such as '5s'), got",
    )
  },
)
