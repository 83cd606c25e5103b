/**
 * Answers how healthy a node is, as load balancers and supervisors ask: without a token, and under any name of the
 * node.
 */

import type { Millis } from '../../../base/time.ts'
import { RESTORING } from '../../../contract/model/backup.ts'
import type { HttpAnswer, HttpRequest } from '../http/exchange.ts'
import { jsonAnswer } from '../http/failure.ts'
import type { HealthAnswer } from '../schema/answer/cluster.ts'
import type { Services } from '../service/services.ts'

export interface HealthPorts {
  health(): HealthAnswer
  services(): Services
}

const PATIENCE_MS: Millis = 2_000
/** How long an answer about readiness waits for details. */
const READY_PATIENCE_MS: Millis = 500

/** Answers a request about the node's health; undefined for other paths. The answers contain no names of datasets. */
export async function healthAnswer(
  { path, signal }: Pick<HttpRequest, 'path' | 'signal'>,
  ports: HealthPorts,
): Promise<HttpAnswer | undefined> {
  if (path === '/live') return jsonAnswer({ state: 'live' })
  if (path !== '/ready' && path !== '/writable') return undefined
  // A shutdown waits for load balancers that have asked lately, so other requests must not count.
  const health = ports.health()
  if (path === '/ready') return health.state === 'ready' ? readyAnswer(health, ports, signal) : jsonAnswer(health, 503)
  if (health.state === 'starting') return jsonAnswer({ isWritable: false, reasons: [health.reason ?? 'starting'] }, 503)
  const { isWritable, reasons } = await ports.services().troupe.health({ signal, timeout: PATIENCE_MS })
  return jsonAnswer({ isWritable, reasons }, isWritable ? 200 : 503)
}

/**
 * Answers that the node is ready. A node that is cut off from others stays ready for what it still accepts, and says
 * what that is.
 */
async function readyAnswer(health: HealthAnswer, ports: HealthPorts, signal: AbortSignal): Promise<HttpAnswer> {
  try {
    const { accepts, backup } = await ports.services().troupe.cluster.status({ signal, timeout: READY_PATIENCE_MS })
    if (backup?.isRestoring === true) return jsonAnswer({ state: 'starting', reason: RESTORING }, 503)
    return jsonAnswer(accepts === undefined ? health : { ...health, accepts })
  } catch {
    // Ignore the error: the node can serve requests before this server has connected to it.
    return jsonAnswer(health)
  }
}
