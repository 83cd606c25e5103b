/** Warns in the log of workers that should ask for messages and do not, also while nobody looks at the console. */

import type { Troupe } from '../../../api/runtime/troupe.ts'
import type { Millis, TimePorts } from '../../../base/time.ts'
import { repeat } from '../../../call/pause.ts'
import { queueProblems } from './problems.ts'

const REVIEW_MS: Millis = 30_000
/** How long to wait before the queues are counted again, as a multiple of the time that the last count took. */
const REST = 100
const TIMEOUT_MS: Millis = 5_000
const CODE = 'SILENT_CONSUMER'

export interface SilentWorkerPorts extends TimePorts {
  warn(message: string, code: string): void
}

/** Reviews the queues regularly, and warns once for each new finding. Returns a function that stops the reviews. */
export function watchWorkers(
  troupe: { readonly cluster: Pick<Troupe['cluster'], 'queueStats'> },
  ports: SilentWorkerPorts,
): () => void {
  const { clock } = ports
  let warned: string | undefined
  return repeat(ports, REVIEW_MS, async (ended) => {
    const began = clock.now()
    // Keep the last finding while the queues cannot be counted. The log reports a lost quorum by itself.
    const queues = await troupe.cluster.queueStats({ timeout: TIMEOUT_MS }).catch(() => undefined)
    const found = queues === undefined ? warned : queueProblems(queues).find(({ code }) => code === CODE)?.message
    if (found !== undefined && found !== warned && !ended.aborted) ports.warn(found, CODE)
    warned = found
    return queues === undefined ? REVIEW_MS : Math.max(REVIEW_MS, REST * (clock.now() - began))
  })
}
