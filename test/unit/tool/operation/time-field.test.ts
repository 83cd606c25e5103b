import { expect, test } from 'vitest'
import { parseDuration } from '../../../../src/tool/operation/time-field.ts'

test('a duration without a unit is in milliseconds, as in the first version, and 1 to 99 are refused, because they are probably meant as seconds', () => {
  const given = ['5000', '100', '0', '1', '99', '90s', '1h30m', '1.5s', 'soon', '']
  const read = [5000, 100, 0, undefined, undefined, 90_000, 5_400_000, 1500, undefined, undefined]
  expect(given.map(parseDuration)).toEqual(read)
})
