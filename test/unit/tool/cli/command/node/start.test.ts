import { expect, onTestFinished, test, vi } from 'vitest'
import { InlineEngine } from '../../../../../../src/platform/engine/inline-engine.ts'
import { FakeTerminal } from '../../fake-terminal.ts'

const START = 'start --listen 127.0.0.1:0 --shards 1 --log-level error'

test.each([
  ['25 s by default', '', undefined, 25_000],
  ['the time in POD_STOP_TIMEOUT', '', '50s', 50_000],
  ['the time of --stop-timeout, whatever the variable says', ' --stop-timeout 2m', '50s', 120_000],
])('`troupe start` gives a stop %s', { tags: 'long' }, async (_, flags, variable, millis) => {
  const spies = (['announceStop', 'drain'] as const).map((method) => vi.spyOn(InlineEngine.prototype, method))
  onTestFinished(() => void vi.restoreAllMocks())
  const terminal = new FakeTerminal()
  terminal.environment.POD_STOP_TIMEOUT = variable
  terminal.interrupt()
  expect(await terminal.run(START + flags)).toBe(0)
  expect(spies.map((spy) => spy.mock.calls[0]?.[0])).toEqual([millis, millis])
})

test('`troupe start` refuses a POD_STOP_TIMEOUT that is no duration', async () => {
  const terminal = new FakeTerminal()
  terminal.environment.POD_STOP_TIMEOUT = 'soon'
  expect(await terminal.run(START)).not.toBe(0)
  expect(terminal.errors.join()).toMatch(/POD_STOP_TIMEOUT.* must be a duration .*soon/)
})
