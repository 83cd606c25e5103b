import { performance } from 'node:perf_hooks'
import { expect, onTestFinished, test, vi } from 'vitest'
import { denialRetry } from '../../../../src/adapter/shared/warning.ts'
import { TroupeError } from '../../../../src/base/error.ts'

test('a loop that the engine has admitted outlasts each denial for a minute, and warns once of it', () => {
  const now = vi.spyOn(performance, 'now')
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => void vi.restoreAllMocks())
  const denials = denialRetry('the watch')
  const outlastsAt = (seconds: number): boolean => {
    now.mockReturnValue(seconds * 1000)
    return denials.shouldRetry(new TroupeError('FORBIDDEN', 'no'))
  }
  expect(outlastsAt(0)).toBe(false)
  denials.admitted()
  expect(denials.shouldRetry(new TroupeError('COMPACTED', 'no'))).toBe(false)
  expect([0, 100, 115, 130, 145, 159, 160].map(outlastsAt)).toEqual([true, true, true, true, true, true, false])
  expect(warn).toHaveBeenCalledTimes(2)
})
