import { parseOptions } from '../../src/api/runtime/options.ts'
import { startInlineEngine } from '../../src/platform/engine/inline-engine.ts'
import { ProcessLog } from '../../src/platform/log/process-log.ts'
import { conform } from './conform.ts'
import { driverOf } from './native-driver.ts'

conform('native (one node, in its own process)', async () => {
  const settings = parseOptions()
  const engine = await startInlineEngine(settings, new ProcessLog(settings))
  return driverOf([engine], async () => engine.connect(), [engine.address])
})
