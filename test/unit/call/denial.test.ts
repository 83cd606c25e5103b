import { expect, test } from 'vitest'
import { TroupeError } from '../../../src/base/error.ts'
import { DenialRetry } from '../../../src/call/denial.ts'
import { VirtualTime } from '../native/client/world.ts'

const FORBIDDEN = new TroupeError('FORBIDDEN', 'no right')

/** A loop whose calls are denied until a time. */
function start(allowedAt: number) {
  const time = new VirtualTime()
  const reports: string[] = []
  const report = (_: unknown, isNew: boolean): void => void reports.push(`${time.now()}${isNew ? ' new' : ''}`)
  const denials = new DenialRetry({ clock: time, scheduler: time }, { limitMs: 30, pauseMs: 10, report })
  const call = async (): Promise<string> => (time.now() < allowedAt ? Promise.reject(FORBIDDEN) : 'allowed')
  const run = (): Promise<unknown> =>
    time.until(denials.run(call, new AbortController().signal).catch((error) => error))
  return { denials, reports, run }
}

test('a denial ends a loop at once if the engine has never admitted it', async () => {
  const { reports, run } = start(20)
  expect([await run(), reports]).toEqual([FORBIDDEN, []])
})

test('an admitted loop repeats its call until a short denial is over', async () => {
  const { denials, reports, run } = start(20)
  denials.admitted()
  expect([await run(), reports]).toEqual(['allowed', ['0 new', '10']])
})

test('a denial that reaches the limit ends the loop', async () => {
  const { denials, reports, run } = start(100)
  denials.admitted()
  expect([await run(), reports]).toEqual([FORBIDDEN, ['0 new', '10', '20']])
})
