/** Says where the node of a program keeps its data. */

import type { Settings } from '../../api/runtime/options.ts'
import type { ProcessLog } from '../log/process-log.ts'
import { COMMAND } from '../system/command.ts'
import { processWide } from '../system/process-wide.ts'

/** Stays silent if the process has just named the same place, because tests and hot reloads open many nodes. */
export function tellDataPlace({ dataDir, durability }: Settings, log: ProcessLog): void {
  const message =
    dataDir === undefined || durability === 'memory'
      ? 'this node keeps no data on disk: set `dataDir` (or TROUPE_DATA_DIR) to keep it'
      : `this node keeps its data in ${dataDir}`
  const last = processWide('data-place', () => ({ message: '' }))
  if (message === last.message || COMMAND.isRunning) return
  last.message = message
  if (log.hasLogger || log.format === 'json') log.add({ level: 'info', module: 'disk', code: 'DATA_PLACE', message })
  // Each start prints this line, so it has no code.
  else if (log.isEnabled('disk', 'info')) process.stderr.write(`troupe: ${message}\n`)
}
