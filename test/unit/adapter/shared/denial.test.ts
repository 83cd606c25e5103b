import { performance } from 'node:perf_hooks'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Patience } from '../../../../src/adapter/shared/denial.ts'
import { TroupeError } from '../../../../src/base/error.ts'

test('a loop that the engine has admitted bears each denial for a minute, and warns once of it', () => {
  const now = vi.spyOn(performance, 'now')
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => void vi.restoreAllMocks())
  const patience = new Patience('the watch')
  const bearsAt = (seconds: number): boolean => {
    now.mockReturnValue(seconds * 1000)
    return patience.bears(new TroupeError('FORBIDDEN', 'no'))
  }
  expect(bearsAt(0)).toBe(false)
  patience.begin()
  expect(patience.bears(new TroupeError('COMPACTED', 'no'))).toBe(false)
  expect([0, 100, 115, 130, 145, 159, 160].map(bearsAt)).toEqual([true, true, true, true, true, true, false])
  expect(warn).toHaveBeenCalledTimes(2)
})
