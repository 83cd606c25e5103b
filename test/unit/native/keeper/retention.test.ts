import { expect, test } from 'vitest'
import { expired } from '../../../../src/native/keeper/retention.ts'

const backupsOf = (...numbers: number[]) =>
  numbers.map((number) => ({ number, name: `${number}`, bytes: 1, savedAt: 0, cluster: 1, isContested: false }))

test('the backups of restarts displace no scheduled one, and only the newest two of them stay', () => {
  const record = { cluster: 1, inherited: [], failures: 0, number: 6 }
  const deleted = (extras: number[]) =>
    expired({ ...record, extras }, backupsOf(5, 4, 3, 2, 1), 2).map(({ number }) => number)
  expect(deleted([3, 4, 5, 6])).toEqual([3, 4])
  expect(deleted([3, 4, 5])).toEqual([1, 3, 4, 5])
  expect(deleted([])).toEqual([1, 2, 3, 4])
})
