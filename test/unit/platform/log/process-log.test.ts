import { expect, onTestFinished, test, vi } from 'vitest'
import { parseOptions } from '../../../../src/api/runtime/options.ts'
import { ProcessLog } from '../../../../src/platform/log/process-log.ts'
import { LOG_LEVELS } from '../../../../src/telemetry/log/event.ts'

test('only warnings and errors are warnings of Node, and other events are plain lines on standard error', () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true)
  onTestFinished(() => void vi.restoreAllMocks())
  const log = new ProcessLog(parseOptions({ logLevel: 'debug' }, {}))
  for (const level of LOG_LEVELS) log.add({ level, module: 'cluster', code: 'NEWS', message: `100%s ${level}` })
  expect(warn.mock.calls.map(([message]) => message)).toEqual(['100%s warn', '100%s error'])
  expect(write.mock.calls.map(([line]) => line)).toEqual([
    'troupe: [NEWS] 100%s debug\n',
    'troupe: [NEWS] 100%s info\n',
  ])
})
